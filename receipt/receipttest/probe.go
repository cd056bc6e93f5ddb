package receipttest

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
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
	c, err := svc.client(svc.Auth)
	if err != nil {
		return report, fmt.Errorf("receipttest: %w", err)
	}
	p := &probe{client: c, ctx: ctx, svc: svc, opts: opts.withDefaults(), prefix: "receipttest-" + strings.ToLower(rand.Text())}
	if svc.Auth != nil {
		stranger, _ := svc.client(nil)
		p.anonymous = stranger.lookup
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
	report.conclude(p.lookup != nil, svc.Contract.KeyTTL)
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
	client
	anonymous receipt.Lookup // the lookup without credentials
	ctx       context.Context
	svc       Service
	opts      Options
	prefix    string
	n         int
	err       error // the first failure of a hook
}

// fail keeps the first error.
func (p *probe) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

// fresh returns a request with a new key.
func (p *probe) fresh() receipt.Request {
	p.n++
	in, name := p.svc.Request(p.n), strconv.Itoa(p.n)
	in.Target, in.Action = "probed", p.prefix+"/"+name
	return receipt.Request{Job: p.prefix, Name: name, Key: p.key(in.Action), Intent: in, Attempt: 1}
}

// withOtherPayload returns a request with the key of r and a different payload.
func (p *probe) withOtherPayload(r receipt.Request) receipt.Request {
	o := p.fresh()
	o.Intent.Action, o.Name, o.Key = r.Intent.Action, r.Name, r.Key
	return o
}

// key returns the idempotency key for an action ID.
func (p *probe) key(action string) string {
	if p.web == nil {
		return action
	}
	return p.web.Key(action)
}

// try sends a request once.
func (p *probe) try(r receipt.Request) decide.Response {
	ctx, cancel := context.WithTimeout(p.ctx, p.opts.Timeout)
	defer cancel()
	return decide.Send(ctx, p.send, r)
}

// accept retries a request until it has a definite outcome, at most five times.
func (p *probe) accept(r receipt.Request) (a decide.Response) {
	const maxTries = 5
	wait := p.opts.Backoff
	for try := 1; ; try++ {
		a = p.try(r)
		unsettled := a.Result == decide.InFlight || a.Result == decide.Lost || a.Result == decide.Unsent
		if !unsettled || try == maxTries || p.ctx.Err() != nil {
			return a
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-p.ctx.Done():
			t.Stop()
		}
		wait *= 2
	}
}

// first sends a new request. If the service doesn't accept it, the probe fails.
func (p *probe) first() (receipt.Request, decide.Response) {
	r := p.fresh()
	a := p.accept(r)
	if a.Result != decide.Accepted {
		p.fail(fmt.Errorf("test request ended %s", describeResponse(a)))
	}
	return r, a
}

// ask calls a lookup once.
func (p *probe) ask(l receipt.Lookup, r receipt.Request) decide.LookupResult {
	ctx, cancel := context.WithTimeout(p.ctx, p.opts.Timeout)
	defer cancel()
	return decide.Ask(ctx, l, r)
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

// describeResponse describes a response.
func describeResponse(a decide.Response) string {
	text := a.Result.String()
	if a.Reason != "" {
		text += " (" + string(a.Reason) + ")"
	}
	if msg := a.Message(); msg != "" {
		text += ": " + msg
	}
	return text
}

// found describes the result of a lookup.
func found(f decide.LookupResult) string {
	text := f.Kind.String()
	if f.Reason != "" {
		text += " (" + string(f.Reason) + ")"
	}
	if msg := f.Message(); msg != "" {
		text += ": " + msg
	}
	return text
}

// differ reports whether two receipts name different effects.
func differ(a, b *receipt.Receipt) bool {
	return a != nil && b != nil && a.Reference != "" && b.Reference != "" && a.Reference != b.Reference
}
