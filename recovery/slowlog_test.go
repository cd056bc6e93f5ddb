package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// This file tests what the checks for a pause cost, above all a program that never pauses.

// A logCall is a Load or an Append.
type logCall struct {
	job    string
	isLoad bool
	events int
}

func (c logCall) confirmsClaim() bool { return c.job != ids.Pauses && !c.isLoad && c.events == 0 }

// delayedLog passes each Load and Append to a hook, whose error replaces the call. It hides the
// extensions of its store, so that only the calls of one Worker share their readings.
type delayedLog struct {
	store.WorkerStore
	before func(context.Context, logCall) error
	after  func(logCall) // may be nil
}

func (l delayedLog) call(ctx context.Context, c logCall, do func()) error {
	if err := l.before(ctx, c); err != nil {
		return err
	}
	do()
	if l.after != nil {
		l.after(c)
	}
	return nil
}

func (l delayedLog) Load(ctx context.Context, job string) (h store.History, err error) {
	hookErr := l.call(ctx, logCall{job: job, isLoad: true}, func() { h, err = l.WorkerStore.Load(ctx, job) })
	return h, errors.Join(hookErr, err)
}

func (l delayedLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (now time.Time, err error) {
	hookErr := l.call(ctx, logCall{job: job, events: len(events)}, func() { now, err = l.WorkerStore.Append(ctx, job, after, events, x) })
	return now, errors.Join(hookErr, err)
}

func noDelay(context.Context, logCall) error { return nil }

// ordersThrough returns a function that charges a job through log, with the API that the shop uses.
func (s *shop) ordersThrough(log store.WorkerStore) func(job string) error {
	if !s.usesWorker {
		return func(job string) error {
			_, err := recovery.Send(s.t.Context(), log, charge.WithAction(job, "charge"), s.target, nil)
			return err
		}
	}

	w, err := worker.Open(s.t.Context(), log, &worker.Options{Targets: s.options().Targets})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = w.Close() })
	return func(job string) error {
		_, err := w.Do(s.t.Context(), job, "charge", charge.WithAction(job, "charge"))
		return err
	}
}

func TestSlowLogTakesFiveCalls(t *testing.T) {
	for delay, want := range map[time.Duration]int32{400 * time.Millisecond: 3, 800 * time.Millisecond: 5, 1600 * time.Millisecond: 5, 8 * time.Second: 5} {
		withBothAPIs(t, delay.String(), func(t *testing.T, s *shop) {
			var calls atomic.Int32
			order := s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(ctx context.Context, _ logCall) error {
				calls.Add(1)
				return backoff.Sleep(ctx, delay)
			}})

			for n := range 3 {
				calls.Store(0)
				require.NoError(t, order(fmt.Sprint("order-", n)))
				require.Equal(t, want, calls.Load())
				time.Sleep(2 * time.Second)
			}
			require.Len(t, s.received(), 3)
		})
	}
}

func TestSlowLogSharesReadings(t *testing.T) {
	runShop(t, "Worker", func(t *testing.T, s *shop) {
		const delay, orders = 1600 * time.Millisecond, 200
		var readings atomic.Int32
		s.usesWorker = true
		order := s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(ctx context.Context, c logCall) error {
			if c.job == ids.Pauses {
				readings.Add(1)
			}
			return backoff.Sleep(ctx, delay)
		}})

		begun := time.Now()
		var callers sync.WaitGroup
		for n := range orders {
			time.Sleep(200 * time.Millisecond)
			callers.Go(func() { assert.NoError(t, order(fmt.Sprint("order-", n))) })
		}
		callers.Wait()
		require.Len(t, s.received(), orders)
		require.LessOrEqual(t, time.Duration(readings.Load()-1)*1500*time.Millisecond, time.Since(begun))
	})
}

func TestImpatientCallersDelayNobody(t *testing.T) {
	t.Parallel()
	runShop(t, "Worker", func(t *testing.T, s *shop) {
		const delay = 800 * time.Millisecond
		log := delayedLog{WorkerStore: s.log, before: func(ctx context.Context, _ logCall) error { return backoff.Sleep(ctx, delay) }}
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: s.options().Targets})
		require.NoError(t, err)
		defer w.Close()

		var callers sync.WaitGroup
		defer callers.Wait()
		for n := range 800 {
			time.Sleep(50 * time.Millisecond)
			callers.Go(func() {
				patience := time.Second / 2
				if n%100 == 1 {
					patience = 10 * delay
				}
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				_, err := w.Do(ctx, fmt.Sprint("order-", n), "charge", charge)
				assert.True(t, err == nil || patience < delay, "%v", err)
			})
		}
	})
}

// The confirmation of the claim fails, and so does the second read after it.
func TestFlappingLogCostsNoReview(t *testing.T) {
	runShop(t, "Send", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{}
		calls := 0
		require.NoError(t, s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(context.Context, logCall) error {
			time.Sleep(800 * time.Millisecond)
			calls++
			if calls == 4 || calls == 6 {
				return errors.New("the log is down")
			}
			return nil
		}})("order"))
		require.Len(t, s.received(), 1)
	})
}

func TestLogHangsAfterClaim(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		delay := 800 * time.Millisecond
		begun := time.Now()
		require.Error(t, s.ordersThrough(delayedLog{
			WorkerStore: s.log,
			before:      func(ctx context.Context, _ logCall) error { return backoff.Sleep(ctx, delay) },
			after: func(c logCall) {
				if c.events > 0 {
					delay = time.Hour
				}
			},
		})("order"))
		require.Less(t, time.Since(begun), 40*time.Second)
		require.Empty(t, s.received())
	})
}

func TestOneBudgetForFailingLog(t *testing.T) {
	errDown := errors.New("the log is down")
	for name, fault := range map[string]func(ctx context.Context, c logCall, since time.Duration) error{
		"down": func(context.Context, logCall, time.Duration) error { return errDown },
		"hangs": func(ctx context.Context, _ logCall, _ time.Duration) error {
			return backoff.Sleep(ctx, time.Hour)
		},
		"first the pauses, then the job": func(_ context.Context, c logCall, since time.Duration) error {
			if c.job == ids.Pauses && since > 20*time.Second {
				return nil
			}
			return errDown
		},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			begun := time.Now()
			err := s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(ctx context.Context, c logCall) error {
				return fault(ctx, c, time.Since(begun))
			}})("order")

			require.ErrorContains(t, err, `"order/charge"`)
			require.InDelta(t, 31, time.Since(begun).Seconds(), 1)
			require.Empty(t, s.received())
		})
	}
}

func TestRepeatedCallNeedsNoPauses(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		require.NoError(t, s.ordersThrough(s.log.Reopen())("order"))
		require.NoError(t, s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(_ context.Context, c logCall) error {
			if c.job == ids.Pauses {
				return errors.New("no leader")
			}
			return nil
		}})("order"))
		require.Len(t, s.received(), 1)
	})
}

// The process freezes in each of its readings, and another one takes the job over in the last.
func TestClaimIsConfirmedAfterSlowReading(t *testing.T) {
	for freezes := int32(2); freezes <= 3; freezes++ {
		withBothAPIs(t, fmt.Sprint(freezes, " readings"), func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 0
			s.target.Contract.SettlesWithin = time.Minute
			var readings atomic.Int32
			order := s.ordersThrough(delayedLog{WorkerStore: s.log, before: noDelay, after: func(c logCall) {
				if c.job != ids.Pauses {
					return
				}
				time.Sleep(2 * time.Second)
				if readings.Add(1) == freezes {
					other := shop{t: t, log: s.log.Reopen(), target: s.target}
					for range 2 {
						time.Sleep(10 * time.Minute)
						assert.NoError(t, other.recoverOnce(t.Context()))
					}
					assert.NoError(t, other.outcome("order"))
				}
			}})

			_ = order("order") // Send says that its claim is out of date.
			require.GreaterOrEqual(t, readings.Load(), freezes)
			require.Equal(t, map[string]int{"order/charge": 1}, s.charges)
		})
	}
}

// One slow answer is no slow log, so the call reads the pauses once more.
func TestPauseBeginsDuringConfirmation(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Auth = func(*http.Request) error { time.Sleep(time.Second / 2); return nil }
		pause := sync.OnceFunc(func() { s.pauseTarget("*") })
		requirePaused(t, s.ordersThrough(delayedLog{WorkerStore: s.log, before: noDelay, after: func(c logCall) {
			if c.confirmsClaim() {
				pause()
			}
		}})("order"))
		require.Empty(t, s.received())
	})
}

// The process dies right after its first append.
func TestPausedCallMakesNoClaim(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{}
		s.pauseTarget("*")
		var isDead atomic.Bool
		die := func(context.Context, logCall) error {
			if isDead.Load() {
				return store.ErrClosed
			}
			return nil
		}
		require.Error(t, s.ordersThrough(delayedLog{s.log.Reopen(), die, func(c logCall) { isDead.Store(c.events > 0) }})("order"))

		s.resumeTarget("*")
		s.start()
		s.requirePaidWithin(5*time.Minute, []string{"order"})
	})
}

func TestLogHangsDuringSlowDial(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		var charges atomic.Int32
		server := httptest.NewTestServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { charges.Add(1) }))
		server.Config.ReadHeaderTimeout = 5 * time.Second
		transport := server.Client().Transport.(*http.Transport).Clone()
		t.Cleanup(transport.CloseIdleConnections)

		var hangsUntil atomic.Int64
		dial := transport.DialContext
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			time.Sleep(2 * time.Second)
			hangsUntil.Store(time.Now().Add(8 * time.Second).UnixMilli())
			return dial(ctx, network, address)
		}
		s.target = intentlog.Target{Base: "http://pay.example", Transport: transport}

		require.NoError(t, s.ordersThrough(delayedLog{WorkerStore: s.log, before: func(context.Context, logCall) error {
			time.Sleep(time.Until(time.UnixMilli(hangsUntil.Load())))
			return nil
		}})("order"))
		require.EqualValues(t, 1, charges.Load())
	})
}

// A claim must not be left in doubt because its checks have used up the caller's time.
func TestCallerLeavesDuringChecks(t *testing.T) {
	for leaves := time.Second; leaves < 13*time.Second; leaves += 2 * time.Second {
		for _, isRetry := range []bool{false, true} {
			runShop(t, fmt.Sprint(leaves, " retry=", isRetry), func(t *testing.T, s *shop) {
				s.target.Contract = receipt.Contract{}
				log := delayedLog{WorkerStore: s.log, before: func(ctx context.Context, _ logCall) error { return backoff.Sleep(ctx, 3*time.Second) }}
				ctx, cancel := context.WithTimeout(t.Context(), leaves)
				defer cancel()

				var claim *recovery.Claim
				if isRetry {
					s.place("order", 1, receipt.ErrUnprocessed)
					claim, _ = decisionOf(t, log, nil, s.options()).Apply(ctx)
				} else {
					claim, _ = recovery.Record(ctx, log, charge.WithAction("order-0", "charge"), s.target, nil)
				}
				if claim != nil {
					_, _ = claim.Send(ctx)
				}

				_ = s.order("order-0")
				s.start()
				s.requirePaidWithin(5*time.Minute, []string{"order-0"})
			})
		}
	}
}

func TestOneLogInSeveralBubbles(t *testing.T) {
	log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		time.Sleep(time.Millisecond)
		return nil, nil
	}})
	for bubble := range 8 {
		t.Run(fmt.Sprint(bubble), func(t *testing.T) {
			orders := 1 // The next bubble begins at the same time, when this one's reading is fresh.
			if bubble >= 2 {
				orders = 200
				t.Parallel()
			}
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.log = log
				for n := range orders {
					require.NoError(t, s.order(fmt.Sprint("order-", bubble, "-", n)))
					time.Sleep(2 * time.Second)
				}
				require.Len(t, s.received(), orders)
			})
		})
	}
}

// countedReads counts how often the events of the pauses are fetched.
type countedReads struct {
	*memstore.Store
	reads atomic.Int32
}

func (l *countedReads) count(h store.History, err error) (store.History, error) {
	if h.Job == ids.Pauses {
		l.reads.Add(1)
	}
	return h, err
}

func (l *countedReads) Load(ctx context.Context, job string) (store.History, error) {
	return l.count(l.Store.Load(ctx, job))
}

func (l *countedReads) View(ctx context.Context, job string) (store.History, error) {
	return l.count(l.Store.View(ctx, job))
}

func TestOldPausesAreReadOnce(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.pauseTarget("payments")
		s.resumeTarget("payments")
		log := &countedReads{Store: s.log.Reopen()}
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: s.options().Targets})
		require.NoError(t, err)
		defer w.Close()
		go w.Run(t.Context())
		time.Sleep(time.Minute)

		order := s.ordersThrough(log)
		for n := range 20 {
			require.NoError(t, order(fmt.Sprint("order-", n)))
			time.Sleep(2 * time.Second)
		}
		require.EqualValues(t, 2, log.reads.Load(), "one for the requests, and one for Run")
		require.Len(t, s.received(), 20)

		s.pauseTarget("payments")
		requirePaused(t, order("paused"))
	})
}
