package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// A Result is what happened in one case. The -json flag prints it.
type Result struct {
	Case          string   `json:"case"`
	Decision      string   `json:"decision"`         // what the workers decided, in order
	HoldReason    string   `json:"reason,omitempty"` // why the action was held, if it was
	EffectsBefore int      `json:"effects_before"`   // follow-ups that existed before recovery
	Effects       int      `json:"effects"`          // follow-ups that exist in the end
	Computations  int      `json:"computations"`     // how often the ticket was classified
	Sends         int      `json:"sends"`            // requests for a follow-up that reached the service
	Log           string   `json:"log"`              // the kind of log, and whether it was behind a proxy
	OK            bool     `json:"ok"`
	Problems      []string `json:"problems,omitempty"`
}

// verify fills in the result from the log and the service's ledger. It never relies on a worker's
// own account of what it did.
func (s *supervisor) verify(ctx context.Context, r *Result) error {
	events, err := s.events(ctx)
	if err != nil {
		return err
	}
	ledger, err := s.ledger.Snapshot(ctx)
	if err != nil {
		return err
	}

	r.Decision, r.HoldReason = summarize(s.decisions)
	r.EffectsBefore = s.effectsBefore
	r.Effects = len(ledger.Effects)
	r.Computations = ledger.Computations
	r.Sends = len(ledger.Sends())
	r.Problems = checkInvariants(events, ledger, s.logs.clock)

	got := outcome{r.Decision, r.HoldReason, r.EffectsBefore, r.Effects, r.Computations, r.Sends, eventTypes(events)}
	if got != s.want {
		r.Problems = append(r.Problems, fmt.Sprintf("got %+v, want %+v", got, s.want))
	}
	return nil
}

// checkInvariants checks the rules that must hold in every case, and describes each violation.
func checkInvariants(events []store.Record, ledger fakeservice.Snapshot, when clock) (problems []string) {
	report := func(format string, args ...any) {
		problems = append(problems, fmt.Sprintf(format, args...))
	}

	// Each key has at most one effect, and a confirmed action has its effect.
	effects := map[string]int{}
	for _, effect := range ledger.Effects {
		effects[effect.Key]++
	}
	for key, n := range effects {
		if n > 1 {
			report("the ledger has %d effects of %s", n, key)
		}
	}
	if hasEvent(events, store.ActionConfirmed) && effects[followUpKey] != 1 {
		report("the action is confirmed and there are %d effects", effects[followUpKey])
	}
	if len(ledger.Effects) != len(ledger.Receipts) {
		report("the ledger has %d effects and %d receipts", len(ledger.Effects), len(ledger.Receipts))
	}

	// The log allowed each request that the service received.
	for _, request := range ledger.Sends() {
		if err := checkRecordedFirst(events, request, when); err != nil {
			report("%s sent %s, but %v", request.Caller, request.Key, err)
		}
		if wasHeld(events, request, when) {
			report("%s sent %s while it was held", request.Caller, request.Key)
		}
	}

	// The service really issued each receipt that is in the log.
	for _, e := range events {
		if e.Type != store.ActionConfirmed && e.Type != store.Reconciled {
			continue
		}
		r, err := history.ParseReceipt(e.Detail, e.ActionID)
		if err != nil {
			report("event %s contains no receipt: %v", e.EventID, err)
			continue
		}
		if !slices.Contains(ledger.Receipts, fakeservice.Receipt{Key: r.Key, Digest: r.Digest, Reference: r.Reference}) {
			report("event %s contains a receipt that the service never issued", e.EventID)
		}
	}
	return problems
}

// checkRecordedFirst returns an error unless the log contained the request, byte for byte, before
// the service received it.
func checkRecordedFirst(events []store.Record, request fakeservice.Request, when clock) error {
	i := slices.IndexFunc(events, func(e store.Record) bool {
		return e.Type == store.ActionRequested && e.ActionID == request.Key
	})
	if i < 0 {
		return errors.New("its intent is not recorded")
	}
	event := events[i]
	earliest, _ := when(event)

	recorded, err := history.ParseRequest(event.ActionID, event.Detail)
	switch {
	case err != nil:
		return fmt.Errorf("its intent is unreadable: %w", err)
	case string(recorded.Payload) != request.Payload || event.PayloadDigest != request.Digest:
		return errors.New("its intent has a different body")
	case earliest > request.AtMS:
		return errors.New("it arrived before its intent was recorded")
	}
	return nil
}

// wasHeld reports whether a request arrived while its action was held. Within one millisecond the
// order is unknown, and on a fast disk a retry arrives in the same one that resolves its hold. So
// the hold must have begun before the request's millisecond, and lasted beyond it.
func wasHeld(events []store.Record, request fakeservice.Request, when clock) bool {
	isHeld := false
	for _, e := range events {
		if e.ActionID != request.Key {
			continue
		}

		earliest, latest := when(e)
		switch e.Type {
		case store.HoldUnknown:
			isHeld = isHeld || latest < request.AtMS
		case store.HoldResolved, store.ActionConfirmed, store.Reconciled:
			isHeld = isHeld && earliest > request.AtMS
		}
	}
	return isHeld
}

// A decision is what a worker did about the follow-up request.
type decision struct {
	kind       string
	holdReason string
}

// noDecision means that the worker had nothing to recover.
var noDecision decision

func (d decision) String() string {
	if d.holdReason == "" {
		return d.kind
	}
	return d.kind + " (reason: " + d.holdReason + ")"
}

// inferDecision works out what a worker decided from its events and requests. The worker started
// when the job had events[:atStart], appended events[seen:], and sent the given number of requests.
func inferDecision(events []store.Record, atStart, seen, sends int) decision {
	var openHold string
	for _, e := range events {
		switch e.Type {
		case store.HoldUnknown:
			openHold = e.Detail
		case store.HoldResolved, store.ActionConfirmed:
			openHold = ""
		}
	}
	inheritedRequest := hasEvent(events[:atStart], store.ActionRequested)

	switch {
	case hasEvent(events[seen:], store.Reconciled):
		return decision{kind: recovery.Reconcile.String()}
	case openHold != "":
		var hold history.Hold
		_ = json.Unmarshal([]byte(openHold), &hold) // an error leaves the reason empty, which fails the case
		return decision{kind: recovery.HoldUnknown.String(), holdReason: string(hold.Reason)}
	case sends > 1, sends == 1 && inheritedRequest:
		return decision{kind: recovery.Retry.String()}
	case sends == 1 && atStart > 0:
		return decision{kind: "Resume"}
	}
	return noDecision
}

// checkReported returns an error unless want is the only decision in a worker's output.
func checkReported(output string, want decision) error {
	var reported []decision
	for line := range strings.Lines(output) {
		var entry struct{ Msg, Kind, Reason string }
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == "decided" {
			reported = append(reported, decision{kind: entry.Kind, holdReason: entry.Reason})
		}
	}

	var observed []decision
	if want != noDecision {
		observed = append(observed, want)
	}
	if !slices.Equal(reported, observed) {
		return fmt.Errorf("Recover returned %v, but the log and the ledger show %v", reported, observed)
	}
	return nil
}

// summarize joins the decisions of a case and their hold reasons, leaving out repetitions.
func summarize(decisions []decision) (kinds, holdReasons string) {
	var allKinds, allReasons []string
	for _, d := range decisions {
		allKinds = append(allKinds, d.kind)
		if d.holdReason != "" {
			allReasons = append(allReasons, d.holdReason)
		}
	}
	return strings.Join(slices.Compact(allKinds), " then "), strings.Join(slices.Compact(allReasons), ", ")
}

func hasEvent(events []store.Record, eventType string) bool {
	return slices.ContainsFunc(events, func(e store.Record) bool { return e.Type == eventType })
}

// eventTypes lists the types of the events, each followed by a space.
func eventTypes(events []store.Record) string {
	var types strings.Builder
	for _, e := range events {
		types.WriteString(e.Type + " ")
	}
	return types.String()
}
