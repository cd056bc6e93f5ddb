package decide

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file has what TestGolden and TestInvariants need for wrapped actions.

// answered returns an action that is held after one request for each status, where 0 is a lost
// response. It comes from events, because only those can set what WasOnlyRefused reports.
func answered(statuses ...int) history.Action {
	events := []store.Record{{Type: store.ActionRequested}}
	for _, status := range statuses {
		h := history.Hold{Reason: receipt.ReasonTransport, Code: status, Unclaimed: true} // It counts without a claim.
		if status == http.StatusUnprocessableEntity {
			h.Reason = receipt.ReasonUnclearRefusal
		}
		detail, _ := history.Encode(h) // ReadAction would notice an empty detail.
		events = append(events, store.Record{Type: store.HoldUnknown, Step: 3, Detail: detail})
	}

	a, err := history.ReadAction(events)
	if err != nil {
		panic(err)
	}
	sent(a, len(statuses))
	a.Wrapped = true
	return *a
}

// wrapped returns the value for a wrapped action, after the changes.
func wrapped(name string, action history.Action, changes ...func(*history.Action)) value {
	return value{name, func(_ *Facts, a *history.Action) {
		*a = action
		a.Wrapped = true
		for _, change := range changes {
			change(a)
		}
	}}
}

func awaitsCall(a *history.Action) {
	held(a, receipt.ReasonAwaitingCall)
	a.Hold.Unsent = true
}

func bySetting(a *history.Action) {
	awaitsCall(a)
	a.Allowed = true
	a.Forced = 1
}

func byOperator(a *history.Action) {
	bySetting(a)
	a.AllowedByOperator = true
}

func underKey(a *history.Action) { a.AllowedUnderKey = true }

func sending(a *history.Action) {
	a.Status = history.Requested
	a.Grant = 2
}

func ended(status history.Status) func(*history.Action) {
	return func(a *history.Action) { a.Status = status }
}

var (
	wrappedLogs = column{"log", []value{
		wrapped("unsent", history.Action{}),
		wrapped("429", history.Action{}, awaitsCall),
		wrapped("sending", history.Action{}, sending),
		wrapped("lost", answered(0)),
		wrapped("422", answered(422)),
		wrapped("422, retry", answered(422), byOperator),
		wrapped("422, 422, retry", answered(422, 422), byOperator),
		wrapped("422, retry under key", answered(422), byOperator, underKey),
		wrapped("422, resend", answered(422), bySetting),
		wrapped("422, retry, sending", answered(422), byOperator, sending),
		wrapped("lost, retry", answered(0), byOperator),
		wrapped("408, retry", answered(408), byOperator),
		wrapped("499, retry", answered(499), byOperator),
		wrapped("500, retry", answered(500), byOperator),
		wrapped("500, 422, retry", answered(500, 422), byOperator),
		wrapped("pending", history.Action{}, accepted),
	}}
	endedWrappedLogs = column{"log", []value{
		wrapped("canceled", history.Action{}, ended(history.Rejected)),
		wrapped("422, retry, rejected", answered(422), byOperator, ended(history.Rejected)),
		wrapped("422, retry, confirmed", answered(422), byOperator, ended(history.Confirmed)),
		wrapped("422, retry, abandoned", answered(422), byOperator, ended(history.Abandoned)),
		wrapped("422, retry, disputed", answered(422), byOperator, func(a *history.Action) {
			held(a, receipt.ReasonContradicted)
			a.Contradiction = &history.Hold{Reason: receipt.ReasonContradicted}
		}),
	}}
	callers = column{"caller", []value{
		{"call", func(f *Facts, _ *history.Action) { f.IsCall = true }},
		{"recovery", func(*Facts, *history.Action) {}},
	}}
	wrappedLookups = column{"lookup", []value{
		lookups.values[0], notAsked, lookup("found", nil), lookup("absent", receipt.ErrAbsent), lookup("error", errReset),
		lookup("no credentials", errors.Join(errReset, receipt.ReasonMissingCredentials)),
	}}
	wrappedContracts = column{"contract", []value{
		terms("none", history.Terms{}),
		terms("keys", history.Terms{KeyTTL: 2 * time.Hour}),
		terms("old keys", history.Terms{KeyTTL: time.Hour}),
		terms("settled", history.Terms{Settles: time.Minute}),
	}}
)

// nextWrapped describes the next step, and whether another body may take the recorded one's place.
func nextWrapped(f Facts) string {
	text := describe(Next(f), nil)
	if f.MayReplace() {
		return strings.Replace(text, "\t", ", replaceable\t", 1)
	}
	return text
}

// checkWrapped checks the invariants that concern wrapped actions.
func checkWrapped(f Facts, step Step, holds func(rule string, ok bool)) {
	a := f.Action
	if !a.Wrapped {
		holds("only a wrapped request is replaced", !f.MayReplace())
		holds("only a wrapped action awaits its call", step.Reason != receipt.ReasonAwaitingCall)
		return
	}

	holds("recovery never sends a wrapped request", f.IsCall || (step.Verb != Send && step.Resolve != history.Retry))

	isOpen := a.Status.Open() && a.Accepted == "" && a.Contradiction == nil
	isSending := a.Grant != 0 && !f.Unused
	isCleared := a.Allowed && a.AllowedByOperator && !a.AllowedUnderKey && a.WasOnlyRefused()
	holds("a request is replaceable exactly if none was processed, or an operator has retried it after nothing but 4xx, without a key",
		f.MayReplace() == (isOpen && !isSending && (a.Sent == 0 || isCleared)))
}
