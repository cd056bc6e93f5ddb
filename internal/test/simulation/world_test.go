package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// world is one run.
type world struct {
	*testing.T
	*rng
	*service
	log      *log
	clock    func() time.Time // of the log
	seed     uint64
	callers  sync.WaitGroup
	operator sync.WaitGroup // who pauses and stops
	paused   promisedPauses
	over     chan struct{}   // closed at the end
	running  context.Context // ends then too
	stop     context.CancelFunc

	mu       sync.Mutex
	windows  map[string]int    // requests of a process that froze after its last read, by action
	verdicts map[string]string // what callers were told, by action
	results  map[string]string // of computations, by job
	deleted  map[string]bool   // jobs that must not be called again
	seen     map[string]int    // how often something has happened, to show that the run has covered it
}

func newWorld(t *testing.T, p promises, seed uint64) *world {
	r := &rng{rand: rand.New(rand.NewPCG(seed, 1))}
	ahead := []time.Duration{0, 0, time.Hour, -5 * time.Minute, 8766 * time.Hour, -8766 * time.Hour}[r.intN(6)]
	clock := func() time.Time { return time.Now().Add(ahead) }
	w := &world{
		T: t, seed: seed, rng: r, clock: clock, over: make(chan struct{}),
		log:     &log{rng: r, truth: memstore.New(&memstore.Options{Now: clock}), partial: r.intN(2) == 0, allowed: map[string]int{}, stops: map[string]bool{}},
		paused:  promisedPauses{byPattern: map[string]promise{}},
		windows: map[string]int{}, verdicts: map[string]string{}, results: map[string]string{}, deleted: map[string]bool{}, seen: map[string]int{},
	}
	w.running, w.stop = context.WithCancel(context.Background())
	w.service = &service{promises: p, rng: r, ledger: map[string][]*payout{}, lastArrival: map[string]time.Time{}, webhook: w.webhook}
	if seed%2 == 0 {
		w.operator.Go(w.operatePauses)
		w.operator.Go(w.operateStops)
	}
	return w
}

func (w *world) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[what]++
}

// request returns the intent of an action. Some expire soon.
func (w *world) request(name string) intent.Intent {
	in := intent.POST("bank", "/"+name, map[string]int{"amount": 1})
	if w.chance(4) {
		in.Expires = w.clock().Add(w.upTo(40*time.Second) - 5*time.Second)
	}
	return in
}

func (w *world) anyName() string { return []string{"charge", "mail"}[w.intN(2)] }

// truth returns the state of a job in the log, without faults.
func (w *world) truth(job string) *history.Job {
	h, err := w.log.truth.Load(context.Background(), job)
	require.NoError(w, err)
	j, err := history.Read(&h)
	require.NoError(w, err)
	return j
}

// webhook tells the program about a payout, perhaps late, twice or never.
func (w *world) webhook(action string, p *payout) {
	job, name := ids.Split(action)
	for range w.intN(3) {
		object := p.json()
		w.sleep(30 * time.Second)
		if w.isCalm() { // so that the lookups and the operator have something to do
			return
		}
		_ = recovery.Report(context.Background(), newHandle(w.log, w.over, false), job, name, w.contract(), []byte(object))
	}
}

// network is one process's way to the service.
type network struct {
	*world
	log *handle
}

// RoundTrip checks a request before it is sent. The process may have frozen after its last read of
// the log, and no log can close that window. Any other stale view is an error.
func (n network) RoundTrip(r *http.Request) (*http.Response, error) {
	if action := r.Header.Get("Idempotency-Key"); action != "" {
		n.count("requests")
		n.checkPause(action)
		n.checkSender(r, action)

		job, _ := ids.Split(action)
		j := n.truth(job)
		isStopped, wasStopped := n.log.log.stopOf(action)
		n.log.mu.Lock()
		last := n.log.views[job]
		n.log.mu.Unlock()
		switch {
		case j.Head == last.head && isStopped:
			n.Errorf("%s was sent, although it is stopped", action)
		case j.Head == last.head && wasStopped:
			n.count("stops undone")
		case j.Head == last.head:
		case time.Since(last.at) <= 100*time.Millisecond: // For this long, the engine trusts a new claim without another read.
			n.mu.Lock()
			n.windows[action]++
			n.mu.Unlock()
		default:
			n.Errorf("%s was sent %s after the last read, and the job has changed since", action, time.Since(last.at))
		}
		if a := j.Action(action); a != nil {
			if req, _ := a.Request(); !req.Expires.IsZero() && !n.clock().Before(req.Expires) {
				n.Errorf("%s was sent %s after its expiry", action, n.clock().Sub(req.Expires))
			}
		}
	}
	return n.service.RoundTrip(r)
}

// The verdicts that a caller relies on.
const (
	done     = "done"
	noEffect = "no effect"
	unsent   = "never sent" // canceled, or expired although no lookup can prove anything
)

// check compares what a caller was told with the ledger, and with what others were told.
func (w *world) check(action, verdict string) {
	w.count(verdict)
	paid, _ := w.effects(action)
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.verdicts[action]
	switch {
	case verdict == done && paid == 0:
		w.Errorf("%s is done, and the service has not done it", action)
	case before != "" && (before == done) != (verdict == done) && w.windows[action] == 0:
		w.Errorf("%s was %s, and is %s", action, before, verdict)
	}
	if before != unsent {
		w.verdicts[action] = verdict // verify compares it with the final ledger
	}
}

// checkOutcome checks an outcome of the engine.
func (w *world) checkOutcome(out engine.Outcome) engine.Outcome {
	switch action := out.Request.Intent.Action; {
	case out.Status == history.Confirmed:
		w.check(action, done)
	case out.Status == history.Rejected && !out.Request.MayHaveArrived:
		w.count(string(out.Reason))
		w.check(action, unsent)
	case out.Status == history.Rejected:
		w.check(action, noEffect)
	case out.Status == history.Pending:
		w.count("pending")
	}
	return out
}

// checkError checks an error of package recovery.
func (w *world) checkError(action string, err error) {
	if err == nil {
		w.check(action, done)
	} else if errors.Is(err, intentlog.ErrNoEffect) {
		w.check(action, noEffect)
	}
}

// judge returns what an operator decides on a hold, after checking the ledger. ok is false if
// it is too early to tell. While there are faults, the operator is rash: a retry needs no proof.
func (w *world) judge(r receipt.Request, reason receipt.Reason) (decision string, ok bool) {
	paid, ever := w.effects(r.Intent.Action)
	mayRetry := r.Pending == nil && reason != receipt.ReasonExpired
	switch {
	case w.isCalm() && !w.needsReview(reason):
		return "", false
	case paid > 0 && (w.isCalm() || w.intN(2) == 0):
		return history.Confirm, true
	case !w.isCalm():
		return history.Retry, true // the engine must refuse it where it is never allowed
	case mayRetry && w.intN(2) == 0:
		return history.Retry, true
	}

	// The ledger doesn't show a request that is still on its way, and rejecting that would be the
	// operator's mistake. The explorer covers wrong decisions.
	return history.Reject, ever == 0 && !w.isInTransit(r.Intent.Action)
}

// open returns the open jobs, except those that no operator can resolve.
func (w *world) open() []store.Entry {
	open, err := w.log.truth.List(w.Context(), store.Filter{})
	require.NoError(w, err)
	return slices.DeleteFunc(open, func(e store.Entry) bool { return history.IsContradiction(receipt.Reason(e.Reason)) })
}

// verify compares the ledger with the log. Each action may have one effect, plus one for each retry
// that was allowed.
func (w *world) verify() {
	require.NoError(w, w.log.truth.Scan(w.Context(), true, func(h store.History) error {
		j, err := history.Read(&h)
		err = errors.Join(err, h.CheckComplete())
		if err == nil && !j.Over() && j.Urgent() == nil && h.Job != ids.Pauses {
			err = fmt.Errorf("%s has not ended", j)
		}
		for i := range j.Actions {
			w.checkOutcome(engine.Recorded(j, &j.Actions[i]))
		}
		if err == nil && w.inDoubt == intentlog.AtLeastOnce {
			w.checkAtLeastOnce(h)
		}
		return err
	}))
	w.mu.Lock()
	defer w.mu.Unlock()
	for action, payouts := range w.ledger {
		_, effects := w.effects(action)
		if limit := 1 + w.log.retries(action) + w.windows[action]; effects > limit {
			w.Errorf("%s was done %d times, and allowed %d times", action, effects, limit)
		}
		if w.verdicts[action] == noEffect && effects > w.windows[action] {
			w.Errorf("%s was done, and a caller was told that it had no effect", action)
		}
		if w.verdicts[action] == unsent {
			w.Errorf("%s made %d payouts, and a caller was told that it was never sent", action, len(payouts))
		}
	}
}

// checkAtLeastOnce checks each decision that the setting has made in a job.
func (w *world) checkAtLeastOnce(h store.History) {
	var j history.Job
	for _, r := range h.Records {
		require.NoError(w, j.Apply(&r))
		var d history.Resolution
		if r.Type != store.HoldResolved || history.Decode(r.Detail, &d) != nil || d.By != history.BySetting {
			continue
		}

		a := j.Action(r.ActionID)
		req, _ := a.Request()
		switch waited := time.Duration(r.CommitMS-a.LastSendMS) * time.Millisecond; {
		case d.Decision == history.Retry && waited < 10*time.Second:
			w.Errorf("%s was resent after %s", a.ID, waited)
		case a.Stop != nil:
			w.Errorf("the setting has decided %s, which an operator had stopped", a.ID)
		case d.Decision == history.GiveUp && req.Expires.IsZero() && a.Hold.Reason != receipt.ReasonRetryRejected:
			w.Errorf("%s was abandoned for %s, although it wasn't refused, and never expires", a.ID, a.Hold.Reason)
		}
	}
}

// end unblocks the crashed processes, because synctest waits for all goroutines.
func (w *world) end() {
	w.stopFaults()
	w.stop()
	close(w.over)
	w.callers.Wait()
	w.operator.Wait()
	time.Sleep(10 * time.Minute)
	if w.Failed() {
		w.logHistories()
	}
}

// logHistories logs all histories.
func (w *world) logHistories() {
	w.Logf("seed %d", w.seed)
	_ = w.log.truth.Scan(context.Background(), true, func(h store.History) error {
		for i := range h.Records {
			r := &h.Records[i]
			w.Logf("%s %s %s %.200s", time.UnixMilli(r.CommitMS).UTC().Format("15:04:05.000"), r.EventID, r.Type, r.Detail)
		}
		return nil
	})
}
