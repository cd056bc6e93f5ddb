package receipttest

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// A check is one experiment with the service.
type check struct {
	name string
	run  func(*probe) (_ result, detail string)

	// What it takes for the report to confirm the contract's KeyTTL and its Lookup.
	keys, lookup requirement
}

type result uint8

const (
	skipped result = iota
	passed
	failed
)

// A requirement says how the confirmation of a promise depends on a check.
type requirement uint8

const (
	unrelated requirement = iota
	mustNotFail
	mustPass
)

func (r requirement) isMetBy(result result) bool {
	return r == unrelated || result == passed || (r == mustNotFail && result == skipped)
}

// checks lists the checks in the order in which they run. Those that crash the service or change
// its clock come last, so that they can't affect the others.
var checks = []check{
	{name: "repeated request", run: checkRepeated, keys: mustPass},
	{name: "same key, different payload", run: checkDifferentPayload, keys: mustPass},
	{name: "concurrent requests", run: checkConcurrent, keys: mustPass},
	// Concurrent requests exercise the same race. Delaying one only makes the order certain.
	{name: "delayed request", run: checkDelayed, keys: mustNotFail},
	{name: "lookup during a request", run: checkLookupInFlight, lookup: mustNotFail},
	{name: "lookup after a request", run: checkLookupFinds, lookup: mustPass},
	{name: "lookup of an unknown key", run: checkLookupUnknownKey, lookup: mustPass},
	{name: "lookup without credentials", run: checkLookupUnauthorized, lookup: mustNotFail},
	{name: "crash during a request", run: checkCrash, keys: mustPass, lookup: mustNotFail},
	{name: "key expiry", run: checkExpiry, keys: mustPass},
}

// rounds is how often a check is repeated if its result depends on timing.
const rounds = 4

// checkRepeated checks that repeating a request has no second effect.
func checkRepeated(p *probe) (result, string) {
	effects := p.countEffects()
	r, first := p.createEffect()
	retry := p.sendWithRetries(r)

	switch n := effects(); {
	case p.isNotOne(n):
		return failed, fmt.Sprintf("%d effects after sending one request twice", n)
	case differ(first, retry):
		return failed, fmt.Sprintf("two receipts for one key: %q and %q", first.Receipt.Reference, retry.Receipt.Reference)
	}
	return p.judgeRetry(retry, "1 effect")
}

// judgeRetry finishes a check in which the service has deduplicated a retry. Recovery must also be
// able to learn that the first request took effect, from either the retry's response or the lookup.
func (p *probe) judgeRetry(retry *decide.Result, detail string) (result, string) {
	switch {
	case !isReceipt(retry) && !p.hasLookup():
		return failed, "the request took effect, but the result of its retry is " + describe(retry) + "; the contract needs a Lookup"
	case p.opts.Effects == nil:
		return skipped, "set Options.Effects to count the effects"
	case !isReceipt(retry):
		return passed, detail + "; the result of the retry is " + describe(retry) + ", so recovery depends on the Lookup"
	}
	return passed, detail
}

// checkDifferentPayload checks that the service refuses a different payload under a known key.
func checkDifferentPayload(p *probe) (result, string) {
	effects := p.countEffects()
	r, first := p.createEffect()

	changed := r
	changed.Intent.Payload = p.otherPayload(r)
	other := p.send(changed)
	retry := p.sendWithRetries(r)

	switch n := effects(); {
	case p.isNotOne(n):
		return failed, fmt.Sprintf("%d effects for one key: the different payload was processed as a new request; "+
			"if the key is in the payload, see Options.Request", n)
	case isReceipt(other):
		return failed, "the different payload was accepted, probably by replaying the first response. That doesn't affect retries, " +
			"which repeat the recorded payload. But if you reuse an action ID for a different request, after its job was deleted " +
			"or in another log, that request can be confirmed although it had no effect. Never reuse an action ID, or have " +
			"Contract.ParseObject return an error for an object that doesn't match the request"
	case retry.Is(decide.Conflict) || differ(first, retry):
		return failed, "the different payload replaced the first request"
	}
	return p.judgeRetry(retry, "the result is "+describe(other))
}

// otherPayload returns the payload of a new request. If no header carries the key, the service may
// read it from a JSON or form body, so that gets the key of r, unless nothing else would differ.
func (p *probe) otherPayload(r receipt.Request) []byte {
	other := p.newRequest()
	if p.http != nil && httpcall.KeyHeader(p.target.Contract) != "" {
		return other.Intent.Payload
	}

	keys := strings.NewReplacer(other.Key, r.Key, url.QueryEscape(other.Key), url.QueryEscape(r.Key))
	payload := keys.Replace(string(other.Intent.Payload))
	if payload == string(r.Intent.Payload) {
		return other.Intent.Payload
	}
	return []byte(payload)
}

// checkConcurrent checks that only one of several concurrent requests with the same key takes
// effect.
func checkConcurrent(p *probe) (result result, detail string) {
	const concurrency = 8

	for range rounds {
		effects := p.countEffects()
		r := p.newRequest()

		responses := make([]*decide.Result, concurrency)
		start := make(chan struct{})
		var wg sync.WaitGroup
		for i := range responses {
			wg.Go(func() {
				<-start
				responses[i] = p.send(r)
			})
		}
		close(start)
		wg.Wait()
		retry := p.sendWithRetries(r)

		if n := effects(); p.isNotOne(n) {
			return failed, fmt.Sprintf("%d effects after %d concurrent requests", n, concurrency)
		}
		for _, response := range responses {
			if differ(response, retry) {
				return failed, fmt.Sprintf("two receipts for one key: %q and %q", response.Receipt.Reference, retry.Receipt.Reference)
			}
		}

		result, detail = p.judgeRetry(retry, fmt.Sprintf("1 effect after %d concurrent requests, %d times", concurrency, rounds))
		if result == failed {
			break
		}
	}
	return result, detail
}

// checkDelayed checks that a request has no effect if its own retry has overtaken it. That catches
// a service that looks at the key only when a request arrives, and not when it performs the effect.
func checkDelayed(p *probe) (result, string) {
	if p.opts.Delay == nil {
		return skipped, "set Options.Delay"
	}

	effects := p.countEffects()
	r := p.newRequest()
	overtaking := p.whileDelayed(r, func() *decide.Result { return p.send(r) })
	retry := p.sendWithRetries(r)

	switch n := effects(); {
	case p.isNotOne(n):
		return failed, fmt.Sprintf("%d effects after a retry overtook the first request", n)
	case differ(overtaking, retry):
		return failed, "the delayed request replaced the receipt"
	}
	return p.judgeRetry(retry, "1 effect")
}

// checkCrash checks that the service commits an effect and its record atomically.
func checkCrash(p *probe) (result, string) {
	if p.opts.Crash == nil || p.opts.Effects == nil {
		return skipped, "set Options.Crash and Options.Effects"
	}

	effects := p.countEffects()
	r := p.newRequest()
	if err := p.opts.Crash(p.ctx, func() { p.send(r) }); err != nil {
		p.abort(fmt.Errorf("Options.Crash: %w", err))
		return skipped, ""
	}
	survivors := effects()
	detail := fmt.Sprintf("%d of 1 effects survived", survivors)

	if p.hasLookup() {
		switch found := p.lookUp(r); {
		case survivors > 0 && found.Is(decide.Absent):
			return failed, "the effect survived the crash, but its receipt did not"
		case survivors == 0 && isReceipt(found):
			return failed, "the receipt survived the crash, but its effect did not"
		}
	}
	if p.keyTTL == 0 {
		return passed, detail
	}

	retry := p.sendWithRetries(r)
	if n := effects(); p.isNotOne(n) {
		return failed, fmt.Sprintf("%d effects after the crash and a retry", n)
	}
	return p.judgeRetry(retry, detail+", and there is 1 after a retry")
}

// checkExpiry checks that the service remembers a key until just before the KeyTTL ends.
func checkExpiry(p *probe) (result, string) {
	if p.opts.Expire == nil {
		return skipped, "set Options.Expire"
	}

	age := p.keyTTL - p.keyTTL/100
	if p.keyTTL == receipt.Forever {
		age = 50 * 365 * 24 * time.Hour
	}

	effects := p.countEffects()
	r, first := p.createEffect()
	p.advanceClock(age)
	retry := p.sendWithRetries(r)

	switch n := effects(); {
	case p.isNotOne(n):
		return failed, fmt.Sprintf("%d effects after a retry %s later, although KeyTTL is %s", n, age, formatTTL(p.keyTTL))
	case differ(first, retry):
		return failed, fmt.Sprintf("a different receipt for a retry %s later, although KeyTTL is %s", age, formatTTL(p.keyTTL))
	}
	return p.judgeRetry(retry, fmt.Sprintf("1 effect after a retry %s later", age))
}

// checkLookupInFlight checks that the lookup doesn't report an effect before it has happened.
func checkLookupInFlight(p *probe) (result, string) {
	r := p.newRequest()
	if p.opts.Delay == nil {
		return raceLookup(p, r)
	}

	found := p.whileDelayed(r, func() *decide.Result { return p.lookUp(r) })
	if isReceipt(found) {
		return failed, "the lookup found an effect before the request was processed"
	}
	return passed, "the result is " + describe(found)
}

// raceLookup is the weaker form of checkLookupInFlight, for a service that can't delay a request.
// It calls the lookup in a loop during the request, and checks that a found effect doesn't
// disappear.
func raceLookup(p *probe, r receipt.Request) (result, string) {
	done := make(chan *decide.Result, 1)
	go func() { done <- p.send(r) }()
	defer func() { <-done }() // the next check must not count this request's effect

	var previous *decide.Result
	for lookups := 1; ; lookups++ {
		isLast := len(done) > 0
		found := p.lookUp(r)

		switch {
		case isReceipt(previous) && (found.Is(decide.Absent) || found.Is(decide.InFlight)):
			return failed, "the lookup found the effect, but its next result is " + describe(found)
		case isLast:
			return passed, fmt.Sprintf("%d lookups were consistent; set Options.Delay for a stricter check", lookups)
		}
		previous = found
	}
}

// checkLookupFinds checks that the lookup finds an effect right after the response, every time.
func checkLookupFinds(p *probe) (result, string) {
	const lookupsPerRound = 2
	const maybeCached = " for an existing effect that it had also been asked about before the request; " +
		"if a cache has kept the earlier answer, bypass it, for example with a random query parameter"

	for round := range rounds {
		// Recovery may ask before a late request arrives, and a cache may keep that answer. Only
		// the last round asks first, so that a cache can be told from a lookup that never works.
		r := p.newRequest()
		asksFirst := round == rounds-1
		if asksFirst {
			for range 5 { // Some caches keep only the answers that are asked for repeatedly.
				p.lookUp(r)
			}
		}

		response := p.perform(r)
		for range lookupsPerRound {
			switch found := p.lookUp(r); {
			case asksFirst && found.Is(decide.Absent):
				return failed, "the lookup returned ErrAbsent" + maybeCached
			case asksFirst && found.Reason == receipt.ReasonNoLookup:
				return skipped, "the lookup returned ReasonNoLookup" + maybeCached
			case found.MayBeBlind():
				return failed, "the lookup didn't find an existing effect: " + found.Message()
			case found.Is(decide.Absent):
				return failed, "the lookup returned ErrAbsent for an existing effect; check its path and parameters, " +
					"and that the service knows the request by the key " + strconv.Quote(r.Key) + "; " +
					"if its data can lag, return receipt.ReasonNoLookup instead, " +
					"and if it looks for the action's ID, set that ID in Options.Request"
			case found.Reason == receipt.ReasonNoLookup:
				return skipped, "the lookup returned ReasonNoLookup for the request; if it looks for the action's ID, set that ID in Options.Request"
			case !isReceipt(found):
				return failed, "the result is " + describe(found) + ", want a receipt"
			case differ(response, found):
				return failed, fmt.Sprintf("the response has the reference %q, but the lookup has %q", response.Receipt.Reference, found.Receipt.Reference)
			}
		}
	}
	return passed, fmt.Sprintf("found the effect %d times", rounds*lookupsPerRound)
}

// checkLookupUnknownKey checks that the lookup returns ErrAbsent or ReasonNoLookup for a request
// that was never sent. After any other error, recovery won't retry a lost request, even with a
// valid key.
func checkLookupUnknownKey(p *probe) (result, string) {
	found := p.lookUp(p.newRequest())
	if isReceipt(found) {
		return failed, "the lookup found an effect of a request that was never sent; check that it compares the key, " +
			"and that the IDs and keys of Options.Request are new on each run"
	}
	if !found.Is(decide.Absent) && found.Reason != receipt.ReasonNoLookup {
		return failed, "the result is " + describe(found) + ", want ErrAbsent or ReasonNoLookup"
	}
	return passed, "the result is " + describe(found)
}

// checkLookupUnauthorized checks that missing credentials don't make an effect look absent, as they
// do with services that answer 404 instead of 401.
func checkLookupUnauthorized(p *probe) (result, string) {
	if p.http == nil || p.http.Auth == nil {
		return skipped, "the target has no Auth, or doesn't use HTTP"
	}

	anonymous := *p.http
	anonymous.Auth = nil
	r, _ := p.createEffect()

	switch found := p.lookUpWith(&anonymous, r); {
	case found.Is(decide.Absent) || found.Is(decide.InFlight):
		return failed, "the result for an existing effect is " + describe(found)
	case isReceipt(found): // The service has refused nothing, so nothing was tested.
		return skipped, "found the effect without Target.Auth, so either receipts are public or the lookup has its own credentials"
	default:
		return passed, "the result is " + describe(found)
	}
}
