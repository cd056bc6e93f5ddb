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
	case again.Result == decide.Accepted && differ(a.Receipt, again.Receipt):
		return Broken, fmt.Sprintf("two receipts for one key: %q and %q", a.Receipt.Reference, again.Receipt.Reference)
	}
	return p.replayed(again, "1 effect")
}

// replayed judges the response to a repeated request that took effect.
func (p *probe) replayed(again decide.Response, seen string) (Verdict, string) {
	switch {
	case again.Result == decide.Accepted:
		return p.counted(seen + ", same receipt")
	case p.lookup == nil:
		return Broken, "the request took effect, but repeating it ended " + describeResponse(again) + ", and there is no lookup"
	}
	return p.counted(seen + "; the repeated request ended " + describeResponse(again) + ", so a lookup is required")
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
	case other.Result == decide.Accepted:
		return Broken, "different bytes were accepted under the same key"
	case again.Result == decide.Conflict || again.Result == decide.Accepted && differ(a.Receipt, again.Receipt):
		return Broken, "different bytes replaced the first request"
	}
	return p.replayed(again, "different bytes ended "+describeResponse(other))
}

// concurrent tests that only one of several concurrent requests with a key takes effect.
func concurrent(p *probe) (verdict Verdict, seen string) {
	for range p.opts.Rounds {
		made := p.count()
		r := p.fresh()
		responses := make([]decide.Response, p.opts.Parallel)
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
			if a.Result == decide.Accepted && differ(a.Receipt, again.Receipt) {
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
	held := p.svc.Hold()
	done := make(chan decide.Response, 1)
	go func() { done <- p.try(r) }()
	if err := held.Arrived(p.ctx); err != nil {
		p.fail(fmt.Errorf("held request: %w", err))
		return NotProbed, ""
	}
	second := p.try(r)
	if err := held.Deliver(p.ctx); err != nil {
		p.fail(fmt.Errorf("held request: %w", err))
		return NotProbed, ""
	}
	<-done
	again := p.accept(r)
	n := made()
	switch {
	case p.wrong(n, 1):
		return Broken, fmt.Sprintf("%d effects: the delayed request ignored that its key was used", n)
	case second.Result == decide.Accepted && differ(second.Receipt, again.Receipt):
		return Broken, "the delayed request replaced the receipt"
	}
	return p.replayed(again, "1 effect")
}

// crash tests that an effect and its receipt are committed together.
func crash(p *probe) (Verdict, string) {
	if p.svc.Crash == nil {
		return NotProbed, "set Service.Crash to test that effect and receipt are committed together"
	}
	made := p.count()
	r := p.fresh()
	var response decide.Response
	if err := p.svc.Crash(p.ctx, func() { response = p.try(r) }); err != nil {
		p.fail(fmt.Errorf("crash: %w", err))
		return NotProbed, ""
	}
	survived := made()
	if p.lookup != nil && p.svc.Effects != nil {
		f := p.ask(p.lookup, r)
		switch {
		case survived > 0 && f.Kind == decide.Absent:
			return Broken, "the effect survived the crash, but its receipt did not"
		case survived == 0 && f.Kind == decide.Committed:
			return Broken, "the receipt survived the crash, but its effect did not"
		}
	}
	again := p.accept(r)
	if n := made(); p.wrong(n, 1) {
		return Broken, fmt.Sprintf("%d effects after the crash and a retry", n)
	}
	return p.replayed(again, fmt.Sprintf("%d effect after the crash (request %s), 1 after the retry", survived, response.Result))
}

// expiry tests that a key is kept for the contract's KeyTTL.
func expiry(p *probe) (Verdict, string) {
	if p.svc.Expire == nil || p.svc.Contract.KeyTTL <= 0 {
		return NotProbed, "set Service.Expire and Contract.KeyTTL to test how long keys are kept"
	}
	within, beyond := p.svc.Contract.KeyTTL-p.svc.Contract.KeyTTL/100, p.svc.Contract.KeyTTL/50
	if p.svc.Contract.KeyTTL == receipt.Forever {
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
		return Broken, fmt.Sprintf("%d effects: the key expired within %s, but KeyTTL is %s", n, within, lasting(p.svc.Contract.KeyTTL))
	case again.Result == decide.Accepted && differ(a.Receipt, again.Receipt):
		return Broken, fmt.Sprintf("a different receipt within %s, but KeyTTL is %s", within, lasting(p.svc.Contract.KeyTTL))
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
