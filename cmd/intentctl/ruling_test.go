package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Two operators use both tools while a worker keeps retrying. Each submits what they have prepared at
// any later time, and any number of times. No decision may land on something that its author didn't
// see, and every answer must be true.
func TestDecisionsAtRandom(t *testing.T) {
	// This keeps a CPU busy, so in parallel it would only delay the tests that run in real time.
	seen := map[string]int{}
	for seed := range testenv.Sample(t, uint64(40)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDesk(t, seed, seen)
				for range 120 {
					time.Sleep(time.Second)
					switch n := d.random.IntN(10); {
					case n < 3:
						d.work()
					case n < 6 || len(d.drafts) == 0:
						d.look()
					default:
						d.submit(d.drafts[max(0, len(d.drafts)-1-d.random.IntN(4))])
					}
				}
			})
		})
	}
	for _, answer := range []string{"saved", "yours", "theirs", "changed", "saved after a renewal", "saved under a key", "refused under a key"} {
		require.Positive(t, seen[answer], "no seed has led to the answer %q", answer)
	}
}

// desk is the world of that test. What it knows comes from the services and from raw events.
type desk struct {
	file
	random  *rand.Rand
	worker  *worker.Worker
	arrived map[string]int // requests that may have arrived, by action
	drafts  []draft
	answers map[string]int
}

var deskTargets = []string{"plain", "keys", "settles"}

func newDesk(t *testing.T, seed uint64, answers map[string]int) *desk {
	d := &desk{file: filled(t, 0), random: rand.New(rand.NewPCG(seed, 0)), arrived: map[string]int{}, answers: answers}
	target := func(c receipt.Contract) intentlog.Target {
		return intentlog.Target{MaxSends: 1, BreakerThreshold: -1, Contract: c, Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			err := []error{nil, io.ErrUnexpectedEOF, io.ErrUnexpectedEOF, io.ErrUnexpectedEOF, receipt.ErrUnprocessed, receipt.ErrUnprocessed}[d.random.IntN(6)]
			if err != receipt.ErrUnprocessed {
				d.arrived[r.Intent.Action]++
			}
			return nil, err
		}}
	}
	absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }

	var err error
	d.worker, err = worker.Open(t.Context(), d.Store, &worker.Options{Targets: intentlog.Targets{
		"plain": target(receipt.Contract{}), "keys": target(receipt.Contract{KeyTTL: 24 * time.Hour}),
		"settles": target(receipt.Contract{Lookup: absent, SettlesWithin: 30 * time.Second}),
	}})
	require.NoError(t, err)
	t.Cleanup(func() { d.worker.Close() })

	for _, job := range deskTargets {
		for i := range 12 {
			require.NoError(t, d.worker.Enqueue(t.Context(), job, fmt.Sprint("pay-", i), intent.POST(job, "/", nil)))
		}
	}
	return d
}

func (d *desk) work() {
	time.Sleep(time.Minute)
	_, err := d.worker.RunOnce(d.t.Context(), deskTargets[d.random.IntN(3)])
	require.NoError(d.t, err)
}

// fact is what is true of an action at one moment.
type fact struct {
	hold      string // empty unless it is held
	auto      bool   // the hold may resolve automatically
	arrived   int
	decisions []string // each as "author verdict"
}

func (d *desk) facts() map[string]fact {
	all := map[string]fact{}
	for _, job := range deskTargets {
		h, err := d.Load(d.t.Context(), job)
		require.NoError(d.t, err)
		for _, r := range h.Records {
			f := all[r.ActionID]
			f.arrived = d.arrived[r.ActionID]
			f.hold = ""

			var resolution history.Resolution
			if r.Type == store.HoldUnknown {
				var hold history.Hold
				require.NoError(d.t, history.Decode(r.Detail, &hold))
				f.hold = r.EventID
				f.auto = decide.AutoResolves(hold.Reason, hold.Manual)
			} else if r.Type == store.HoldResolved && history.Decode(r.Detail, &resolution) == nil && resolution.By != history.ByLookup {
				f.decisions = append(f.decisions, resolution.By+" "+resolution.Decision)
			}
			all[r.ActionID] = f
		}
	}
	return all
}

// draft is a decision that an operator has prepared.
type draft struct {
	decision string          // as in a fact
	saw      map[string]fact // by action
	send     func() (answer string)
}

func (d *desk) look() {
	by := []string{"ada", "bob"}[d.random.IntN(2)]
	verdict := []string{"confirm", "reject", "retry"}[d.random.IntN(3)]
	job := append([]string{"", ""}, deskTargets...)[d.random.IntN(5)] // empty for many holds
	auto := d.random.IntN(2) == 0                                     // which those are

	next := draft{decision: by + " " + verdict, saw: map[string]fact{}}
	for action, f := range d.facts() {
		if f.hold != "" && strings.HasPrefix(action, job) && (job != "" || f.auto == auto) {
			next.saw[action] = f
		}
	}
	if len(next.saw) == 0 {
		return
	}

	if d.random.IntN(2) == 0 {
		next.send = d.prepareCommand(job, by, verdict, auto)
	} else {
		next.send = d.prepareForm(job, by, verdict, auto)
	}
	d.drafts = append(d.drafts, next)
}

func (d *desk) prepareCommand(job, by, verdict string, auto bool) func() string {
	var what string
	if job != "" {
		what = d.holdOf(job)
	} else {
		what = fmt.Sprint("--target * --auto=", auto)
		_, approval, _ := strings.Cut(d.run(d.t.Context(), exitOK, verdict+" "+what), "To go ahead, add:")
		what += approval
	}

	return func() string {
		var out bytes.Buffer
		run(d.t.Context(), strings.Fields(fmt.Sprintf("--log %s %s %s --by %s --why %d", d.path, verdict, what, by, d.random.Int())), &out, &out)
		return out.String()
	}
}

func (d *desk) prepareForm(job, by, verdict string, auto bool) func() string {
	var scope string
	path := "/job?id=" + job
	if job == "" {
		path = fmt.Sprint("/list?auto=", auto)
		scope = []string{"all", "selected"}[d.random.IntN(2)]
	}

	console := newTab(d.t, d.Store, by)
	form := fill(console.get(path), verdict, scope)
	if auto {
		form.Set("anyway", "yes")
	}
	return func() string {
		return strings.Replace(console.save(form), "Your decision was saved.", "1 decision saved", 1)
	}
}

var savedCount = regexp.MustCompile(`(\d+) decisions? saved`)

func (d *desk) submit(p draft) {
	t := d.t
	before := d.facts()
	answer := p.send()

	// What has happened to each action since the operator saw it.
	since := map[string]int{}
	isUnchanged := map[string]bool{}
	for action, saw := range p.saw {
		now := before[action]
		isResent := now.arrived > saw.arrived
		isOneEffect := saw.arrived > 0 && strings.HasPrefix(action, "keys")
		switch {
		case len(now.decisions) > len(saw.decisions) && now.decisions[len(saw.decisions)] == p.decision:
			since["yours"]++
		case len(now.decisions) > len(saw.decisions):
			since["theirs"]++
		case now.hold == "", isResent && !isOneEffect:
			since["changed"]++
		case isResent && strings.HasSuffix(p.decision, " reject"): // The one effect may be that of the retry.
			since["changed"]++
			d.answers["refused under a key"]++
			require.Contains(t, answer, "Cancel first")
		default:
			isUnchanged[action] = true
		}
	}

	landed := 0
	for action, now := range d.facts() {
		if added := now.decisions[len(before[action].decisions):]; len(added) > 0 {
			require.Equal(t, []string{p.decision}, added)
			require.True(t, isUnchanged[action], "%s landed on %s, which was not seen like that", p.decision, action)
			landed++
			d.answers["saved"]++
			if before[action].hold != p.saw[action].hold {
				d.answers["saved after a renewal"]++
			}
			if before[action].arrived > p.saw[action].arrived {
				d.answers["saved under a key"]++
			}
		}
	}

	claimed := 0
	if m := savedCount.FindStringSubmatch(answer); m != nil {
		claimed, _ = strconv.Atoi(m[1])
	}
	require.Equal(t, landed, claimed, answer)

	for kind, words := range map[string]string{"yours": "was already saved", "theirs": "Another decision was saved first", "changed": "has changed since|since you looked"} {
		isSaid := regexp.MustCompile(words).MatchString(answer)
		require.Equal(t, since[kind] > 0, isSaid, "%s in %s", kind, answer)
		d.answers[kind] += since[kind]
	}

	// Nothing is refused without a reason, unless the operator has to read a warning first.
	if since["theirs"]+since["changed"] == 0 && !strings.Contains(answer, "save again") {
		require.Len(t, isUnchanged, landed, answer)
	}
}
