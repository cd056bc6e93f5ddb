package explorer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/sdkcall"
	"github.com/intentlog/intentlog/receipt"
)

const (
	bankURL    = "https://bank.example"
	retryAfter = 5 * time.Minute // less than a shortTick
)

// wrappedScript is like a script, for all that happens under one context.
type wrappedScript struct {
	aliases [2]string // for each of its writes
	write   write
	start   moment
	cues    []wrappedCue
}

type wrappedCue struct {
	moment
	reply reply
}

func newWrappedScript(w write, start moment) wrappedScript {
	return wrappedScript{aliases: [2]string{newAlias(), newAlias()}, write: w, start: start}
}

// wrappedResult is what a script has led to.
type wrappedResult struct {
	moment
	wait  wait
	about write  // what the waiting request or lookup has as its contents
	key   string // of the waiting request
	said  verdict
}

// verdict is what the program was told about a write.
type verdict uint8

const (
	saidNothing verdict = iota
	saidDone
	saidNoEffect
	saidMismatch
)

// player replays a script. It is the service's end of the transport, the lookup and Ready.
type player struct {
	wrappedSetup
	log     *tape
	cues    []wrappedCue
	waiting *wrappedResult
}

// ask returns the script's next reply. If there is none, it notes what the call is waiting for.
func (p *player) ask(waiting wrappedResult) reply {
	if len(p.cues) > 0 {
		next := p.cues[0]
		p.cues = p.cues[1:]
		p.log.records = next.records
		p.log.pauses = next.pauses
		time.Sleep(next.now.Sub(p.log.moment().now))
		return next.reply
	}

	if p.waiting == nil {
		waiting.moment = p.log.moment()
		p.waiting = &waiting
	}
	p.log.closed = true // whatever the call does from here on doesn't count
	return lost
}

func (p *player) RoundTrip(req *http.Request) (*http.Response, error) {
	defer req.Body.Close()
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}

	r := p.ask(wrappedResult{wait: forResponse, about: writeOf(body), key: req.Header.Get("Idempotency-Key")})
	if r == lost {
		return nil, errors.New("timeout")
	}

	header := http.Header{"Content-Type": {"application/json"}}
	if r == tooManyForNow {
		header.Set("Retry-After", fmt.Sprint(retryAfter.Seconds()))
	}
	return &http.Response{StatusCode: r.status(), Header: header, Body: io.NopCloser(strings.NewReader("{}")), Request: req}, nil
}

// lookUp searches by the contents of the request that it is given.
func (p *player) lookUp(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	switch p.ask(wrappedResult{wait: forLookup, about: writeOf(r.Intent.Payload)}) {
	case tookEffect:
		return &receipt.Receipt{Reference: "po_1", StatusCode: http.StatusOK, Body: []byte("{}")}, nil
	case notFound:
		return nil, receipt.ErrAbsent
	}
	return nil, errors.New("timeout")
}

// checkReady takes so long that the call gives its grant back, which lets another overtake it.
func (p *player) checkReady(context.Context) error {
	time.Sleep(briefTick.duration())
	if p.ask(wrappedResult{wait: forReady}) == lost {
		return errors.New("down")
	}
	return nil
}

func (p *player) service() (*engine.Service, error) {
	t := intentlog.Target{Base: bankURL, Contract: p.contract(), Timeout: endless, MaxDuration: endless}
	t.Contract.HTTP.FinalStatuses = []int{declined.status()}
	if p.lookup {
		t.Contract.Lookup = p.lookUp
	}
	if p.ready {
		t.Ready = p.checkReady
	}
	if p.equivalent {
		t.Equivalent = func(_, _ intent.Intent) bool { return true }
	}

	svc, err := engine.NewService(t)
	if err == nil && p.resends {
		svc.InDoubt = intentlog.AtLeastOnce
	}
	return svc, err
}

// play runs a script until it ends, or needs a reply that it doesn't have.
func (s wrappedSetup) play(sc wrappedScript) (wrappedResult, error) {
	p := &player{wrappedSetup: s, log: newTape(sc.start, sc.aliases[0]), cues: sc.cues}
	svc, err := p.service()
	if err != nil {
		return wrappedResult{}, err
	}

	var said verdict
	ctx := sdkcall.WithID(context.Background(), jobID)
	if sc.write == noWrite {
		_, _ = setup{api: viaRun}.perform(p.log, svc) // The rules go by the log.
	} else {
		said = p.post(ctx, svc, sc.write)
	}

	mayFollowUp := s.followsUp && (sc.write == bodyA || sc.write == bodyB) && said == saidNothing
	if mayFollowUp && p.ask(wrappedResult{wait: forProgram}) == goAhead {
		p.log.id = ""
		p.log.alias = sc.aliases[1]
		said = p.post(ctx, svc, sc.write.other())
	}

	if p.waiting != nil {
		return *p.waiting, nil
	}
	return wrappedResult{moment: p.log.moment(), said: said}, nil
}

// post makes a write through the transport of Worker.Wrap.
func (p *player) post(ctx context.Context, svc *engine.Service, w write) verdict {
	var out engine.Outcome
	var running sync.WaitGroup
	wrapper := &sdkcall.Wrapper{
		Next:    p,
		Targets: map[string]*engine.Service{"bank": svc},
		Go:      func(_ context.Context, fn func()) { running.Go(fn) },
		Perform: func(ctx context.Context, job string, want engine.Request) (_ engine.Outcome, err error) {
			out, err = p.engine(p.log, svc).Do(ctx, job, want)
			if err == nil {
				err = out.Err()
			}
			return out, err
		},
	}

	path := "/payouts"
	if w == otherPath {
		path = "/refunds"
	}
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, bankURL+path, strings.NewReader(w.payload())) // The URL is valid.
	req.Header.Set("Content-Type", "application/json")
	resp, err := wrapper.Init().RoundTrip(req)
	running.Wait()
	if err == nil {
		defer resp.Body.Close()
	}

	switch {
	case out.Status == history.Confirmed, err == nil && resp.StatusCode/100 == 2:
		return saidDone
	case out.Status == history.Rejected, errors.Is(err, intentlog.ErrNoEffect):
		return saidNoEffect
	case errors.Is(err, intentlog.ErrMismatch):
		return saidMismatch
	}
	return saidNothing
}

// wrappedSummary is a summary, and what only a wrapped action has.
type wrappedSummary struct {
	summary
	body         write
	key          string
	actions      int
	replacements int
	onlyRefused  bool
	mustWait     bool // for the service's Retry-After
}

func (s wrappedSetup) summarize(m moment, job *history.Job) (wrappedSummary, error) {
	if len(job.Actions) == 0 {
		return wrappedSummary{}, nil
	}

	// Operators can retry without end, and only their last retry matters.
	reduced := *job
	reduced.Actions = slices.Clone(job.Actions)
	a := &reduced.Actions[0]
	a.OperatorRetries = min(a.OperatorRetries, 1)
	a.Forced = min(a.Forced, 1)
	a.Answer = history.Answer{} // These two only choose the failure that the program is shown.
	a.Hold.Message = ""
	base, err := s.setup.summarize(m, &reduced)
	if err != nil {
		return wrappedSummary{}, err
	}

	if base.isFinal { // What is left is whether a late success is news.
		base.state = fmt.Sprint(a.Status, a.By != "", a.Receipt != "", a.Reference, a.ExtraSuccesses)
	}

	req, err := a.Request()
	return wrappedSummary{
		summary: base, body: writeOf(req.Payload), key: a.Terms.Key, actions: len(job.Actions), replacements: a.Replacements,
		onlyRefused: a.WasOnlyRefused() && !base.isFinal,
		mustWait:    a.Status == history.Held && m.now.UnixMilli() < a.HeldMS+a.Hold.RetryAfterMS,
	}, err
}

// hasExit reports whether an operator can end the job, even if the service never answers again and
// the program never repeats its call.
func (s wrappedSetup) hasExit(m moment, job history.Job) (bool, error) {
	return s.hasExitWith(m, job, func(m moment) moment {
		sc := newWrappedScript(noWrite, m)
		for {
			r, err := s.play(sc)
			if err != nil || r.wait == forNothing {
				return r.moment
			}
			sc.cues = append(sc.cues, wrappedCue{r.moment, lost})
		}
	})
}
