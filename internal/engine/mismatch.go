package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/protect"
)

// This file compares a repeated call with the recorded request, and says what to do if they differ.

// checkRepeated returns an error unless a call may be answered from a recorded action. s may be nil.
func (s *Service) checkRepeated(ctx context.Context, a *history.Action, want *Request) error {
	if err := s.checkSame(a, want); err != nil {
		return err
	}
	return s.checkSandbox(ctx, a, want.Client)
}

// checkSame returns nil if want is the same request as the recorded one, and otherwise an
// [intentlog.ErrMismatch] that names the first difference. s may be nil.
func (s *Service) checkSame(a *history.Action, want *Request) error {
	if a.IsPlaceholder() {
		return nil
	}
	if want.Invalid != nil {
		return fmt.Errorf("action %q: %w: the new one is invalid (%v); %s", a.ID, intentlog.ErrMismatch, want.Invalid, adviceFor(a, want))
	}

	saved, err := a.Request()
	if err != nil {
		return err
	}

	difference := saved.Diff(want.Intent)
	if difference != "" && saved.Erased != nil { // Equivalent would have nothing to compare.
		return fmt.Errorf("action %q: %w: %s differs; %s; the recorded request is erased, so if this is the same one, get its outcome from Receipt",
			a.ID, intentlog.ErrMismatch, difference, adviceFor(a, want))
	}
	if difference != "" && s != nil && s.Equivalent != nil {
		_ = protect.Call("Equivalent", func() error { // A panic counts as "different".
			if s.Equivalent(saved.Intent, want.Intent) {
				difference = ""
			}
			return nil
		})
	}

	if difference == "" {
		return nil
	}

	if want.Wrapped {
		return fmt.Errorf("action %q: %w: %s differs; %s; %s", a.ID, intentlog.ErrMismatch, difference, adviceFor(a, want), wrappedRemedy(a, saved, want))
	}

	remedy := "if the difference doesn't matter, set Target.Equivalent"
	if saved.Target != want.Target {
		remedy = "if the target was only renamed, set Target.Equivalent to accept its old name"
	}
	if want.Client != nil && saved.Target == want.Target && (saved.Method != want.Method || saved.Path != want.Path) {
		remedy += "; if one of the two has no effect, such as a search or a login, list it in the contract's HTTP.NoEffect"
	}
	if s != nil && a.Status != history.Rejected && !slices.Equal(httpcall.KeysIn(s.Contract, saved.Header), httpcall.KeysIn(s.Contract, want.Header)) {
		remedy = "an action keeps its first idempotency key, so pass the same one on every delivery"
	}
	return fmt.Errorf("action %q: %w: %s differs; %s; %s", a.ID, intentlog.ErrMismatch, difference, adviceFor(a, want), remedy)
}

// adviceFor says what to do after a mismatch with a recorded action.
//
// If the targets differ, two tenants may each have an order 1001. That cause comes first, because
// the usual advice would have the second tenant take the first one's receipt, or cancel its action.
func adviceFor(a *history.Action, want *Request) string {
	advice := adviceOnRepeating(a)
	if want.Wrapped {
		advice = describeWrite(a)
	}
	if a.Target() == want.Target {
		return advice
	}
	return fmt.Sprintf("the recorded action is for target %s, not %s; if it is another tenant's, %s; otherwise, %s",
		ids.QuoteID(a.Target()), ids.QuoteID(want.Target), TenantAdvice, advice)
}

// TenantAdvice says what to do if an action's ID is already used by another tenant.
const TenantAdvice = "don't call Receipt or Cancel for it, but put the tenant in the job ID of this and future actions " +
	"(not of earlier ones, because a job whose ID changes is sent again)"

// adviceOnRepeating says whether a recorded action may be repeated. The caller may be trying to pay
// with another card, so it suggests a new name only if that can't cause a second effect.
func adviceOnRepeating(a *history.Action) string {
	switch {
	case a.Status == history.Confirmed:
		return "the recorded request is confirmed, so don't repeat it"
	case a.Status == history.Rejected && !a.Disputed():
		return "the recorded request had no effect; if every later attempt has also ended in ErrNoEffect, use a new name to try again"
	}
	return "the recorded request may have taken effect or still may, so don't repeat it unless Receipt returns ErrNoEffect or Cancel succeeds"
}
