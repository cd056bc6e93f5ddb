package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// Each kind of failure with each kind of contract. The second and third call use the log.
func TestDo(t *testing.T) {
	replays := receipt.Contract{KeyTTL: time.Hour, Replays: true}
	unreachable := func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
		return nil, errors.Join(receipt.ErrUnprocessed, receipt.ReasonUnreachable)
	}
	for name, row := range map[string]struct {
		contract       receipt.Contract
		lookup         bool
		inDoubt        intentlog.InDoubt
		faults         []fault
		want           string
		sends, effects int
	}{
		"confirmed":                          {want: "confirmed", sends: 1, effects: 1},
		"refused":                            {faults: []fault{refuse}, want: "rejected", sends: 1},
		"throttled":                          {faults: []fault{throttle, throttle}, want: "confirmed", sends: 3, effects: 1},
		"unreachable":                        {faults: slices.Repeat([]fault{unreachable}, 5), want: "confirmed", sends: 6, effects: 1},
		"response_lost/nothing_promised":     {faults: []fault{loseResponse}, want: "in doubt: transport", sends: 1, effects: 1},
		"response_lost/keys":                 {contract: keysForDay, faults: []fault{loseResponse}, want: "confirmed", sends: 2, effects: 1},
		"response_lost/lookup":               {lookup: true, faults: []fault{loseResponse}, want: "confirmed", sends: 1, effects: 1},
		"response_lost/at_least_once":        {inDoubt: intentlog.AtLeastOnce, faults: []fault{loseResponse}, want: "in doubt: transport", sends: 1, effects: 1},
		"response_lost/at_most_once":         {inDoubt: intentlog.AtMostOnce, faults: []fault{loseResponse}, want: "abandoned", sends: 1, effects: 1},
		"request_lost/lookup":                {lookup: true, faults: []fault{loseRequest}, want: "in doubt: unsafe_retry", sends: 1},
		"request_lost/lookup_and_keys":       {lookup: true, contract: keysForDay, faults: []fault{loseRequest}, want: "confirmed", sends: 2, effects: 1},
		"request_lost/repeatable":            {contract: receipt.Contract{Repeatable: true}, faults: []fault{loseRequest}, want: "confirmed", sends: 2, effects: 1},
		"response_lost_then_refused/keys":    {contract: keysForDay, faults: []fault{loseResponse, refuse}, want: "in doubt: retry_rejected", sends: 2, effects: 1},
		"request_lost_then_refused/replays":  {contract: replays, faults: []fault{loseRequest, refuse}, want: "rejected", sends: 2},
		"request_lost_then_refused/a_lookup": {contract: keysForDay, lookup: true, faults: []fault{loseRequest, refuse}, want: "in doubt: retry_rejected", sends: 2},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := (&fakeService{dedupes: row.contract.KeyTTL > 0 || row.contract.Repeatable}).next(row.faults...)
			target := svc.target(row.contract)
			target.InDoubt = row.inDoubt
			if row.lookup {
				target.Contract.Lookup = svc.lookup
			}
			w := open(t, memstore.New(nil), "w", target)
			for range 3 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, row.want, outcomeOf(err))
			}
			require.Equal(t, row.sends, svc.sent())
			require.Equal(t, row.effects, svc.effectCount("order/charge"))
		})
	}
}

func TestDoAppendsTwice(t *testing.T) {
	var calls []string
	log := memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
		if op != "Heartbeat" {
			calls = append(calls, op+" "+job)
		}
		return nil, nil
	}})
	synctest.Test(t, func(t *testing.T) {
		w := open(t, log, "w", (&fakeService{}).target(keysForDay))
		for _, job := range []string{"first", "second"} {
			_, err := w.Do(t.Context(), job, "charge", pay(1))
			require.NoError(t, err)
		}
	})
	require.Equal(t, []string{"Load intentlog:pauses", "Append first", "Append first", "Append second", "Append second"}, calls)
}

// The log shows each request that may arrive before it is sent.
func TestDoClaimsBeforeRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		svc.next(loseRequest, func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			require.Equal(t, 2, countEvents(t, st, store.Started))
			return nil, nil
		})
		_, err := open(t, st.Reopen(), "w", svc.target(keysForDay)).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// The worker's cache must not answer for a job that another process has deleted.
func TestDoAfterDeletionElsewhere(t *testing.T) {
	st := memstore.New(nil)
	w := open(t, st.Reopen(), "w", (&fakeService{}).target(keysForDay))
	for range 2 {
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Len(t, eventsOf(t, w, "order"), 3)
		deleteJobs(t, st, "order")
	}
}

func TestDoBacksOffWhileInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookups := 0
		target := (&fakeService{}).next(loseResponse).target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			lookups++
			return nil, receipt.ErrInFlight
		}})
		_, err := open(t, memstore.New(nil), "w", target).Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: in_flight", outcomeOf(err))
		require.InDelta(t, 17, lookups, 12)
	})
}

// One name stands for one request (guarantee 3).
func TestDoMismatch(t *testing.T) {
	runBubble(t, "concurrent_workers", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var wrong, right atomic.Int32
		var wg sync.WaitGroup
		for i := range 8 {
			w := open(t, st.Reopen(), "w"+jobID(i), svc.target(receipt.Contract{}))
			wg.Go(func() {
				r, err := w.Do(t.Context(), "order", "charge", pay(i))
				if err == nil && r != nil {
					right.Add(1)
				} else {
					require.ErrorIs(t, err, intentlog.ErrMismatch)
					wrong.Add(1)
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, 1, right.Load())
		require.EqualValues(t, 7, wrong.Load())
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "same_run", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}))
		svc.throttleAll()
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = j.Do(ctx, "charge", pay(2))
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			return err
		})
		require.Error(t, err)
		require.Zero(t, svc.effectCount("order/charge"))
	})
}

// Another tenant, whose target is "bank", has already used the ID.
func TestMismatchOfTenants(t *testing.T) {
	svc := answering(reply(200, "{}"))
	target := svc.target(receipt.Contract{})
	st := memstore.New(nil)
	_, err := open(t, st.Reopen(), "first", target).Do(t.Context(), "order", "charge", pay(1))
	require.NoError(t, err)

	w := open(t, st.Reopen(), "second", target, func(o *worker.Options) { o.Targets = intentlog.Targets{"bank/b": target} })
	in := pay(2)
	in.Target = "bank/b"
	call := func(bodies ...string) error {
		return w.Call(t.Context(), "order", "charge", intent.Match(in.Target, "POST /payments"), func(ctx context.Context) error {
			for _, body := range bodies {
				if err := send(ctx, w, "POST /payments", body); err != nil {
					return err
				}
			}
			return nil
		})
	}

	errs := map[string]error{}
	_, errs["Do"] = w.Do(t.Context(), "order", "charge", in)
	errs["Enqueue"] = w.Enqueue(t.Context(), "order", "charge", in)
	errs["Call"] = call("{}")
	errs["Call with an invalid request"] = call(strings.Repeat("x", intent.MaxPayload+1))
	errs["Call without a request"] = call()
	errs["Job"] = w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		_, err := j.Do(ctx, "charge", in)
		return err
	})
	for method, err := range errs {
		require.ErrorIs(t, err, intentlog.ErrMismatch, method)
		require.Regexp(t, `"bank".*"bank/b".*tenant in the job ID.*is sent again`, err.Error(), method)
	}
	require.Len(t, svc.received(), 1)
}

func TestDoAlreadyConfirmed(t *testing.T) {
	runBubble(t, "invalid_intent", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		bad := pay(1)
		bad.Payload = make([]byte, 2<<20)
		_, err = w.Do(t.Context(), "order", "charge", bad)
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		_, err = w.Do(t.Context(), "order", "other", bad)
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
	})
	runBubble(t, "target_removed", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		next := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), func(o *worker.Options) { o.Targets = nil })
		r, err := next.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "tx-order/charge", r.Reference)
		_, err = next.Do(t.Context(), "order", "refund", pay(1))
		require.ErrorIs(t, err, intentlog.ErrUnknownTarget)
	})
}

// cancelAfterAppend calls Do and cancels it as soon as the intent is recorded.
func cancelAfterAppend(t *testing.T, log *hookStore, w *worker.Worker, job, name string) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	log.onAppend(func(events []store.Event, do func() error) error {
		err := do()
		if hasEvent(events, store.ActionRequested) {
			leave()
		}
		return err
	})
	_, err := w.Do(ctx, job, name, pay(1))
	require.ErrorIs(t, err, context.Canceled)
	log.onAppend(nil)
}

func TestDoCanceledBeforeSend(t *testing.T) {
	t.Parallel()
	runBubble(t, "next_call_sends", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		cancelAfterAppend(t, log, w, "order", "charge")
		require.Zero(t, svc.sent())
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "after_KeyTTL", func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(keysForDay))
		cancelAfterAppend(t, log, w, "order", "charge")
		time.Sleep(25 * time.Hour)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}

func TestDoClaimedByOtherWorker(t *testing.T) {
	t.Parallel()
	runBubble(t, "owner_finishes", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		here := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
		there := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		run, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = here.Run(run) }()
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			do()
			return &receipt.Receipt{Reference: "slow"}, nil
		})
		go func() { _, _ = here.Do(t.Context(), "order", "charge", pay(1)) }()
		time.Sleep(time.Second)
		r, err := there.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "slow", r.Reference)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "stale_heartbeats", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		target := svc.target(receipt.Contract{})
		target.InDoubt = intentlog.AtLeastOnce
		here := open(t, st.Reopen(), "here", target)
		there := open(t, st.Reopen(), "there", target) // without Run
		run, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = here.Run(run) }()
		time.Sleep(time.Hour)
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			do()
			return &receipt.Receipt{Reference: "slow"}, nil
		})
		go func() { _, _ = here.Do(t.Context(), "order", "charge", pay(1)) }()
		time.Sleep(time.Second)
		_, err := there.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "owner_gives_up", func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		here := open(t, st.Reopen(), "here", svc.target(keysForDay))
		leaveOpen(t, here, svc, "order")
		there := open(t, st.Reopen(), "there", svc.target(keysForDay))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		_, err := there.Do(ctx, "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoUnsentAfterTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(func(ctx context.Context, _ receipt.Request, _ func()) (*receipt.Receipt, error) {
			_, err := other.RunOnce(ctx) // it cannot know that nothing was sent
			require.NoError(t, err)
			holds, err := other.Holds(ctx)
			require.NoError(t, err)
			require.NoError(t, other.Resolve(ctx, holds[0].ID, byAda(intentlog.Reject)))
			return nil, receipt.ErrUnprocessed
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Equal(t, 1, svc.sent())
	})
}

// An intent is either refused before it is recorded, or matches its record after a
// restart.
func TestDoUnusualIntents(t *testing.T) {
	with := func(change func(*intent.Intent)) intent.Intent {
		in := pay(1)
		change(&in)
		return in
	}
	header := func(h http.Header) intent.Intent { return with(func(in *intent.Intent) { in.Header = h }) }
	body := func(b string) intent.Intent { return with(func(in *intent.Intent) { in.Payload = []byte(b) }) }
	for _, in := range []intent.Intent{
		body(""), body("\x00"), body("intentlog/1 POST a /b\n\nx"), body("\xff\xfe"), body(strings.Repeat("\x00", intent.MaxPayload)),
		body(strings.Repeat("\xff", intent.MaxPayload)), body(strings.Repeat("x", intent.MaxPayload+1)), body("a\r\nb\n\n"),
		with(func(in *intent.Intent) { in.Payload = nil }),
		header(nil), header(http.Header{}), header(http.Header{"x-lower": {"1"}}), header(http.Header{"X-None": nil}), header(http.Header{"X-None": {}}),
		header(http.Header{"X-Empty": {""}}), header(http.Header{"X-Two": {"1", "2"}}), header(http.Header{"X-Spaces": {" 1 "}}),
		header(http.Header{"x-twice": {"1"}, "X-Twice": {"2"}}), header(http.Header{"X-Line": {"1\n2"}}), header(http.Header{"X-Ünicode": {"ü"}}),
		header(http.Header{"X-Value": {"ü€"}}), header(http.Header{"X-Bytes": {"\xff"}}), header(http.Header{"X Space": {"1"}}), header(http.Header{"": {"1"}}),
		header(http.Header{"X-Long": {strings.Repeat("x", 70<<10)}}), header(http.Header{"~Tilde": {"1"}}), header(http.Header{"Intentlog-Key": {"x"}}),
		with(func(in *intent.Intent) { in.Path = "" }), with(func(in *intent.Intent) { in.Path = "/a b" }), with(func(in *intent.Intent) { in.Path = "/a?b=c&d=%20" }),
		with(func(in *intent.Intent) { in.Path = "-" }), with(func(in *intent.Intent) { in.Method = "-" }), with(func(in *intent.Intent) { in.Method = "patch" }),
		with(func(in *intent.Intent) {
			in.Method = ""
			in.Path = ""
		}), with(func(in *intent.Intent) { in.Method = "" }),
		with(func(in *intent.Intent) { in.Target = "" }), with(func(in *intent.Intent) { in.Target = "-" }),
		{},
		intent.POST("bank", "/x", "text"), intent.POST("bank", "/x", strings.NewReader("x")), intent.POST("bank", "/x", func() {}),
	} {
		what := fmt.Sprint(in.Target, " ", in.Method, " ", in.Path, " ", in.Header, " ", string(in.Payload[:min(len(in.Payload), 20)]))
		t.Run(fmt.Sprintf("%.80q", what), func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			any := func(o *worker.Options) {
				o.Targets = nil
				o.FindTarget = nil
				o.Targets = intentlog.Targets{"bank": svc.target(receipt.Contract{}), "": svc.target(receipt.Contract{})}
			}
			w := open(t, st.Reopen(), "w", intentlog.Target{}, any)
			_, err := w.Do(t.Context(), "order", "charge", in)
			if err != nil {
				require.ErrorIs(t, err, intentlog.ErrNoEffect)
				require.True(t, intentlog.IsPermanent(err))
				require.Zero(t, countEvents(t, st, ""), "nothing is recorded")
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
				require.NoError(t, err, "the name is still free")
				return
			}
			for _, w := range []*worker.Worker{w, open(t, st.Reopen(), "w", intentlog.Target{}, any)} {
				_, err := w.Do(t.Context(), "order", "charge", in)
				require.NoError(t, err)
			}
			require.Equal(t, 1, svc.sent())
		})
	}
}

func TestDoUnusualNames(t *testing.T) {
	t.Parallel()
	svc := &fakeService{}
	st := memstore.New(nil)
	w := open(t, st, "w", svc.target(receipt.Contract{}))
	for _, c := range [][2]string{
		{"", "charge"},
		{"order", ""},
		{"order", "a/b"},
		{"order\n", "a"},
		{"order", "a b"},
		{"ördér", "a"},
		{"order", "\x00"},
		{strings.Repeat("j", 201), "a"},
		{"order", strings.Repeat("n", 101)},
	} {
		_, err := w.Do(t.Context(), c[0], c[1], pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect, "%q", c)
	}
	require.Zero(t, countEvents(t, st, ""))
	// Job IDs may look like parts of an event ID.
	for _, job := range []string{"/", "a/", "/a", "a//b", "a/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/1", "..", "-"} {
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), job, "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held, "%q", job)
		require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)), "%q", job)
		_, err = w.Receipt(t.Context(), job, "charge")
		require.NoError(t, err)
	}
	for _, hold := range []string{"", "/", "//", "x", "a/b/c", strings.Repeat("x/", 1000)} {
		require.ErrorIs(t, w.Resolve(t.Context(), hold, byAda(intentlog.Confirm)), intentlog.ErrNotHeld, "%q", hold)
	}
}

func TestDoLongestNames(t *testing.T) {
	job := strings.Repeat("j", 200)
	name := strings.Repeat("n", 100)
	lite, err := sqlitestore.Open(t.Context(), t.TempDir()+"/intents.db", nil)
	require.NoError(t, err)
	defer lite.Close()
	for _, st := range []store.WorkerStore{memstore.New(nil), lite} {
		svc := &fakeService{dedupes: true}
		w := open(t, st, strings.Repeat("w", 200), svc.target(keysForDay))
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), job, name, pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount(job+"/"+name))
		require.NoError(t, w.Close())
	}
}

// A service replays the first response only while it has the key.
func TestDoRefusedAfterKeyExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		target := svc.target(receipt.Contract{KeyTTL: time.Hour, Replays: true})
		target.InDoubt = intentlog.AtLeastOnce
		w := open(t, memstore.New(nil), "w", target)
		leaveOpen(t, w, svc, "order")
		time.Sleep(2 * time.Hour)
		svc.next(refuse)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrAbandoned)
		require.Equal(t, 2, svc.sent())
	})
}

// The log and the worker share a clock, as with SQLite. Each bubble starts at the same time.
func TestDoSharedClockSetBack(t *testing.T) {
	svc := &fakeService{}
	st := memstore.New(nil)
	expired := func(t *testing.T) {
		_, err := open(t, st.Reopen(), "w", svc.target(keysForHour)).Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonKeyExpired, heldFor(err))
	}
	synctest.Test(t, func(t *testing.T) {
		leaveOpen(t, open(t, st.Reopen(), "first", svc.target(keysForHour)), svc, "order")
		time.Sleep(2 * time.Hour)
		expired(t)
	})
	runBubble(t, "recovery", func(t *testing.T) {
		time.Sleep(time.Minute)
		all, err := recovery.Recover(t.Context(), st, nil, nil)
		require.NoError(t, err)
		require.Equal(t, "[order/charge: HoldUnknown (key_expired)]", fmt.Sprint(all))
	})
	runBubble(t, "worker", func(t *testing.T) {
		time.Sleep(time.Minute)
		expired(t)
	})
}

// A worker without the target must not make the others forget that the card was declined.
func TestDoRefusalOutlastsUnknownTarget(t *testing.T) {
	for _, refusal := range []error{receipt.ReasonUnclearRefusal, receipt.ErrConflict} {
		synctest.Test(t, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { return nil, refusal })
			w := open(t, st.Reopen(), "new", svc.target(keysForDay))
			old := open(t, st.Reopen(), "old", intentlog.Target{}, func(o *worker.Options) { o.Targets = nil })
			for _, w := range []*worker.Worker{w, old, w} {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.True(t, isHeld(err), err)
			}
			require.Equal(t, 1, svc.sent())
		})
	}
}

// The log fails briefly, just before a throttled request is retried.
func TestDoOutageBeforeSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		away := new(atomic.Bool)
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			away.Store(true)
			time.AfterFunc(5*time.Second, func() { away.Store(false) })
			return nil, receipt.ErrUnprocessed
		})
		_, err := open(t, failingLog(away), "w", slowTarget(svc)).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoEnqueuedAfterJobFinished(t *testing.T) {
	w := open(t, memstore.New(nil), "w", slowTarget(&fakeService{}))
	require.NoError(t, w.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil }))
	require.NoError(t, w.Enqueue(t.Context(), "order", "refund", pay(1)))
	_, err := w.Do(t.Context(), "order", "refund", pay(1))
	require.NoError(t, err)
}

// A key starts to age with the first request that may have arrived.
func TestRunUnreachableBeyondKeyTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		sent := new(atomic.Int32)
		down := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}}
		w := open(t, memstore.New(nil), "w", intentlog.Target{
			Base: "https://bank.example", Contract: keysForHour,
			Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				switch {
				case time.Since(begun) < 2*time.Hour:
					return down.RoundTrip(r)
				case sent.Add(1) == 1:
					return status(500), nil
				}
				return status(201), nil
			}),
		})
		startRun(t, w)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(3 * time.Hour)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}

// An enqueued request that fails the contract's check doesn't delay the target's other jobs.
func TestRunInvalidRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(r receipt.Request) error {
			if r.Job == "invalid" {
				return intent.ErrInvalid
			}
			return nil
		}}}))
		startRun(t, w)
		require.ErrorIs(t, w.Enqueue(t.Context(), "invalid", "charge", pay(1)), intent.ErrInvalid)
		for _, job := range []string{"invalid", "order"} {
			enqueue(t, st, job, map[string]intent.Intent{"charge": pay(1)}, "charge") // as SQL does, without the contract
			time.Sleep(5 * time.Second)
		}
		require.Equal(t, 1, svc.effectCount("order/charge"))
		require.Len(t, mustHolds(t, w), 1)
	})
}

// Failures of Auth don't count as failures of the service, which would open its breaker.
func TestDoAuthKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Auth: func(*http.Request) error { panic("no token") }})
		begun := time.Now()
		for i := range 20 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.Equal(t, receipt.ReasonAuth, heldFor(err))
		}
		require.Zero(t, time.Since(begun))
	})
}

// FindTarget is slow after a read of the log. Meanwhile the action is canceled.
func TestRecoverCanceledDuringFindTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		enqueue(t, st, "order", map[string]intent.Intent{"charge": pay(1)}, "charge")
		w, err := worker.Open(t.Context(), st.Reopen(), &worker.Options{FindTarget: func(ctx context.Context, _ string) (intentlog.Target, error) {
			require.NoError(t, recovery.Cancel(ctx, st, "order", "charge", intentlog.Cancellation{By: "ada", Why: "a mistake"}))
			return slowTarget(svc), nil
		}})
		require.NoError(t, err)
		defer w.Close()
		all, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.Zero(t, svc.sent())
		require.ErrorIs(t, all[0].Err, intentlog.ErrNoEffect)
	})
}

// A refusal says nothing about a request that an operator has allowed since.
func TestDoRetriedDuringRefusal(t *testing.T) {
	// retry sends the request once more. It takes effect, and its response is lost.
	retry := func(t *testing.T, svc *fakeService, w *worker.Worker) {
		_, err := w.RunOnce(t.Context(), "order")
		require.NoError(t, err)
		svc.next(loseResponse)
		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Resend)))
		_, err = w.RunOnce(t.Context(), "order")
		require.NoError(t, err)
	}
	check := func(t *testing.T, svc *fakeService, w *worker.Worker) {
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, 1, svc.effectCount("order/charge"))
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	}
	for name, inFlight := range map[string]time.Duration{"held": 0, "owner_returns": time.Second} {
		runBubble(t, "by_lookup/"+name, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
				time.Sleep(inFlight)
				return nil, errReset
			})
			owner := open(t, st.Reopen(), "owner", svc.target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return nil, errReset
			}}))
			go owner.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(time.Second / 2)
			log := &takesOver{WorkerStore: st.Reopen()}
			check(t, svc, open(t, log, "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if svc.effectCount(r.Key) > 0 {
					return svc.lookup(ctx, r)
				}
				log.sees.Store(true)
				time.Sleep(3 * time.Second) // for a heartbeat
				retry(t, svc, owner)
				return nil, receipt.ErrRejected
			}}), func(o *worker.Options) { o.TakeoverAfter = 8 * time.Second }))
		})
	}
	runBubble(t, "by_response", func(t *testing.T) {
		svc := (&fakeService{}).next(refuse)
		log := newHookStore(memstore.New(nil))
		target := svc.target(receipt.Contract{KeyTTL: time.Hour, Replays: true})
		log.onAppend(func(events []store.Event, do func() error) error {
			if hasEvent(events, store.ActionRejected) {
				log.onAppend(nil)
				time.Sleep(time.Hour) // the key expires
				retry(t, svc, open(t, &takesOver{WorkerStore: log.Reopen()}, "other", target))
			}
			return do()
		})
		check(t, svc, open(t, log, "w", target))
	})
}

// The first response is lost, and the service refuses the retry.
func TestDoRetryRefused(t *testing.T) {
	for _, code := range []int{400, 402} {
		for _, replays := range []bool{false, true} {
			runBubble(t, fmt.Sprint(code, "/Replays=", replays), func(t *testing.T) {
				sent := 0
				w := open(t, memstore.New(nil), "w", intentlog.Target{
					Base:     "https://bank.example",
					Contract: receipt.Contract{KeyTTL: time.Hour, Replays: replays, HTTP: receipt.HTTP{FinalStatuses: []int{code}, FromService: isJSON}},
					Transport: roundTrip(func(*http.Request) (*http.Response, error) {
						sent++
						if sent == 1 {
							return nil, errReset
						}
						return status(code, "Content-Type", "application/json"), nil
					}),
				})
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, 2, sent)
				require.Equal(t, replays, errors.Is(err, intentlog.ErrNoEffect), err)
				require.Equal(t, !replays, isHeld(err), err)
			})
		}
	}
}

// An enqueued action is held before any request. The same run of the job still sends it.
func TestJobEnqueuedActionHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		found := false
		target := slowTarget(svc)
		target.InDoubt = intentlog.AtMostOnce
		w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
				if !found {
					return intentlog.Target{}, errReset
				}
				return target, nil
			}
		})
		svc.next(respondLate("tx", func() { _ = w.Enqueue(t.Context(), "order", "mail", intent.POST("mailer", "/", nil)) }))
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ship", pay(1))
			require.Equal(t, receipt.ReasonUnknownTarget, heldFor(err))
			found = true
			_, err = j.Do(ctx, "ship", pay(1))
			return err
		}))
		require.Equal(t, 1, svc.effectCount("order/mail"))
	})
}

// A new contract can only weaken the recorded one (guarantee 8).
func TestDoContractChanged(t *testing.T) {
	// lost records an action under the given contract and loses its response.
	lost := func(t *testing.T, svc *fakeService, st *memstore.Store, c receipt.Contract) {
		svc.next(loseResponse)
		w := open(t, st.Reopen(), "w", svc.target(c))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		require.NoError(t, w.Close())
	}
	for _, c := range []struct {
		name        string
		before, now receipt.Contract
		wait        time.Duration
		effects     int
		sends       int
		held        receipt.Reason
	}{
		{name: "key_function_changed", before: keysForDay, now: receipt.Contract{
			KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{Key: receipt.UUIDKey([]byte("0123456789abcdef"))},
		}, sends: 2},
		{name: "KeyTTL_shortened", before: keysForDay, now: receipt.Contract{KeyTTL: time.Hour}, wait: 2 * time.Hour, sends: 1, held: receipt.ReasonKeyExpired},
		{name: "KeyTTL_extended", before: receipt.Contract{KeyTTL: time.Hour}, now: keysForDay, wait: 2 * time.Hour, sends: 1, held: receipt.ReasonKeyExpired},
		{name: "KeyTTL_removed", before: keysForDay, sends: 1, held: receipt.ReasonNoLookup},
		{name: "KeyTTL_added", now: keysForDay, sends: 1, held: receipt.ReasonTransport},
		{name: "key_header_changed", before: keysForDay, now: receipt.Contract{
			KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{KeyHeader: "X-Key"},
		}, sends: 1, held: receipt.ReasonNoLookup},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc := &fakeService{dedupes: true}
			st := memstore.New(nil)
			lost(t, svc, st, c.before)
			time.Sleep(c.wait)
			w := open(t, st.Reopen(), "w", svc.target(c.now))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			if c.held == "" {
				require.NoError(t, err)
			} else {
				held := (*intentlog.HeldError)(nil)
				require.ErrorAs(t, err, &held)
				require.Equal(t, c.held, held.Reason)
				require.False(t, held.AutoResolves)
			}
			require.Equal(t, c.sends, svc.sent())
			require.Equal(t, map[string]int{"order/charge": 1}, svc.effectCounts())
		})
	}
}

// A retry sends the recorded request (guarantee 2).
func TestDoSendModifiesRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		w := open(t, memstore.New(nil), "w", svc.target(keysForDay))
		in := pay(1)
		in.Payload = []byte(`{"amount":1}`)
		svc.next(func(_ context.Context, r receipt.Request, _ func()) (*receipt.Receipt, error) {
			copy(r.Intent.Payload, `{"amount":9}`)
			r.Intent.Header.Set("Content-Type", "text/plain")
			return nil, errReset
		}, func(_ context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
			require.Equal(t, "application/json", r.Intent.Header.Get("Content-Type"))
			do()
			return nil, nil
		})
		_, err := w.Do(t.Context(), "order", "charge", in)
		require.NoError(t, err)
		require.JSONEq(t, `{"amount":1}`, svc.bodies["order/charge"])
		require.JSONEq(t, `{"amount":1}`, string(in.Payload))
	})
}

// A card that was declined is not charged days later, while an operator decides.
func TestDoUnclearRefusal(t *testing.T) {
	t.Parallel()
	for name, contract := range map[string]receipt.Contract{"keys": {KeyTTL: 240 * time.Hour}, "nothing_promised": {}} {
		runBubble(t, name, func(t *testing.T) {
			var funded atomic.Bool
			var sends atomic.Int32
			target := intentlog.Target{Contract: contract, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				sends.Add(1)
				if !funded.Load() {
					return nil, receipt.ReasonUnclearRefusal
				}
				return &receipt.Receipt{Reference: "tx-1"}, nil
			}}
			w := open(t, memstore.New(nil), "w", target)
			startRun(t, w)
			var held *intentlog.HeldError
			for range 3 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, &held)
				require.False(t, held.AutoResolves)
				time.Sleep(time.Hour)
			}
			funded.Store(true)
			time.Sleep(time.Hour)
			require.EqualValues(t, 1, sends.Load())
			require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Resend)))
			time.Sleep(time.Minute)
			_, err := w.Receipt(t.Context(), "order", "charge")
			require.NoError(t, err)
			require.EqualValues(t, 2, sends.Load())
		})
	}
}

// The request is in flight for hours, and then the lookup reports a refusal.
func TestDoLookupFindsRefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		target := intentlog.Target{
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrInFlight },
			Contract: receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if time.Since(begun) < 3*time.Hour {
					return nil, receipt.ErrInFlight
				}
				return nil, fmt.Errorf("%w: insufficient funds", receipt.ErrRejected)
			}},
		}
		w := open(t, memstore.New(nil), "w", target)
		startRun(t, w)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		time.Sleep(6 * time.Hour)
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.ErrorContains(t, err, "insufficient funds")
	})
}

// The clocks of the log and of the worker may differ by a year.
func TestDoClockSkew(t *testing.T) {
	for name, skew := range map[string]time.Duration{"year_ahead": 365 * 24 * time.Hour, "year_behind": -365 * 24 * time.Hour} {
		runBubble(t, name, func(t *testing.T) {
			svc := &fakeService{dedupes: true}
			st := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(skew) }})
			w := open(t, st.Reopen(), "w", svc.target(keysForDay))
			leaveOpen(t, w, svc, "order", "later")
			require.NoError(t, w.Close())
			time.Sleep(time.Hour)
			w = open(t, st.Reopen(), "w", svc.target(keysForDay))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			require.Equal(t, 1, svc.effectCount("order/charge"))
			require.NoError(t, w.Close())
			time.Sleep(24 * time.Hour)
			_, err = open(t, st.Reopen(), "w", svc.target(keysForDay)).Do(t.Context(), "later", "charge", pay(1))
			require.Equal(t, receipt.ReasonKeyExpired, heldFor(err))
		})
	}
}

func TestDoClockSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := 365 * 24 * time.Hour
		svc := &fakeService{dedupes: true}
		st := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(ahead) }})
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		require.NoError(t, w.Close())
		ahead = 0
		time.Sleep(25 * time.Hour)
		w = open(t, st.Reopen(), "w", svc.target(keysForDay))
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		require.Equal(t, 1, svc.sent())
	})
}

// throttlingService is a service that throttles its first requests.
type throttlingService struct {
	throttled int
	respond   func() *http.Response
	at        []time.Time // arrival times
	effects   int
}

func (l *throttlingService) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	l.at = append(l.at, time.Now())
	if len(l.at) <= l.throttled {
		resp := l.respond()
		resp.ProtoMajor = 2
		resp.Request = r
		return resp, nil
	}
	l.effects++
	return &http.Response{StatusCode: 201, ProtoMajor: 2, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}

// A throttled request had no effect, so it is retried even without idempotency keys.
func TestDoThrottled(t *testing.T) {
	const after = "Retry-After"
	for name, row := range map[string]struct {
		contract receipt.Contract
		respond  func() *http.Response
		wait     time.Duration
	}{
		"429":      {respond: respondWith(429, after, "3", ""), wait: 3 * time.Second},
		"429_date": {respond: respondWith(429, after, "date", ""), wait: 2 * time.Second},
		"503_listed": {
			contract: receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{503}}}, respond: respondWith(503, after, "3", ""), wait: 3 * time.Second,
		},
		"403_parsed": {
			contract: receipt.Contract{HTTP: receipt.HTTP{ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
				if resp.StatusCode == 403 {
					return nil, receipt.ErrUnprocessed
				}
				return nil, nil
			}}},
			respond: respondWith(403, after, "3", `{"message":"secondary rate limit"}`), wait: 3 * time.Second,
		},
	} {
		target := func(l *throttlingService) intentlog.Target {
			return intentlog.Target{Base: "http://pay.test", Contract: row.contract, Transport: l}
		}
		runBubble(t, name+"/Do_waits", func(t *testing.T) {
			l := &throttlingService{throttled: 1, respond: row.respond}
			w := open(t, memstore.New(nil), "w", target(l))
			_, err := w.Do(t.Context(), "order-1", "charge", intent.POST("bank", "/charges", 1))
			require.NoError(t, err)
			require.Len(t, l.at, 2)
			require.GreaterOrEqual(t, l.at[1].Sub(l.at[0]), row.wait)
		})
		runBubble(t, name+"/SDK_retries", func(t *testing.T) {
			l := &throttlingService{throttled: 2, respond: row.respond}
			w := open(t, memstore.New(nil), "w", target(l))
			err := w.Call(t.Context(), "order-1", "charge", anyPOST, func(ctx context.Context) error {
				for {
					status, _, _, err := post(ctx, w.Client(), "http://pay.test/charges", "a=1")
					if err != nil || status == 201 {
						return err
					}
					time.Sleep(time.Second) // the SDK's own backoff
				}
			})
			require.NoError(t, err)
			require.Len(t, l.at, 3)
			require.Equal(t, time.Second, l.at[1].Sub(l.at[0]))
			require.Equal(t, 1, l.effects)
		})
		runBubble(t, name+"/open_and_due", func(t *testing.T) {
			l := &throttlingService{throttled: 1, respond: row.respond}
			st := memstore.New(nil)
			w := open(t, st, "w", target(l))
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := w.Do(ctx, "order-1", "charge", intent.POST("bank", "/charges", 1))
			require.Error(t, err)
			synctest.Wait()
			holds, err := w.Holds(t.Context())
			require.NoError(t, err)
			require.Len(t, holds, 1)
			require.True(t, holds[0].AutoResolves, "no decision is needed")
			entries, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Until(entries[0].Due), row.wait-time.Second)
			run, stop := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- w.Run(run) }()
			time.Sleep(10 * time.Second)
			stop()
			<-done
			require.Equal(t, 1, l.effects)
		})
	}
}

func TestDoThrottledDeadline(t *testing.T) {
	for name, row := range map[string]struct {
		deadline time.Duration
		effects  int
	}{"long_deadline": {5 * time.Minute, 1}, "short_deadline": {time.Minute, 0}, "no_deadline": {0, 0}} {
		runBubble(t, name, func(t *testing.T) {
			l := &throttlingService{throttled: 1, respond: respondWith(429, "Retry-After", "60", "")}
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "http://pay.test", Transport: l})
			ctx := t.Context()
			if row.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, row.deadline)
				defer cancel()
			}
			_, err := w.Do(ctx, "order-1", "charge", intent.POST("bank", "/charges", 1))
			require.Equal(t, row.effects == 0, isHeld(err), "%v", err)
			require.Equal(t, row.effects, l.effects)
		})
	}
}

func TestDoRetryAfter(t *testing.T) {
	runBubble(t, "short_wait", func(t *testing.T) {
		var sent []time.Time
		w := open(t, memstore.New(nil), "w", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				sent = append(sent, time.Now())
				if len(sent) == 1 {
					return status(429, "Retry-After", "7"), nil
				}
				return status(201), nil
			})}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 7*time.Second, sent[1].Sub(sent[0]).Truncate(time.Second))
	})
	runBubble(t, "long_wait", func(t *testing.T) {
		sent := 0
		w := open(t, memstore.New(nil), "w", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				sent++
				if sent == 1 {
					return status(429, "Retry-After", "90"), nil
				}
				return status(201), nil
			})}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.True(t, held.AutoResolves)
		startRun(t, w)
		time.Sleep(2 * time.Minute)
		_, err = w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}

// apiError panics in Error if it is a nil pointer.
type apiError struct{ text string }

func (e *apiError) Error() string { return e.text }

func TestDoCallbackPanics(t *testing.T) {
	t.Parallel()
	boom := func() { panic("with a secret in it") }
	for _, c := range []struct {
		name   string
		target func(svc *fakeService) intentlog.Target
		more   func(*worker.Options)
		sent   int
	}{
		{name: "Send", target: func(svc *fakeService) intentlog.Target {
			return intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { svc.sends++; boom(); return nil, nil }}
		}, sent: 1},
		{name: "Lookup", target: func(svc *fakeService) intentlog.Target {
			return svc.next(loseResponse).target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { boom(); return nil, nil }})
		}, sent: 1},
		{name: "error of Send", target: func(svc *fakeService) intentlog.Target {
			return intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				svc.sends++
				return nil, (*apiError)(nil)
			}}
		}, sent: 1},
		{name: "error of Lookup", target: func(svc *fakeService) intentlog.Target {
			return svc.next(loseResponse).target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, (*apiError)(nil) }})
		}, sent: 1},
		{name: "Check", target: func(svc *fakeService) intentlog.Target {
			return svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(receipt.Request) error { boom(); return nil }}})
		}},
		{name: "Key", target: func(svc *fakeService) intentlog.Target {
			return svc.target(receipt.Contract{HTTP: receipt.HTTP{Key: func(action string) string {
				if action == "order/charge" {
					boom()
				}
				return action
			}}})
		}},
		{name: "FindTarget", target: func(svc *fakeService) intentlog.Target { return svc.target(receipt.Contract{}) }, more: func(o *worker.Options) {
			o.Targets = nil
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) { boom(); return intentlog.Target{}, nil }
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			more := c.more
			if more == nil {
				more = func(*worker.Options) {}
			}
			w := open(t, st.Reopen(), "w", c.target(svc), more)
			for range 2 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Error(t, err)
				require.NotContains(t, err.Error(), "secret")
				if c.sent == 0 {
					require.True(t, errors.Is(err, intentlog.ErrNoEffect) || errors.Is(err, intentlog.ErrUnknownTarget))
				}
			}
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Equal(t, c.sent, svc.sent())
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			require.ErrorIs(t, w.Run(ctx), context.DeadlineExceeded)
		})
	}
	runBubble(t, "Equivalent", func(t *testing.T) {
		svc := &fakeService{}
		target := svc.target(receipt.Contract{})
		target.Equivalent = func(_, _ intent.Intent) bool { boom(); return true }
		w := open(t, memstore.New(nil), "w", target)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		_, err = w.Do(t.Context(), "order", "charge", pay(2))
		require.ErrorIs(t, err, intentlog.ErrMismatch)
	})
}

type hookTransport func()

func (b hookTransport) RoundTrip(*http.Request) (*http.Response, error) { b(); return nil, nil }

func TestDoHTTPCallbackPanics(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer srv.Close()
	boom := func() { panic("with a secret in it") }
	for name, target := range map[string]intentlog.Target{
		"Auth":          {Base: srv.URL, Auth: func(*http.Request) error { boom(); return nil }},
		"Transport":     {Base: srv.URL, Transport: hookTransport(boom)},
		"error of Auth": {Base: srv.URL, Auth: func(*http.Request) error { return (*apiError)(nil) }},
		"ParseResponse": {Base: srv.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{
			ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { boom(); return nil, nil },
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", target)
			for range 2 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, new(*intentlog.HeldError))
				require.NotContains(t, err.Error(), "secret")
			}
			_ = callSDK(t.Context(), w, "charge", srv.URL+"/charges", "{}")
			_, err := w.Actions(t.Context(), "order-1")
			require.NoError(t, err)
		})
	}
}

func TestDoAuthPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := 0
		broken := true
		w := open(t, memstore.New(nil), "w", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Auth: func(*http.Request) error {
				if broken {
					panic("no token")
				}
				return nil
			}, Transport: roundTrip(func(*http.Request) (*http.Response, error) { sent++; return status(201), nil })}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, receipt.ReasonAuth, held.Reason)
		require.Zero(t, sent)
		broken = false
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

func TestDoCallbackBlocks(t *testing.T) {
	for _, c := range []string{"Send", "Lookup"} {
		runBubble(t, c, func(t *testing.T) {
			hang := make(chan struct{})
			t.Cleanup(func() { close(hang) })
			svc := &fakeService{}
			target := svc.target(receipt.Contract{Lookup: svc.lookup})
			switch c {
			case "Send":
				svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { <-hang; return nil, errReset })
			case "Lookup":
				svc.next(loseResponse)
				target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { <-hang; return nil, errReset }
			}
			w := open(t, memstore.New(nil), "w", target)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err := w.Do(ctx, "order", "charge", pay(1))
			require.Error(t, err)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			done := make(chan struct{})
			go func() {
				defer close(done)
				_, _ = w.Do(t.Context(), "next", "charge", pay(1))
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				_, _ = w.Do(ctx, "order", "charge", pay(1))
			}()
			select {
			case <-done:
			case <-time.After(5 * time.Second):
				t.Fatal("the job is stuck")
			}
		})
	}
}

// A caller who follows the advice must not cause a second effect.
func TestMismatchSuggestsNewNameOnlyWithoutEffect(t *testing.T) {
	for name, faults := range map[string][]fault{
		"confirmed": nil, "in_doubt": {loseResponse}, "unsent": {throttle, throttle, throttle},
		"pending": {failWith(receipt.ErrPending)}, "rejected": {refuse},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", (&fakeService{}).next(faults...).target(receipt.Contract{}))
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			_, err := w.Do(t.Context(), "order", "charge", pay(2))
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.Equal(t, name == "rejected", strings.Contains(err.Error(), "name"), err)
			require.Equal(t, name == "rejected", strings.Contains(err.Error(), "later attempt"), "a second card may have paid already")
		})
	}
}
