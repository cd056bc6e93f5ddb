package decide

import (
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// This file works out what the log and the contract prove about the action's requests: whether one
// may have arrived, whether another is safe, and how many objects they can have created.

// requests returns how many requests the service may have processed.
func (f Facts) requests() int {
	if f.Unused {
		return f.Action.Sent
	}
	return f.Action.Requests()
}

// mayBeSending reports whether the end of the last request is not recorded yet.
func (f Facts) mayBeSending() bool { return f.requests() > f.Action.Sent }

// MayHaveArrived is [history.Action.MayHaveArrived], but leaves out the caller's own grant if that
// is unused.
func (f Facts) MayHaveArrived() bool {
	a := *f.Action
	if f.Unused {
		a.Grant = 0
	}
	return a.MayHaveArrived()
}

// Expired reports whether it is too late to begin a request. An action that was stopped counts as
// expired, so the same rules decide what becomes of it.
func (f Facts) Expired() bool { return f.Action.Stop != nil || f.IsPastExpires() }

// IsPastExpires reports whether the intent itself has expired. If the store's clock was set back,
// the caller's own clock counts too.
func (f Facts) IsPastExpires() bool {
	return !f.Expires.IsZero() && (!f.Now.Before(f.Expires) || !f.LocalNow.Before(f.Expires))
}

// KeyLeft returns for how long the idempotency key makes a retry safe. It is negative or zero if
// the key doesn't, and [receipt.Forever] if there is no limit.
func (f Facts) KeyLeft() time.Duration {
	a := f.Action
	kept := f.Terms.Kept()
	if a.FirstSendMS == 0 || kept == 0 || kept == receipt.Forever {
		return kept
	}

	age := max(f.Now.Sub(time.UnixMilli(a.FirstSendMS)), 0)
	if !f.LocalNow.IsZero() {
		// The store's times are unreliable, so also go by the workers' clocks. A request from
		// the future is of unknown age.
		local := f.LocalNow.Sub(time.UnixMilli(a.EmittedMS))
		if local < 0 {
			return 0
		}
		age = max(age, local)
	}
	return kept - age
}

// Allowed reports whether a decision allows a request, and nobody has used that yet.
func (f Facts) Allowed() bool { return f.Action.Allowed && !f.hasLapsed() && !f.mayBeSending() }

// hasLapsed reports whether an operator's retry is still unsent, and has outlived the key that made
// it safe. The operator may not have checked with the service, and something such as a 401 can
// delay the retry for days.
func (f Facts) hasLapsed() bool {
	return f.Action.AllowedUnderKey && f.KeyLeft() <= 0 && !f.mayBeSending()
}

// provenAbsent reports whether the lookup has found nothing, at a time when no request could arrive
// any more.
func (f Facts) provenAbsent() bool { return f.Lookup.Is(Absent) && f.hasSettled() }

// hasSettled reports whether SettlesWithin had passed for all requests when the lookup began.
func (f Facts) hasSettled() bool {
	if f.Terms.Settles == 0 || f.mayBeSending() {
		return false
	}
	return f.AskedAt.After(time.UnixMilli(f.Action.LastSendMS).Add(f.Terms.Settles))
}

// oneObject reports whether the action's requests can have created only one object at the service.
//
// SettlesWithin and Repeatable don't imply that. They rule out a second effect, but a retry may
// well create a second object after the first has failed.
func (f Facts) oneObject() bool {
	if len(f.Action.AcceptedObjects) > 1 {
		return false // The service has named two, whatever the contract says.
	}
	return f.requests() <= 1 || f.underOneKey()
}

// underOneKey reports whether the last request began while the key of the first one was still
// valid.
func (f Facts) underOneKey() bool {
	a := f.Action
	kept := f.Terms.Kept()

	// The log records only the time at which a request was given up, which after a crash may be
	// days after it began. But if nothing except the key can have allowed a retry, the key was
	// valid. That depends on the recorded terms, by which the other workers may have decided.
	onlyKeyAllows := a.Forced == 0 && !a.Terms.Repeatable && a.Terms.Settles == 0 && a.Terms.Kept() == kept

	switch {
	case kept == 0:
		return false
	case f.KeyLeft() > 0 || onlyKeyAllows:
		return true
	case f.mayBeSending() || !f.LocalNow.IsZero():
		return false
	}
	return time.Duration(a.LastSendMS-a.FirstSendMS)*time.Millisecond < kept
}

// oneRequestAfterProof reports whether a lookup has proved all requests void, except for the last.
func (f Facts) oneRequestAfterProof() bool {
	return f.Action.Void > 0 && f.requests()-f.Action.Void == 1
}

// followsProof reports whether a result is about a request that was sent after the earlier ones had
// been proved void. A late response to an earlier request isn't, and a report can't show that it
// is.
func (f Facts) followsProof(r *Result) bool {
	return f.Action.Void > 0 && r.Attempt >= f.Action.ProofAttempt
}
