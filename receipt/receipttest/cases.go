package receipttest

import (
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
)

// sameBytes tests that a repeated request has no second effect, and returns the receipt of
// the first one.
func sameBytes(p *probe) (Verdict, string) {
	made := p.count()
	r, a := p.first()
	again := p.accept(r)
	n := made()
	switch {
	case p.wrong(n, 1):
		return Broken, fmt.Sprintf("%d effects after sending one request twice", n)
	case differ(a, again):
		return Broken, fmt.Sprintf("two receipts for one key: %q and %q", a.Receipt.Reference, again.Receipt.Reference)
	}
	return p.replayed(again, "1 effect")
}

// replayed judges the response to a repeated request that took effect.
func (p *probe) replayed(again *decide.Result, seen string) (Verdict, string) {
	switch {
	case isReceipt(again):
		return p.counted(seen + ", same receipt")
	case !p.hasLookup():
		return Broken, "the request took effect, but repeating it ended " + describe(again) + ", and there is no lookup"
	}
	return p.counted(seen + "; the repeated request ended " + describe(again) + ", so a lookup is required")
}

// otherBytes tests that the service rejects a different payload under the same key.
func otherBytes(p *probe) (Verdict, string) {
	made := p.count()
	r, a := p.first()
	other := p.try(p.withOtherPayload(r))
	again := p.accept(r)
	n := made()
	switch {
	case p.wrong(n, 1):
		return Broken, fmt.Sprintf("%d effects for one key: different bytes were processed as a new request", n)
	case isReceipt(other):
		return Broken, "different bytes were accepted under the same key"
	case again.Is(decide.Conflict) || differ(a, again):
		return Broken, "different bytes replaced the first request"
	}
	return p.replayed(again, "different bytes ended "+describe(other))
}

// concurrent tests that only one of several concurrent requests with a key takes effect.
func concurrent(p *probe) (verdict Verdict, seen string) {
	for range p.opts.Rounds {
		made := p.count()
		r := p.fresh()
		responses := make([]*decide.Result, p.opts.Parallel)
		start := make(chan struct{})
		var wg sync.WaitGroup
		for i := range responses {
			wg.Go(func() {
				<-start
				responses[i] = p.try(r)
			})
		}
		close(start)
		wg.Wait()
		again := p.accept(r)
		if n := made(); p.wrong(n, 1) {
			return Broken, fmt.Sprintf("%d effects after %d concurrent requests", n, len(responses))
		}
		for _, a := range responses {
			if differ(a, again) {
				return Broken, fmt.Sprintf("two receipts for one key: %q and %q", a.Receipt.Reference, again.Receipt.Reference)
			}
		}
		verdict, seen = p.replayed(again, fmt.Sprintf("1 effect after %d concurrent requests, %d times", len(responses), p.opts.Rounds))
		if verdict == Broken {
			return verdict, seen
		}
	}
	return verdict, seen
}

// late tests that a delayed request has no effect if a later request with the same key was
// processed before it.
func late(p *probe) (Verdict, string) {
	if p.svc.Hold == nil {
		return NotProbed, "set Service.Hold"
	}
	made := p.count()
	r := p.fresh()
	second := p.whileHeld(r, func() *decide.Result { return p.try(r) })
	if p.err != nil {
		return NotProbed, ""
	}
	again := p.accept(r)
	n := made()
	switch {
	case p.wrong(n, 1):
		return Broken, fmt.Sprintf("%d effects: the delayed request ignored that its key was used", n)
	case differ(second, again):
		return Broken, "the delayed request replaced the receipt"
	}
	return p.replayed(again, "1 effect")
}

// whileHeld sends a request, and calls fn while the service delays it.
func (p *probe) whileHeld(r receipt.Request, fn func() *decide.Result) (result *decide.Result) {
	held, done := p.svc.Hold(), make(chan *decide.Result, 1)
	go func() { done <- p.try(r) }()
	err := held.Arrived(p.ctx)
	if err == nil {
		result = fn()
		err = held.Deliver(p.ctx)
	}
	if err != nil {
		p.fail(fmt.Errorf("held request: %w", err))
		return nil
	}
	<-done
	return result
}

// crash tests that an effect and its receipt are committed together.
func crash(p *probe) (Verdict, string) {
	if p.svc.Crash == nil {
		return NotProbed, "set Service.Crash to test that effect and receipt are committed together"
	}
	made := p.count()
	r := p.fresh()
	response := &decide.Result{}
	if err := p.svc.Crash(p.ctx, func() { response = p.try(r) }); err != nil {
		p.fail(fmt.Errorf("crash: %w", err))
		return NotProbed, ""
	}
	survived := made()
	if p.hasLookup() && p.svc.Effects != nil {
		f := p.ask(p.web, r)
		switch {
		case survived > 0 && f.Is(decide.Absent):
			return Broken, "the effect survived the crash, but its receipt did not"
		case survived == 0 && isReceipt(f):
			return Broken, "the receipt survived the crash, but its effect did not"
		}
	}
	again := p.accept(r)
	if n := made(); p.wrong(n, 1) {
		return Broken, fmt.Sprintf("%d effects after the crash and a retry", n)
	}
	return p.replayed(again, fmt.Sprintf("%d effect after the crash (request %s), 1 after the retry", survived, response.Proof))
}

// expiry tests that a key is kept for the contract's KeyTTL.
func expiry(p *probe) (Verdict, string) {
	if p.svc.Expire == nil || p.keyTTL <= 0 {
		return NotProbed, "set Service.Expire and a KeyTTL for the request to test how long keys are kept"
	}
	within, beyond := p.keyTTL-p.keyTTL/100, p.keyTTL/50
	if p.keyTTL == receipt.Forever {
		within, beyond = 50*365*24*time.Hour, 0
	}
	made := p.count()
	r, a := p.first()
	if !p.expire(within) {
		return NotProbed, ""
	}
	again := p.accept(r)
	n := made()
	switch {
	case p.wrong(n, 1):
		return Broken, fmt.Sprintf("%d effects: the key expired within %s, but KeyTTL is %s", n, within, lasting(p.keyTTL))
	case differ(a, again):
		return Broken, fmt.Sprintf("a different receipt within %s, but KeyTTL is %s", within, lasting(p.keyTTL))
	}
	seen := fmt.Sprintf("1 effect after %s", within)
	if beyond > 0 {
		if !p.expire(beyond) {
			return NotProbed, ""
		}
		p.accept(r)
		seen += fmt.Sprintf(", %d after %s", made(), within+beyond)
	}
	return p.replayed(again, seen)
}

func (p *probe) expire(d time.Duration) bool {
	if err := p.svc.Expire(p.ctx, d); err != nil {
		p.fail(fmt.Errorf("expire: %w", err))
	}
	return p.err == nil
}

const noLookup = "the contract has no lookup"

// inFlight tests that a lookup doesn't report an effect before the request is processed.
// Without Hold, it calls the lookup during a request, and tests that a reported effect doesn't
// disappear again.
func inFlight(p *probe) (Verdict, string) {
	if !p.hasLookup() {
		return NotProbed, noLookup
	}
	r := p.fresh()
	if p.svc.Hold == nil {
		return p.race(r)
	}
	f := p.whileHeld(r, func() *decide.Result { return p.ask(p.web, r) })
	if p.err != nil {
		return NotProbed, ""
	}
	if isReceipt(f) {
		return Broken, "confirmed before the request was processed"
	}
	return Kept, describe(f)
}

func (p *probe) race(r receipt.Request) (Verdict, string) {
	done := make(chan *decide.Result, 1)
	go func() { done <- p.try(r) }()
	var f *decide.Result
	asked := 0
	for ended := false; !ended; asked++ {
		select {
		case <-done:
			ended = true
		default:
		}
		next := p.ask(p.web, r)
		if isReceipt(f) && (next.Is(decide.Absent) || next.Is(decide.InFlight)) {
			return Broken, "confirmed, then " + describe(next)
		}
		f = next
	}
	return Kept, fmt.Sprintf("%d lookups during a request, the last one %s; set Service.Hold for a stricter test", asked, describe(f))
}

// afterCommit tests that a lookup finds an effect immediately after the response, every time.
func afterCommit(p *probe) (Verdict, string) {
	if !p.hasLookup() {
		return NotProbed, noLookup
	}
	for range p.opts.Rounds {
		r, a := p.first()
		for range 2 {
			f := p.ask(p.web, r)
			switch {
			case f.Is(decide.Absent):
				return Broken, "absent right after the request was accepted: the lookup lags"
			case f.Reason == receipt.ReasonNoLookup:
				return NotProbed, "the lookup doesn't look for the request"
			case !isReceipt(f):
				return Broken, describe(f) + " right after the request was accepted, want confirmed"
			case differ(a, f):
				return Broken, fmt.Sprintf("the response has reference %q, the lookup %q", a.Receipt.Reference, f.Receipt.Reference)
			}
		}
	}
	return Kept, fmt.Sprintf("confirmed, %d times", 2*p.opts.Rounds)
}

// unknownKey tests that a lookup reports absence, or says that it can't tell. After any other error
// the worker doesn't repeat a lost request, even under a valid key.
func unknownKey(p *probe) (Verdict, string) {
	if !p.hasLookup() {
		return NotProbed, noLookup
	}
	f := p.ask(p.web, p.fresh())
	if !f.Is(decide.Absent) && f.Reason != receipt.ReasonNoLookup {
		return Broken, describe(f) + ", want absent"
	}
	return Kept, describe(f)
}

// noAuth tests that a lookup without credentials doesn't report absence.
func noAuth(p *probe) (Verdict, string) {
	switch {
	case !p.hasLookup():
		return NotProbed, noLookup
	case p.web == nil || p.web.Auth == nil:
		return NotProbed, "set Service.Auth"
	}
	anonymous := *p.web
	anonymous.Auth = nil
	r, _ := p.first()
	f := p.ask(&anonymous, r)
	switch f.Proof {
	case decide.Absent, decide.InFlight:
		return Broken, describe(f) + " for an existing effect: missing credentials look like absence"
	case decide.Confirmed, decide.Pending:
		return Kept, "confirmed: receipts are readable without credentials"
	}
	return Kept, describe(f)
}
