package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// Result is the outcome of one case.
type Result struct {
	Case         string   `json:"case"`
	Decision     string   `json:"decision"`         // the decisions, in order
	Reason       string   `json:"reason,omitempty"` // of the holds
	Before       int      `json:"effects_before"`   // effects before recovery
	Effects      int      `json:"effects"`
	Computations int      `json:"computations"`
	Sends        int      `json:"sends"`
	Log          string   `json:"log"` // the store that it ran on
	OK           bool     `json:"ok"`
	Problems     []string `json:"problems,omitempty"`

	killed string
}

// verify compares the log with the ledger, and both with the expected outcome.
func (s *supervisor) verify(ctx context.Context, r *Result) error {
	events, err := s.events(ctx)
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	snap, err := s.ledger.Snapshot(ctx)
	if err != nil {
		return err
	}
	r.Decision, r.Reason = joined(s.decisions)
	r.Before, r.Effects, r.Computations, r.Sends = s.before, len(snap.Effects), snap.Computations, len(snap.Sends())
	wrong := func(format string, args ...any) { r.Problems = append(r.Problems, fmt.Sprintf(format, args...)) }

	got := want{r.Decision, r.Reason, r.Before, r.Effects, r.Computations, r.Sends, typesOf(events)}
	if got != s.c.want {
		wrong("got %+v, want %+v", got, s.c.want)
	}
	compare(events, snap, wrong)
	return nil
}

// typesOf returns the types of a job's events, in order.
func typesOf(events []store.Record) string {
	types := make([]string, len(events))
	for i := range events {
		types[i] = events[i].Type
	}
	return strings.Join(types, " ")
}

// compare checks the invariants between the log and the ledger that hold in every case.
func compare(events []store.Record, snap fakeservice.Snapshot, wrong func(string, ...any)) {
	if len(snap.Effects) != len(snap.Receipts) {
		wrong("%d effects and %d receipts", len(snap.Effects), len(snap.Receipts))
	}
	effects := map[string]int{}
	for _, e := range snap.Effects {
		effects[e.Key]++
	}
	for action, n := range effects {
		if n > 1 {
			wrong("%d effects of %s", n, action)
		}
	}
	for _, send := range snap.Sends() {
		at := slices.IndexFunc(events, func(r store.Record) bool { return r.Type == store.ActionRequested && r.ActionID == send.Key })
		if at < 0 {
			wrong("%s sent %s, and there is no intent of it in the log", send.Caller, send.Key)
			continue
		}
		intent := events[at]
		in, err := history.ParseRequest(intent.ActionID, intent.Detail)
		switch {
		case err != nil:
			wrong("the intent of %s: %v", send.Key, err)
		case string(in.Payload) != send.Payload || send.Digest != intent.PayloadDigest:
			wrong("%s sent other bytes for %s than the log has", send.Caller, send.Key)
		case intent.CommitMS > send.AtMS:
			wrong("%s was sent before its intent was in the log", send.Key)
		}
		if heldAt(events, send) {
			wrong("%s was sent while it was held", send.Key)
		}
	}
	for _, r := range events {
		switch r.Type {
		case store.ActionConfirmed, store.Reconciled:
			got, err := history.ParseReceipt(r.Detail, r.ActionID)
			if err != nil {
				wrong("%s holds no receipt: %v", r.EventID, err)
			} else if !slices.Contains(snap.Receipts, fakeservice.Receipt{Key: got.Key, Digest: got.Digest, Reference: got.Reference}) {
				wrong("%s holds a receipt that the service did not give", r.EventID)
			}
		case store.Completed:
			if effects[followUp] != 1 {
				wrong("the job is completed and there are %d effects", effects[followUp])
			}
		}
	}
}

// heldAt reports whether a request came after a hold and before its end, by the clock that
// the log and the ledger share on this machine.
func heldAt(events []store.Record, send fakeservice.Request) (held bool) {
	for _, r := range events {
		if r.ActionID != send.Key || r.CommitMS >= send.AtMS {
			continue
		}
		switch r.Type {
		case store.HoldUnknown:
			held = true
		case store.HoldResolved, store.ActionConfirmed, store.Reconciled:
			held = false
		}
	}
	return held
}

// decision is what a worker decided about an action. It is inferred from the log and
// from the requests that the service received.
type decision struct{ kind, reason string }

func (d decision) String() string {
	switch {
	case d.kind == "":
		return "exits"
	case d.reason == "":
		return d.kind
	}
	return d.kind + " (" + d.reason + ")"
}

// resume means that no action was open, and the job continued.
const resume = "Resume"

// decided infers the decision of processes that started after events[:from], appended
// events[seen:], and sent the given number of requests.
func decided(events []store.Record, from, seen, sends int) decision {
	is := func(typ string) func(store.Record) bool {
		return func(r store.Record) bool { return r.Type == typ }
	}
	held := ""
	for _, r := range events {
		switch r.Type {
		case store.HoldUnknown:
			held = r.Detail
		case store.HoldResolved, store.ActionConfirmed:
			held = ""
		}
	}
	switch {
	case slices.ContainsFunc(events[seen:], is(store.Reconciled)):
		return decision{kind: recovery.Reconcile.String()}
	case held != "":
		var h history.Hold
		_ = json.Unmarshal([]byte(held), &h) // on an error the reason is empty, and the case fails
		return decision{recovery.HoldUnknown.String(), string(h.Reason)}
	case sends > 1, sends > 0 && slices.ContainsFunc(events[:from], is(store.ActionRequested)):
		return decision{kind: recovery.Retry.String()}
	case sends > 0 && from > 0:
		return decision{kind: resume}
	}
	return decision{}
}

// joined formats decisions without consecutive duplicates.
func joined(decisions []decision) (kinds, reasons string) {
	var k, r []string
	for _, d := range decisions {
		k = append(k, d.kind)
		if d.reason != "" {
			r = append(r, d.reason)
		}
	}
	return strings.Join(slices.Compact(k), " then "), strings.Join(slices.Compact(r), ", ")
}

// finished reports whether the job has completed.
func finished(events []store.Record) bool {
	return slices.ContainsFunc(events, func(r store.Record) bool { return r.Type == store.Completed })
}
