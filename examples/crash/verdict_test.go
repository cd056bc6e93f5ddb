package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Each row alters a correct run in one way, which checkInvariants must detect.
func TestCheckInvariants(t *testing.T) {
	const payload = `{"outcome":"needs-followup"}`
	digest := intent.Digest([]byte(payload))
	good := fakeservice.Receipt{Key: followUpKey, Digest: digest, Reference: "followup-1"}
	text := history.EncodeReceipt(followUpKey, digest, &receipt.Receipt{Reference: good.Reference})
	asked, err := history.Request{
		Action: followUpKey, Target: "desk", Method: "POST", Path: "/followups", Payload: []byte(payload),
	}.Encode()
	require.NoError(t, err)

	type run struct {
		events []store.Record
		snap   fakeservice.Snapshot
		clock  clock
	}
	event := func(ms int64, typ string, text string) store.Record {
		return store.Record{
			CommitMS: ms,
			JobID:    job, Attempt: 1, Type: typ, ActionID: followUpKey, PayloadDigest: digest, EmittedAtMS: ms, Detail: text,
		}
	}
	fresh := func() *run {
		return &run{
			clock: clockOf("sqlite", ""),
			events: []store.Record{
				event(10, store.ActionRequested, asked),
				event(30, store.ActionConfirmed, text),
				event(30, store.Completed, ""),
			},
			snap: fakeservice.Snapshot{
				Effects:  []fakeservice.Effect{{Key: followUpKey, Payload: payload}},
				Receipts: []fakeservice.Receipt{good},
				Audit: []fakeservice.Request{{
					AtMS: 20, Caller: "worker-1", Method: "POST", Path: "/followups",
					Key: followUpKey, Digest: digest, Payload: payload, Status: 201,
				}},
			},
		}
	}

	// The request arrives in millisecond 20.
	held := func(from, until int64) func(*run) {
		return func(r *run) {
			r.events = slices.Insert(r.events, 1, event(from, store.HoldUnknown, ""), event(until, store.HoldResolved, ""))
		}
	}
	heldLater := func(r *run) { r.events = []store.Record{r.events[0], event(25, store.HoldUnknown, "")} }
	arrivesAt := func(ms int64) func(*run) {
		return func(r *run) { r.snap.Audit[0].AtMS = ms }
	}
	onPostgres := func(change func(*run)) func(*run) {
		return func(r *run) {
			change(r)
			r.clock = clockOf("postgres", "")
		}
	}
	skewed := func(ms int64, change func(*run)) func(*run) {
		return func(r *run) {
			change(r)
			r.clock = clockOf("postgres", "postgres://db.example/demo")
			for i := range r.events {
				r.events[i].CommitMS += ms
			}
		}
	}

	for name, row := range map[string]struct {
		change func(*run)
		want   string // empty: nothing is wrong
	}{
		"a good run":      {func(*run) {}, ""},
		"two effects":     {func(r *run) { r.snap.Effects = append(r.snap.Effects, r.snap.Effects[0]) }, "2 effects of"},
		"no receipt":      {func(r *run) { r.snap.Receipts = nil }, "1 effects and 0 receipts"},
		"no effect":       {func(r *run) { r.snap = fakeservice.Snapshot{Audit: r.snap.Audit} }, "confirmed and there are 0 effects"},
		"no intent":       {func(r *run) { r.events = r.events[1:] }, "its intent is not recorded"},
		"other bytes":     {func(r *run) { r.snap.Audit[0].Payload = "{}" }, "different body"},
		"too early":       {arrivesAt(9), "before its intent"},
		"during hold":     {func(r *run) { r.events[1] = event(15, store.HoldUnknown, text) }, "while it was held"},
		"after hold":      {func(r *run) { r.events[1].Type = store.HoldUnknown }, ""},
		"forged receipt":  {func(r *run) { r.snap.Receipts[0].Reference = "followup-2" }, "never issued"},
		"invalid receipt": {func(r *run) { r.events[1].Detail = "{" }, "contains no receipt"},

		"recorded in the same millisecond": {arrivesAt(10), ""},
		"held in the same millisecond":     {held(20, 25), ""},
		"resolved in the same millisecond": {held(19, 20), ""},
		"resolved a millisecond later":     {held(19, 21), "while it was held"},

		"intent rounded up":          {onPostgres(arrivesAt(9)), ""},
		"resolution rounded up":      {onPostgres(held(19, 21)), ""},
		"hold perhaps not rounded":   {onPostgres(held(20, 25)), ""},
		"too early despite rounding": {onPostgres(arrivesAt(8)), "before its intent"},
		"held despite rounding":      {onPostgres(held(19, 22)), "while it was held"},

		"server ahead":             {skewed(2000, held(15, 20)), ""},
		"server behind":            {skewed(-2000, heldLater), ""},
		"too early, server behind": {skewed(-2000, arrivesAt(9)), "before its intent"},
		"held, server ahead":       {skewed(2000, held(19, 21)), "while it was held"},
	} {
		t.Run(name, func(t *testing.T) {
			r := fresh()
			row.change(r)
			found := strings.Join(checkInvariants(r.events, r.snap, r.clock), "\n")
			if row.want == "" {
				require.Empty(t, found)
			} else {
				require.Contains(t, found, row.want)
			}
		})
	}
}
