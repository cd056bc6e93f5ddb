package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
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
	"github.com/intentlog/intentlog/worker"
)

var (
	errReset = errors.New("connection reset")
	charge   = intent.POST("payments", "/charges", map[string]int{"amount": 1})
)

// performed returns a worker that has sent the action order/charge, with the given result.
func performed(t *testing.T, log store.WorkerStore, contract receipt.Contract, result error) *worker.Worker {
	t.Helper()
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"payments": {
		Contract: contract,
		Send:     func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, result },
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	_, err = w.Do(t.Context(), "order", "charge", charge)
	require.Equal(t, result == nil, err == nil)
	return w
}

// finds returns a lookup that takes d, and then returns err, or a receipt if err is nil.
func finds(err error, d time.Duration) receipt.Lookup {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		time.Sleep(d)
		if err != nil {
			return nil, err
		}
		return &receipt.Receipt{Reference: "ch_1"}, nil
	}
}

func headOf(t *testing.T, log store.Store) store.Head {
	h, err := log.Load(t.Context(), "order")
	require.NoError(t, err)
	return h.Head
}

func TestRecover(t *testing.T) {
	absent := finds(receipt.ErrAbsent, 0)
	for name, row := range map[string]struct {
		contract receipt.Contract
		sent     error // result of the request
		age      time.Duration
		lookup   receipt.Lookup
		want     string
	}{
		"found":              {sent: errReset, lookup: finds(nil, 0), want: "Reconcile"},
		"never_sent":         {sent: receipt.ErrUnprocessed, want: "Retry"},
		"absent/no_keys":     {sent: errReset, lookup: absent, want: "HoldUnknown (unsafe_retry)"},
		"absent/keys":        {contract: keys, sent: errReset, lookup: absent, want: "Retry"},
		"absent/key_expired": {contract: keys, sent: errReset, age: time.Hour, lookup: absent, want: "HoldUnknown (key_expired)"},
		"absent/key_expires_during_lookup": {
			contract: keys, sent: errReset, lookup: finds(receipt.ErrAbsent, time.Hour), want: "HoldUnknown (key_expired)",
		},
		"lookup_fails": {contract: keys, sent: errReset, lookup: finds(errReset, 0), want: "HoldUnknown (transport); lookup failed: transport"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				performed(t, log, row.contract, row.sent)
				time.Sleep(row.age)
				before := headOf(t, log)
				all, err := recovery.Recover(t.Context(), log, row.lookup, &recovery.Options{LookupTimeout: 2 * time.Hour})
				require.NoError(t, err)
				require.Equal(t, "[order/charge: "+row.want+"]", fmt.Sprint(all))
				require.Equal(t, charge.Payload, all[0].Intent.Payload)
				require.Equal(t, before, headOf(t, log), "Recover writes nothing")
			})
		})
	}
}

func TestRecoverBehindHold(t *testing.T) {
	log := memstore.New(nil)
	require.NoError(t, performed(t, log, receipt.Contract{}, errReset).Enqueue(t.Context(), "order", "ship", charge))
	all, err := recovery.Recover(t.Context(), log, nil, nil)
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Equal(t, recovery.HoldUnknown, all[0].Kind)
}

// shortScan is a log whose Scan fails after it has delivered some jobs.
type shortScan struct{ store.Store }

func (s shortScan) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return errors.Join(s.Store.Scan(ctx, all, fn), errReset)
}

func TestRecoverWithShortRead(t *testing.T) {
	log := memstore.New(nil)
	performed(t, log, receipt.Contract{}, errReset)
	all, err := recovery.Recover(t.Context(), shortScan{log}, nil, nil)
	require.ErrorIs(t, err, errReset)
	require.Empty(t, all)
}

// The key is kept for an hour. The log's clock differs from the writer's.
func TestRecoverClockSkew(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, row := range map[string]struct {
		then, now, age time.Duration // skew at the request and at the recovery, and the time between
		want           recovery.Kind
	}{
		"ahead":          {year, year, time.Minute, recovery.Retry},
		"behind":         {-year, -year, time.Minute, recovery.Retry},
		"ahead/expired":  {year, year, time.Hour, recovery.HoldUnknown},
		"behind/expired": {-year, -year, time.Hour, recovery.HoldUnknown},
		"set_back":       {year, 0, time.Hour, recovery.HoldUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				skew := row.then
				log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(skew) }})
				require.NoError(t, performed(t, log, receipt.Contract{KeyTTL: time.Hour}, errReset).Close())
				skew = row.now
				time.Sleep(row.age)
				all, err := recovery.Recover(t.Context(), log, finds(receipt.ErrAbsent, 0), nil)
				require.NoError(t, err)
				require.Equal(t, row.want, all[0].Kind)
			})
		})
	}
}

func TestShortDurationsAreRefused(t *testing.T) {
	for _, d := range []time.Duration{60, -time.Minute} {
		log := memstore.New(nil)
		_, err := recovery.Record(t.Context(), log, order, intentlog.Target{Contract: keys}, &recovery.Options{Lease: d})
		require.ErrorContains(t, err, "Lease is "+d.String())
		require.Zero(t, headOf(t, log))

		_, err = recovery.Recover(t.Context(), log, nil, &recovery.Options{Lease: d})
		require.ErrorContains(t, err, "Lease is "+d.String())
		_, err = recovery.Recover(t.Context(), log, nil, &recovery.Options{LookupTimeout: d})
		require.ErrorContains(t, err, "LookupTimeout is "+d.String())
	}
}

// The lookup of one service would find no record of another's request, and Recover would offer a
// retry.
func TestRecoverRefusesAmbiguousLookup(t *testing.T) {
	mail := receipt.Contract{SettlesWithin: time.Minute, Lookup: finds(nil, 0)}
	for name, targets := range map[string]intentlog.Targets{
		"second target with a lookup":    {"payments": {Contract: keys}, "mail": {Contract: mail}},
		"second target without a lookup": {"payments": {Contract: keys}, "mail": {}},
		"only target with a lookup":      {"mail": {Contract: mail}},
	} {
		t.Run(name, func(t *testing.T) {
			log := memstore.New(nil)
			record(t, log, intent.POST("mail", "/messages", 1).WithAction("order", "email"), targets["mail"].Contract)
			opts := &recovery.Options{Alone: true, Targets: targets}

			decisions, err := recovery.Recover(t.Context(), log, finds(receipt.ErrAbsent, 0), opts)
			require.ErrorContains(t, err, "Contract.Lookup")
			require.Empty(t, decisions)

			decisions, err = recovery.Recover(t.Context(), log, nil, opts)
			require.NoError(t, err)
			require.Len(t, decisions, 1)
		})
	}
}

func TestKindsAreConsecutive(t *testing.T) {
	require.Equal(t, "[HoldUnknown Retry Reconcile Pending Rejected Kind(5)]", fmt.Sprint([]recovery.Kind{0, 1, 2, 3, 4, 5}))
}

// With an Expires shorter than SettlesWithin, recovery finds out what happened, but never sends
// again.
func TestFindOutWithoutSendingLate(t *testing.T) {
	for want, found := range map[string]error{"confirmed": nil, "no effect: expired": receipt.ErrAbsent} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				in := order
				in.Expires = time.Now().Add(10 * time.Second)
				record(t, log, in, receipt.Contract{SettlesWithin: time.Minute}) // The process then crashes.
				decide := func() recovery.Decision { return decisionOf(t, log, finds(found, 0), alone) }

				if found != nil {
					time.Sleep(time.Hour)
					require.Equal(t, recovery.HoldUnknown, decide().Kind, "the wait hasn't started")
					_, err := decide().Apply(t.Context())
					require.ErrorAs(t, err, new(*intentlog.HeldError))

					time.Sleep(59 * time.Second)
					require.Equal(t, recovery.HoldUnknown, decide().Kind)
					time.Sleep(2 * time.Second)
				}

				claim, err := decide().Apply(t.Context())
				require.Nil(t, claim)
				require.Equal(t, want, outcomeOf(err))
			})
		})
	}
}

// Under a rate limit, only the first retries of a pass get through.
func TestRecoverReturnsOldestFirst(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.place("welcome", 1, receipt.ErrUnprocessed)
		time.Sleep(time.Second)
		s.place("refund", 1, errReset)
		s.place("invoice", 2, receipt.ErrUnprocessed)
		time.Sleep(time.Second)
		s.place("account", 1, receipt.ErrPending)

		decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)

		var jobs []string
		for _, d := range decisions {
			jobs = append(jobs, d.Job)
		}
		require.Equal(t, []string{"welcome-0", "invoice-0", "invoice-1", "refund-0", "account-0"}, jobs)
	})
}

// Each pass has two minutes, as in a serverless function, and five old requests always hang for 30
// seconds.
func TestHangingRetriesDontStarveNewOrders(t *testing.T) {
	for name, result := range map[string]error{"no response": errReset, "no connection": receipt.ErrUnprocessed} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Contract = receipt.Contract{KeyTTL: 24 * time.Hour}
			s.target.Send = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if strings.HasPrefix(r.Job, "old") {
					<-ctx.Done()
					return nil, result
				}
				return nil, nil
			}
			pass := func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute-time.Second)
				defer cancel()
				require.NoError(t, s.recoverOnce(ctx))
				time.Sleep(time.Minute)
			}

			s.place("old", 5, result)
			pass()
			jobs := s.place("new", 10, errReset)
			pass()
			pass()
			for _, job := range jobs {
				require.NoError(t, s.outcome(job))
			}
		})
	}
}

// If throttled retries went to the back, the oldest keys of a backlog would expire.
func TestQuickRetryKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.place("old", 1, errReset)
		time.Sleep(time.Second)
		s.place("new", 1, receipt.ErrPending)

		// The first pass retries, and the second records a failed lookup a minute later.
		for _, failing := range []string{"POST", "GET"} {
			s.gateway = withStatus(http.StatusBadGateway, throttle(failing, 0))
			time.Sleep(time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))

			decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
			require.NoError(t, err)
			require.Equal(t, "old-0", decisions[0].Job)
		}
	})
}
