package receipttest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// Options gives [Probe] access to the service under test. Every field is optional, but checks that
// need a missing function are skipped.
type Options struct {
	// Request returns the n-th request, counting from 1. The requests must be valid, go to the same
	// endpoint, and have different payloads. Their Target is ignored. Defaults to a POST of
	// {"receipttest":n} to the target's Base.
	//
	// The probe gives each request a random action ID, unless it already has one. Set your own with
	// [intent.Intent.WithAction] if the lookup needs to find that ID in the request, as those of
	// the built-in GitHub, Slack and S3 contracts do. Make it as long as your longest real ID, in
	// case the service truncates it.
	//
	// If the intent has its own idempotency key in the contract's HTTP.KeyHeader, the probe uses
	// that key, as your program would. If the key goes in the payload, set KeyHeader to "-", take
	// the key from [receipt.Contract.Key], and vary another field too. Each ID and each key must be
	// new to the service on each run, so include both n and something random.
	Request func(n int) intent.Intent

	// Effects returns the total number of effects in the service, including pending ones. Count
	// them without relying on idempotency keys, for example by counting the rows of a table. It is
	// called only while no request is in flight.
	Effects func(ctx context.Context) (int, error)

	// Delay makes the service stall one request after receiving it and before processing it. It
	// must call start, which begins sending the request and returns immediately, and then wait
	// until the service has stalled that request. The probe calls resume to let it continue.
	Delay func(ctx context.Context, start func()) (resume func(), err error)

	// Crash calls send, which sends one request and waits for the result, and kills the service
	// while it is processing that request. The best moment is between performing the effect and
	// storing the idempotency key. Crash returns once the service is running again.
	Crash func(ctx context.Context, send func()) error

	// Expire advances the service's clock by d, so that its idempotency keys age.
	Expire func(ctx context.Context, d time.Duration) error
}

// Probe checks a target's service against the target's Contract. It uses the target's Base, Auth,
// Transport, Send and Timeout, and ignores its other fields. opts may be nil.
//
// A broken promise is not an error; it is listed in Report.Failed. Probe returns an error if it
// can't test the service: the target is invalid, the service refuses a valid request, one of the
// functions in opts fails, or ctx ends. The report then lists the checks completed so far, and
// confirms nothing.
func Probe(ctx context.Context, target intentlog.Target, opts *Options) (Report, error) {
	var report Report
	p, err := newProbe(ctx, target, opts)
	if err != nil {
		return report, fmt.Errorf("receipttest: %w", err)
	}

	keysConfirmed := true
	lookupConfirmed := true
	for _, c := range checks {
		result, detail := p.run(c)

		// If the context has ended, any other error is just a consequence.
		if err := cmp.Or(ctx.Err(), p.err); err != nil {
			return report, fmt.Errorf("receipttest: %s: %w", c.name, err)
		}

		report.add(c.name, result, detail)
		keysConfirmed = keysConfirmed && c.keys.isMetBy(result)
		lookupConfirmed = lookupConfirmed && c.lookup.isMetBy(result)
	}

	if keysConfirmed {
		report.KeyTTL = p.keyTTL
	}
	report.Lookup = lookupConfirmed
	return report, nil
}

// probe is the state of one call to [Probe]. Of its methods, only send is safe for concurrent use.
type probe struct {
	ctx     context.Context
	target  intentlog.Target
	opts    Options
	http    *httpcall.Service // nil if the target has a Send function
	timeout time.Duration     // for one request or lookup
	keyTTL  time.Duration     // what the contract promises for the probe's requests

	job      string          // random, so that the keys are new to the service
	requests int             // the number of requests created so far
	actions  map[string]bool // their action IDs
	keys     map[string]bool // and their idempotency keys
	err      error           // the first error that makes it pointless to continue
}

func newProbe(ctx context.Context, target intentlog.Target, opts *Options) (*probe, error) {
	if err := target.Contract.Check(); err != nil {
		return nil, err
	}

	p := &probe{
		ctx:     ctx,
		target:  target,
		opts:    *cmp.Or(opts, &Options{}),
		timeout: cmp.Or(max(target.Timeout, 0), 30*time.Second),
		job:     "receipttest-" + strings.ToLower(rand.Text()),
		actions: map[string]bool{},
		keys:    map[string]bool{},
	}
	if p.opts.Request == nil {
		p.opts.Request = func(n int) intent.Intent { return intent.POST("", "", map[string]int{"receipttest": n}) }
	}
	p.keyTTL = target.Contract.EndpointOf(p.newRequest().Intent).KeyTTL
	if p.err != nil {
		return nil, p.err
	}

	if target.Send != nil {
		return p, nil
	}
	p.http = &httpcall.Service{Contract: target.Contract, Base: target.Base, Auth: target.Auth, Transport: target.Transport}
	return p, p.http.Check()
}

// run runs a check, unless the contract makes none of the promises that it is about.
func (p *probe) run(c check) (result, string) {
	switch {
	case c.keys != unrelated && p.keyTTL > 0, c.lookup != unrelated && p.hasLookup():
		return c.run(p)
	case c.keys != unrelated:
		return skipped, "the contract has no KeyTTL for the request"
	}
	return skipped, "the contract has no Lookup"
}

func (p *probe) hasLookup() bool { return p.target.Contract.Lookup != nil }

// abort makes [Probe] return an error after the current check, whose result is then discarded.
func (p *probe) abort(err error) { p.err = cmp.Or(p.err, err) }

// newRequest returns a request with a new key and a new payload.
func (p *probe) newRequest() receipt.Request {
	p.requests++
	in := p.opts.Request(p.requests)
	in.Target = "probed"
	if in.Action == "" {
		in = in.WithAction(p.job, strconv.Itoa(p.requests))
	}

	// A repeated ID or key would make a correct service or lookup look broken.
	key, err := httpcall.KeyOf(p.target.Contract, in)
	switch {
	case err != nil:
		p.abort(fmt.Errorf("Options.Request: %w", err))
	case p.actions[in.Action]:
		p.abort(fmt.Errorf("Options.Request returned the action ID %q twice; include n in the ID, or leave it empty", in.Action))
	case p.keys[key]:
		p.abort(fmt.Errorf("Options.Request returned the idempotency key %q twice; it must be new for each request and on each run", key))
	}
	p.actions[in.Action] = true
	p.keys[key] = true

	slash := strings.LastIndexByte(in.Action, '/')
	return receipt.Request{
		Job:      in.Action[:max(slash, 0)],
		Name:     in.Action[slash+1:],
		Key:      key,
		Intent:   in,
		Recorded: time.Now(),
		Attempt:  1,
		// This is always set because most requests are sent several times, and a contract may treat
		// a replayed response to a first request as a conflict.
		MayHaveArrived: true,
	}
}

// send sends a request once.
func (p *probe) send(r receipt.Request) *decide.Result {
	ctx, cancel := context.WithTimeout(p.ctx, p.timeout)
	defer cancel()

	if p.http == nil {
		got, err := p.target.Send(ctx, r)
		return decide.OfSend(p.target.Contract, r, got, err)
	}

	prepared, err := p.http.Prepare(ctx, httpcall.Outgoing{Request: r})
	if err != nil {
		return decide.NotSent(receipt.ReasonAuth, err)
	}
	response, _ := p.http.Send(ctx, prepared, r)
	return response
}

// sendWithRetries sends a request until it gets a definite answer, at most five times.
func (p *probe) sendWithRetries(r receipt.Request) *decide.Result {
	const maxTries = 5
	const firstWait = 20 * time.Millisecond

	for try := 1; ; try++ {
		response := p.send(r)
		isDefinite := isReceipt(response) || response.Is(decide.Rejected) || response.Is(decide.Conflict)
		if isDefinite || try == maxTries {
			return response
		}

		select {
		case <-time.After(firstWait << (try - 1)):
		case <-p.ctx.Done():
			return response
		}
	}
}

// createEffect performs a new request.
func (p *probe) createEffect() (receipt.Request, *decide.Result) {
	r := p.newRequest()
	return r, p.perform(r)
}

// perform sends a request for the first time, and aborts the probe if the service doesn't accept
// it.
func (p *probe) perform(r receipt.Request) *decide.Result {
	response := p.sendWithRetries(r)
	if !isReceipt(response) {
		p.abort(fmt.Errorf("the result of a new request is %s; check the target, that Options.Request returns a valid request, "+
			"and that the contract recognizes the service's successes", describe(response)))
	}
	return response
}

// whileDelayed sends a request, calls fn while the service has stalled it, and returns fn's result
// once the request has completed.
func (p *probe) whileDelayed(r receipt.Request, fn func() *decide.Result) *decide.Result {
	var done chan struct{}
	resume, err := p.opts.Delay(p.ctx, func() {
		done = make(chan struct{})
		go func() {
			defer close(done)
			p.send(r)
		}()
	})
	if err == nil && (done == nil || resume == nil) {
		err = errors.New("it must call start, and return a function that resumes the request")
	}
	if err != nil {
		p.abort(fmt.Errorf("Options.Delay: %w", err))
		return &decide.Result{}
	}

	got := fn()
	resume()
	<-done
	return got
}

// lookUp calls the contract's lookup once.
func (p *probe) lookUp(r receipt.Request) *decide.Result { return p.lookUpWith(p.http, r) }

// lookUpWith is like lookUp, but sends the lookup's requests through service, which may be nil.
func (p *probe) lookUpWith(service *httpcall.Service, r receipt.Request) *decide.Result {
	ctx, cancel := context.WithTimeout(p.ctx, p.timeout)
	defer cancel()

	r.Get = func(ctx context.Context, path string) (receipt.Response, error) {
		if service == nil {
			return receipt.Response{}, errors.New("Request.Get is not available with Target.Send; use your own client in the Lookup")
		}
		return service.Get(ctx, r, nil, path)
	}
	got, err := p.target.Contract.Lookup(ctx, r)
	return decide.OfLookup(p.target.Contract, r, got, err)
}

// countEffects returns a function that returns the number of effects since countEffects was called.
// Without Options.Effects, that number is always zero.
func (p *probe) countEffects() func() int {
	total := func() int {
		if p.opts.Effects == nil || p.err != nil {
			return 0
		}

		n, err := p.opts.Effects(p.ctx)
		if err != nil {
			p.abort(fmt.Errorf("Options.Effects: %w", err))
		}
		return n
	}

	before := total()
	return func() int { return total() - before }
}

// isNotOne reports whether the number of effects is known to differ from one.
func (p *probe) isNotOne(effects int) bool { return p.opts.Effects != nil && effects != 1 }

// advanceClock ages the service's keys.
func (p *probe) advanceClock(d time.Duration) {
	if err := p.opts.Expire(p.ctx, d); err != nil {
		p.abort(fmt.Errorf("Options.Expire: %w", err))
	}
}

// describe returns the result of a request or a lookup as text.
func describe(r *decide.Result) string {
	text := r.Proof.String()
	switch r.Proof {
	case decide.Unknown, decide.Unprocessed:
		text += " (" + string(r.Reason) + ")"
	case decide.Rejected:
	default:
		return text
	}
	return strings.TrimSuffix(text+": "+r.Message(), ": ")
}

// isReceipt reports whether a result shows an effect, which may still be pending. r may be nil.
func isReceipt(r *decide.Result) bool { return r.Is(decide.Confirmed) || r.Is(decide.Pending) }

// differ reports whether two results are receipts for different effects.
func differ(a, b *decide.Result) bool {
	if !isReceipt(a) || !isReceipt(b) {
		return false
	}
	return a.Receipt.Reference != "" && b.Receipt.Reference != "" && a.Receipt.Reference != b.Receipt.Reference
}
