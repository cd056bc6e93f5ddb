package receipttest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// cases are in the order of the probe. The last ones stop the service and age its keys.
var cases = []struct {
	name string
	run  func(*probe) (Verdict, string)
}{
	{SameBytes, sameBytes},
	{OtherBytes, otherBytes},
	{Concurrent, concurrent},
	{Late, late},
	{InFlight, inFlight},
	{AfterCommit, afterCommit},
	{UnknownKey, unknownKey},
	{NoAuth, noAuth},
	{CrashCase, crash},
	{Expiry, expiry},
}

// Probe tests the service and returns a report. It returns an error if the service can't be
// tested: if it doesn't accept a valid request, a hook fails, or ctx ends. The report then has
// the cases completed so far, and confirms no guarantees.
func Probe(ctx context.Context, svc Service, opts *Options) (Report, error) {
	if svc.Request == nil {
		svc.Request = aRequest
	}
	report := Report{Name: cmp.Or(svc.Name, svc.Base, svc.Contract.HTTP.Base)}
	p, err := newProbe(ctx, svc, opts)
	if err != nil {
		return report, fmt.Errorf("receipttest: %w", err)
	}
	for _, c := range cases {
		verdict, seen := c.run(p)
		if err := ctx.Err(); err != nil {
			p.err = err // other errors are consequences of it
		}
		if p.err != nil {
			return report, fmt.Errorf("receipttest: %s: %w", c.name, p.err)
		}
		report.Cases = append(report.Cases, Case{c.name, verdict, seen})
	}
	report.conclude(p.hasLookup(), p.keyTTL)
	return report, nil
}

// Run is [Probe] for tests. It runs a subtest for each case, which fails if the case is
// [Broken] and is skipped if it is [NotProbed]. Run logs and returns the report.
func Run(t *testing.T, svc Service) Report {
	t.Helper()
	report, err := Probe(t.Context(), svc, nil)
	t.Logf("\n%s", report)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range report.Cases {
		t.Run(c.Name, func(t *testing.T) {
			switch c.Verdict {
			case Broken:
				t.Error(c.Seen)
			case NotProbed:
				t.Skip(c.Seen)
			}
		})
	}
	return report
}

// probe is the state of one run. Only its method try is safe for concurrent use.
type probe struct {
	ctx    context.Context
	svc    Service
	web    *httpcall.Service // nil if requests are not sent by HTTP
	opts   Options
	keyTTL time.Duration // what the contract promises for the probe's requests
	job    string
	n      int
	err    error // the first failure of a hook
}

func newProbe(ctx context.Context, svc Service, opts *Options) (*probe, error) {
	p := &probe{ctx: ctx, svc: svc, opts: opts.withDefaults(), job: "receipttest-" + strings.ToLower(rand.Text())}
	if err := svc.Contract.Check(); err != nil {
		return nil, err
	}
	p.keyTTL = svc.Contract.EndpointOf(p.fresh().Intent).KeyTTL
	if svc.Send != nil {
		return p, nil
	}
	p.web = &httpcall.Service{Contract: svc.Contract, Base: svc.Base, Auth: svc.Auth, Transport: svc.Transport}
	return p, p.web.Check()
}

func (p *probe) hasLookup() bool { return p.svc.Contract.Lookup != nil }

// fail keeps the first error.
func (p *probe) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

// fresh returns a request with a new key.
func (p *probe) fresh() receipt.Request {
	p.n++
	name := strconv.Itoa(p.n)
	in := p.svc.Request(p.n).WithAction(p.job, name)
	in.Target = "probed"
	// Most requests of the probe are repetitions, and a contract may refuse a replay to a first one.
	return receipt.Request{Job: p.job, Name: name, Key: p.svc.Contract.Key(in.Action), Intent: in, Attempt: 1, MayHaveArrived: true}
}

// withOtherPayload returns a request with the key of r and a different payload.
func (p *probe) withOtherPayload(r receipt.Request) receipt.Request {
	r.Intent.Payload = p.fresh().Intent.Payload
	return r
}

// try sends a request once.
func (p *probe) try(r receipt.Request) *decide.Result {
	ctx, cancel := context.WithTimeout(p.ctx, p.opts.Timeout)
	defer cancel()
	if p.web == nil {
		got, err := p.svc.Send(ctx, r)
		return decide.OfSend(p.svc.Contract, r, got, err)
	}
	prepared, err := p.web.Prepare(ctx, httpcall.Outgoing{Request: r})
	if err != nil {
		return decide.NotSent(receipt.ReasonAuth, err)
	}
	result, _ := p.web.Send(ctx, prepared, r)
	return result
}

// accept retries a request until it has a definite outcome, at most five times.
func (p *probe) accept(r receipt.Request) *decide.Result {
	const maxTries = 5
	for try := 1; ; try++ {
		result := p.try(r)
		isDefinite := isReceipt(result) || result.Is(decide.Rejected) || result.Is(decide.Conflict)
		if isDefinite || try == maxTries {
			return result
		}
		select {
		case <-time.After(p.opts.Backoff << (try - 1)):
		case <-p.ctx.Done():
			return result
		}
	}
}

// first sends a new request. If the service doesn't accept it, the probe fails.
func (p *probe) first() (receipt.Request, *decide.Result) {
	r := p.fresh()
	result := p.accept(r)
	if !isReceipt(result) {
		p.fail(fmt.Errorf("test request ended %s", describe(result)))
	}
	return r, result
}

// ask calls the lookup once. web sends its requests, and may be nil.
func (p *probe) ask(web *httpcall.Service, r receipt.Request) *decide.Result {
	ctx, cancel := context.WithTimeout(p.ctx, p.opts.Timeout)
	defer cancel()
	r.Get = func(ctx context.Context, path string) (receipt.Response, error) {
		if web == nil {
			return receipt.Response{}, errors.New("Request.Get: the service has a Send")
		}
		return web.Get(ctx, r, nil, path)
	}
	got, err := p.svc.Contract.Lookup(ctx, r)
	return decide.OfLookup(p.svc.Contract, r, got, err)
}

// count returns a function that returns the number of effects since the call of count.
func (p *probe) count() (made func() int) {
	before := p.effects()
	return func() int { return p.effects() - before }
}

func (p *probe) effects() int {
	if p.svc.Effects == nil || p.err != nil {
		return 0
	}
	n, err := p.svc.Effects(p.ctx)
	if err != nil {
		p.fail(fmt.Errorf("count effects: %w", err))
	}
	return n
}

// counted returns the verdict on a case without failures: Kept if the effects were counted,
// otherwise NotProbed.
func (p *probe) counted(seen string) (Verdict, string) {
	if p.svc.Effects == nil {
		return NotProbed, "set Service.Effects to count the effects (" + seen + ")"
	}
	return Kept, seen
}

// wrong reports a number of effects other than want.
func (p *probe) wrong(made, want int) bool { return p.svc.Effects != nil && made != want }

// describe returns the result of a request or a lookup in words.
func describe(result *decide.Result) string {
	text := result.Proof.String()
	if result.Is(decide.Unknown) || result.Is(decide.Unprocessed) {
		text += " (" + string(result.Reason) + ")"
	} else if !result.Is(decide.Rejected) {
		return text
	}
	return strings.TrimSuffix(text+": "+result.Message(), ": ")
}

// isReceipt reports whether the service has the request. For the probe, a pending effect is one.
func isReceipt(result *decide.Result) bool {
	return result.Is(decide.Confirmed) || result.Is(decide.Pending)
}

// differ reports whether two results are receipts of different effects.
func differ(a, b *decide.Result) bool {
	if !isReceipt(a) || !isReceipt(b) {
		return false
	}
	first, second := a.Receipt.Reference, b.Receipt.Reference
	return first != "" && second != "" && first != second
}
