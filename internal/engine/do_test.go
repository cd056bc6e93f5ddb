package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestDo(t *testing.T) {
	keys := detail.Terms{KeyTTL: 24 * time.Hour}
	replays := detail.Terms{KeyTTL: 24 * time.Hour, Replays: true}
	for name, c := range map[string]struct {
		terms          detail.Terms
		lookup         bool
		inDoubt        remote.InDoubt
		faults         []fault
		status         history.Status
		reason         receipt.Reason
		sends, effects int
	}{
		"confirmed":                              {status: history.Confirmed, sends: 1, effects: 1},
		"response_lost/nothing_promised":         {faults: []fault{loseResponse}, status: history.Held, reason: receipt.ReasonTransport, sends: 1, effects: 1},
		"response_lost/keys":                     {terms: keys, faults: []fault{loseResponse}, status: history.Confirmed, sends: 2, effects: 1},
		"response_lost/lookup":                   {lookup: true, faults: []fault{loseResponse}, status: history.Confirmed, sends: 1, effects: 1},
		"request_lost/lookup":                    {lookup: true, faults: []fault{loseRequest}, status: history.Held, reason: receipt.ReasonUnsafeRetry, sends: 1},
		"request_lost/lookup_and_keys":           {lookup: true, terms: keys, faults: []fault{loseRequest}, status: history.Confirmed, sends: 2, effects: 1},
		"request_lost/repeatable":                {terms: detail.Terms{Repeatable: true}, faults: []fault{loseRequest}, status: history.Confirmed, sends: 2, effects: 1},
		"refused":                                {faults: []fault{refused}, status: history.Rejected, reason: receipt.ReasonUnclearRefusal, sends: 1},
		"response_lost_then_refused/keys":        {terms: keys, faults: []fault{loseResponse, refused, refused, refused}, status: history.Held, reason: receipt.ReasonUnclearRefusal, sends: 2, effects: 1},
		"response_lost_then_refused/replays":     {terms: replays, faults: []fault{loseRequest, refused}, status: history.Rejected, reason: receipt.ReasonUnclearRefusal, sends: 2},
		"response_lost_then_refused/keys_lookup": {terms: keys, lookup: true, faults: []fault{loseRequest, refused, refused, refused}, status: history.Held, reason: receipt.ReasonUnclearRefusal, sends: 2},
		"unreachable_twice":                      {faults: []fault{unreachable, unreachable}, status: history.Confirmed, sends: 3, effects: 1},
		"throttled":                              {faults: []fault{throttled, throttled}, status: history.Confirmed, sends: 3, effects: 1},
		"unauthorized":                           {faults: []fault{unauthorized}, status: history.Held, reason: receipt.ReasonAuth, sends: 1},
		"response_lost/at_least_once":            {inDoubt: remote.AtLeastOnce, faults: []fault{loseResponse}, status: history.Confirmed, sends: 2, effects: 2},
		"responses_lost/at_least_once":           {inDoubt: remote.AtLeastOnce, faults: []fault{loseResponse, loseResponse}, status: history.Abandoned, reason: receipt.ReasonTransport, sends: 2, effects: 2},
		"response_lost/at_most_once":             {inDoubt: remote.AtMostOnce, faults: []fault{loseResponse}, status: history.Abandoned, reason: receipt.ReasonTransport, sends: 1, effects: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, s := memstore.New(), &fakeService{keys: c.terms.KeyTTL > 0 || c.terms.Repeatable, fault: faults(c.faults...)}
				svc := remote.Service{Terms: c.terms, InDoubt: c.inDoubt}
				svc.Terms.Repeatable = false
				if c.terms.Repeatable {
					svc.Repeatable = func(intent.Intent) bool { return true }
				}
				if c.lookup {
					svc.Lookup = s.lookup
				}
				e := engineOn(t, log, s, "w", svc)
				for range 3 { // the second and third calls use the log
					out, err := e.Do(t.Context(), "order-1", charge)
					require.NoError(t, err)
					require.Equal(t, c.status, out.Action.Status, "%v", types(t, log, "order-1"))
					if c.reason != "" {
						require.Equal(t, string(c.reason), out.Action.Reason.Reason)
					}
				}
				require.Equal(t, c.sends, s.sends)
				require.Equal(t, c.effects, s.effects["order-1/charge"])
			})
		})
	}
}

func TestDoAppendsTwice(t *testing.T) {
	appends := 0
	log := memstore.NewWith(&memstore.Options{Fault: func(op, _ string, events []store.Event) (before, after error) {
		if op == "Append" {
			appends++
		} else {
			t.Errorf("an uncontended call uses %s", op)
		}
		return nil, nil
	}})
	_, err := engineOn(t, log, &fakeService{}, "w", remote.Service{}).Do(t.Context(), "order-1", charge)
	require.NoError(t, err)
	require.Equal(t, 2, appends)
}

func TestDoCallerLeavesBeforeRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, leave := context.WithCancel(t.Context())
		log := memstore.NewWith(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) { leave(); return nil, nil }})
		s := &fakeService{}
		_, err := engineOn(t, log, s, "w", remote.Service{}).Do(ctx, "order-1", charge)
		require.ErrorIs(t, err, context.Canceled)
		require.Zero(t, s.sends)
		out, err := engineOn(t, log, s, "other", remote.Service{}).Do(t.Context(), "order-1", charge)
		require.NoError(t, err)
		require.Equal(t, history.Confirmed, out.Action.Status, "the log shows that nothing was sent: %v", types(t, log, "order-1"))
	})
}

func TestResolveRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, s := memstore.New(), &fakeService{fault: faults(loseRequest, loseRequest)}
		e := engineOn(t, log, s, "w", remote.Service{})
		for want := 1; want <= 2; want++ {
			out, err := e.Do(t.Context(), "order-1", charge)
			require.NoError(t, err)
			require.Equal(t, history.Held, out.Action.Status)
			require.Equal(t, want, s.sends)
			require.NoError(t, e.Resolve(t.Context(), out.Action.Hold, detail.Retry, "ada", "not on the statement"))
			require.ErrorIs(t, e.Resolve(t.Context(), out.Action.Hold, detail.Retry, "ada", "again"), engine.ErrNotHeld)
		}
		ctx, open, err := e.Open(t.Context(), "order-1", true)
		require.NoError(t, err)
		out, ok, err := open.Settle(ctx)
		open.End()
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, history.Confirmed, out.Action.Status)
		require.Equal(t, 1, s.effects["order-1/charge"])
	})
}

func TestDoBacksOffWhileInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookups := 0
		svc := remote.Service{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			lookups++
			return nil, receipt.ErrInFlight
		}}
		out, err := engineOn(t, memstore.New(), &fakeService{fault: faults(inFlight)}, "w", svc).Do(t.Context(), "order-1", charge)
		require.NoError(t, err)
		require.Equal(t, history.Held, out.Action.Status)
		require.Less(t, lookups, 30)
	})
}

func TestDoAfterDeletionElsewhere(t *testing.T) {
	log, s := memstore.New(), &fakeService{}
	e := engineOn(t, log, s, "w", remote.Service{})
	for range 2 {
		_, err := e.Do(t.Context(), "order-1", charge)
		require.NoError(t, err)
		require.Len(t, types(t, log, "order-1"), 3, "the outcome is in the log, not only in memory")
		require.NoError(t, log.Delete(t.Context(), "order-1"))
	}
}

func TestPlanBeforeRequestHasSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, s := memstore.New(), &fakeService{slow: time.Minute}
		svc := remote.Service{Lookup: s.lookup, Terms: detail.Terms{Settles: time.Hour}}
		go engineOn(t, log, s, "first", svc).Do(t.Context(), "order-1", charge)
		defer time.Sleep(time.Hour)
		synctest.Wait()
		out, _, _, err := engineOn(t, log, s, "second", svc).Plan(t.Context(), "order-1")
		require.NoError(t, err)
		require.Equal(t, decide.HoldUnknown, out.Decision)
	})
}

// The log must show the claim before the request is sent.
func TestDoClaimsBeforeRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, s := memstore.New(), &fakeService{keys: true, slow: time.Minute}
		svc := remote.Service{Terms: detail.Terms{KeyTTL: 24 * time.Hour}}
		defer time.Sleep(time.Hour)
		for _, worker := range []string{"first", "second"} {
			go engineOn(t, log, s, worker, svc).Do(t.Context(), "order-1", charge)
			synctest.Wait() // its request is in flight
		}
		require.Equal(t, []string{store.Started, store.ActionRequested, store.Started}, types(t, log, "order-1"))
	})
}
