package runner_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The three queues.

// losesFirst returns a Send that loses the first response of each job whose ID begins with prefix.
func losesFirst(prefix string) func(context.Context, receipt.Request) (*receipt.Receipt, error) {
	var lost sync.Map
	return func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if _, again := lost.LoadOrStore(r.Job, true); !again && strings.HasPrefix(r.Job, prefix) {
			return nil, errReset
		}
		return nil, nil
	}
}

func TestRetryDoesNotOutwaitItsKey(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 5, InDoubt: intentlog.AtLeastOnce, Contract: receipt.Contract{KeyTTL: 5 * time.Minute}, Send: losesFirst("lost")})
		f.enqueueJob("lost", "mail")
		f.enqueue("mail", 2000)
		f.start(1)
		f.requireConfirmedWithin(10*time.Second, "lost")
	})
}

func TestOperatorsRetryDoesNotWaitForBacklog(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 5, Send: losesFirst("lost")})
		f.enqueueJob("lost", "mail")
		f.enqueue("mail", 1000)
		f.start(1)
		time.Sleep(10 * time.Second)

		var held *intentlog.HeldError
		require.ErrorAs(t, f.outcome("lost"), &held)
		require.NoError(t, f.enqueuer.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "asked"}))
		f.requireConfirmedWithin(3*time.Second, "lost")
	})
}

// A call gives its claim back while it waits in line, and then leaves.
func TestInterruptedCallDoesNotWaitForBacklog(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"deadline", "deploy"} {
		simulate(t, func(t *testing.T, f *fleet) {
			f.set("mail", intentlog.Target{PerSecond: 1})
			f.enqueue("mail", 900)
			w := f.start(1)
			time.Sleep(10500 * time.Millisecond)

			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if cause == "deploy" {
				ctx = t.Context()
				time.AfterFunc(2*time.Second, func() { _ = w.Close() })
			}
			_, err := w.Do(ctx, "urgent", "send", message("mail"))
			require.Error(t, err)

			if cause == "deploy" {
				f.start(1)
			}
			f.requireConfirmedWithin(10*time.Second, "urgent")
		})
	}
}

// Polls begin after five seconds. During a backlog there is one a second, in no fixed order, so the
// test can't wait for a particular job.
func TestPollDoesNotWaitForBacklog(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("bank", intentlog.Target{PerSecond: 5, Send: accepts, Contract: receipt.Contract{Lookup: finds}})
		f.enqueue("bank", 1000)
		f.start(1)
		time.Sleep(15 * time.Second)

		confirmed := 0
		for _, r := range f.sent("bank") {
			if f.outcome(r.job) == nil {
				confirmed++
			}
		}
		require.GreaterOrEqual(t, confirmed, 5)
	})
}

func accepts(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	return &receipt.Receipt{Reference: r.Job}, receipt.ErrPending
}

func finds(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	return &receipt.Receipt{Reference: r.Job}, nil
}

// There are always more retries due than the limit allows.
func TestQueuesShareTheLimit(t *testing.T) {
	t.Parallel()
	for _, perSecond := range []float64{5, 0.4, 1.0 / 30} {
		t.Run(fmt.Sprint(perSecond), func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				target := intentlog.Target{BreakerThreshold: -1, Contract: receipt.Contract{Repeatable: true}}
				target.Send = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
					if strings.HasPrefix(r.Job, "failing") {
						return nil, errReset
					}
					return nil, nil
				}
				f.set("mail", target)
				for i := range 300 {
					f.enqueueJob(fmt.Sprint("failing-", i), "mail")
				}
				f.start(1)
				time.Sleep(time.Second)

				target.PerSecond = perSecond
				f.set("mail", target)
				f.enqueue("mail", 200)
				const turns = 100
				before := len(f.sent("mail"))
				time.Sleep(time.Duration(turns / perSecond * float64(time.Second)))

				sent := f.sent("mail")[before:]
				require.InDelta(t, turns, len(sent), 5)
				retries := slices.DeleteFunc(sent, func(r request) bool { return !strings.HasPrefix(r.job, "failing") })
				require.InDelta(t, turns/2, len(retries), 15)
			})
		})
	}
}

func TestEnqueueWakesOnlyItsQueue(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		w := f.start(1)
		go func() {
			for range 100 {
				time.Sleep(time.Millisecond)
				w.Wake()
			}
		}()
		require.Equal(t, 100, f.callsDuring(200*time.Millisecond, "Due"))
		require.InDelta(t, 4*60, f.callsDuring(time.Minute, "Due"), 20, "while idle")
	})
}

// Windows.

func TestBatchIsSentInOrderAndNotReread(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1})
		f.enqueue("mail", 2000)
		f.start(1)
		time.Sleep(10 * time.Second)
		require.Less(t, f.callsDuring(time.Minute, ""), 10*60)

		// The jobs of one page race each other, but none of them goes to the back.
		require.InDelta(t, 70, len(f.sent("mail")), 1)
		for i := range 60 {
			require.NoError(t, f.outcome(fmt.Sprint("mail-", i)))
		}

		open, err := f.log.List(t.Context(), store.Filter{Limit: 2000})
		require.NoError(t, err)
		leased := slices.DeleteFunc(open, func(e store.Entry) bool { return e.Wait == 0 })
		require.LessOrEqual(t, len(leased), 3)
	})
}

func TestDoBesideBatch(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		target intentlog.Target
		within time.Duration
	}{
		"Parallel 1":    {intentlog.Target{Parallel: 1, Send: takes(2 * time.Second)}, 4 * time.Second},
		"PerSecond 15":  {intentlog.Target{PerSecond: 15}, 1200 * time.Millisecond},
		"PerSecond 1":   {intentlog.Target{PerSecond: 1}, 3100 * time.Millisecond},
		"PerSecond 0.3": {intentlog.Target{PerSecond: 0.3}, 7 * time.Second},
		"PerSecond 0.1": {intentlog.Target{PerSecond: 0.1}, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(_ *testing.T, f *fleet) {
				f.set("mail", c.target)
				f.enqueue("mail", 1000)
				w := f.start(1)
				for i := range 10 {
					time.Sleep(3300 * time.Millisecond)
					f.requireDoWithin(c.within, w, fmt.Sprint("urgent-", i), "mail")
				}
			})
		})
	}
}

func TestSlowServiceGetsItsRate(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]intentlog.Target{
		"request":      {Send: takes(5 * time.Second)},
		"health check": {Ready: func(context.Context) error { time.Sleep(5 * time.Second); return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				target.PerSecond = 4
				f.set("mail", target)
				f.enqueue("mail", 500)
				f.start(1)
				time.Sleep(10 * time.Second)
				require.InDelta(t, 4*60, f.sentDuring(time.Minute, "mail"), 5)
			})
		})
	}
}

func TestSlowLookupsOverlap(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fleet) {
		f.set("bank", intentlog.Target{Parallel: 1, Send: accepts, Contract: receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(5 * time.Second)
			return finds(ctx, r)
		}}})
		f.enqueue("bank", 100)
		f.start(1)
		f.requireConfirmedWithin(40*time.Second, "bank-99")
	})
}

func TestHighParallelKeepsTheCap(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{Parallel: 200, Send: hangs})
		f.enqueue("mail", 500)
		f.start(1)
		require.Equal(t, 32, len(f.sent("mail"))+f.sentDuring(20*time.Second, "mail"))
	})
}

func TestCallersDoNotCrowdOutRun(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1})
		f.enqueue("mail", 200)
		w := f.start(1)
		for i := range 240 {
			go func() { _, _ = w.Do(t.Context(), fmt.Sprint("call-", i), "send", message("mail")) }()
			time.Sleep(500 * time.Millisecond)
		}

		ofBatch := slices.DeleteFunc(f.sent("mail"), func(r request) bool { return strings.HasPrefix(r.job, "call") })
		require.Greater(t, len(ofBatch), 15)
		require.Less(t, f.callsDuring(10*time.Second, "Load"), 50, "Run must not spin through the backlog")
	})
}

func TestRunOnceDoesNotWaitForLongLine(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1})
		f.enqueue("mail", 200)

		begun := time.Now()
		_, err := f.open(f.log, f.find).RunOnce(t.Context())
		require.NoError(t, err)
		require.Less(t, time.Since(begun), 12*time.Second)
	})
}

func TestJobsWithManyActionsTakeTurns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		target intentlog.Target
		jobs   int
		within time.Duration
	}{
		"PerSecond": {intentlog.Target{PerSecond: 1}, 8, 12 * time.Second},
		"no limit":  {intentlog.Target{Send: takes(time.Second)}, 64, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				f.set("mail", c.target)
				for i := range c.jobs * 100 {
					require.NoError(t, f.enqueuer.Enqueue(t.Context(), fmt.Sprint("long-", i/100), fmt.Sprint("send-", i), message("mail")))
				}
				f.start(1)
				time.Sleep(10 * time.Second)

				f.enqueueJob("new", "mail")
				f.requireConfirmedWithin(c.within, "new")
			})
		})
	}
}

// The enqueued jobs and the retries could fill all 64 slots between them.
func TestHangingJobsLeaveSlotsToCallers(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: time.Hour}, Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if strings.HasPrefix(r.Job, "urgent") {
				return nil, nil
			}
			return hangs(ctx, r)
		}})
		f.enqueue("mail", 500)
		w := f.start(1)
		for i := range 20 {
			time.Sleep(7 * time.Second)
			f.requireDoWithin(0, w, fmt.Sprint("urgent-", i), "mail")
		}
	})
}

func TestActionsOfShortJobStayTogether(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1})
		for i := range 100 * 3 {
			require.NoError(t, f.enqueuer.Enqueue(t.Context(), fmt.Sprint("job-", i/3), fmt.Sprint("send-", i), message("mail")))
			time.Sleep(time.Millisecond)
		}
		f.start(1)
		time.Sleep(310 * time.Second)

		first := map[string]time.Time{}
		for _, r := range slices.Backward(f.sent("mail")) {
			first[r.job] = r.at
		}
		require.Len(t, f.sent("mail"), 300)
		for _, r := range f.sent("mail") {
			require.Less(t, r.at.Sub(first[r.job]), 10*time.Second)
		}
	})
}

func TestGracefulShutdownWarnsOfNothing(t *testing.T) {
	for _, limit := range []float64{0, 5} {
		simulate(t, func(t *testing.T, f *fleet) {
			var logged bytes.Buffer
			f.logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
			f.set("mail", intentlog.Target{PerSecond: limit, Parallel: 1})
			f.enqueue("mail", 200)
			w := f.start(1)

			// This call waits for the limits with a claim, which it gives back in a hold.
			time.Sleep(2 * time.Second)
			go func() { _, _ = w.Do(t.Context(), "urgent", "send", message("mail")) }()
			synctest.Wait()

			require.NoError(t, w.Close())
			synctest.Wait()
			require.Empty(t, logged.String())
		})
	}
}

// A signal cancels Run's context just as the log stores a claim.
func TestCanceledRunWarnsOfNothing(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		var logged bytes.Buffer
		f.logger = slog.New(slog.NewTextHandler(&logged, nil))
		f.set("mail", intentlog.Target{})
		f.enqueue("mail", 200)

		ctx, signal := context.WithCancel(t.Context())
		defer signal()
		w := f.open(signalingLog{f.log.Reopen(), signal}, f.find)
		_ = w.Run(ctx)
		require.NoError(t, w.Close())

		require.Contains(t, logged.String(), `level=INFO msg="action held"`)
		require.NotRegexp(t, "level=(WARN|ERROR)", logged.String())
	})
}

// signalingLog calls signal when it appends to the job mail-100.
type signalingLog struct {
	store.WorkerStore
	signal func()
}

func (l signalingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if job == "mail-100" {
		l.signal()
	}
	return l.WorkerStore.Append(ctx, job, after, events, x)
}

func TestHoldsThatResolveWarnOnceAMinute(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		var logged bytes.Buffer
		f.logger = slog.New(slog.NewTextHandler(&logged, nil))
		throttles := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrUnprocessed }
		f.set("mail", intentlog.Target{PerSecond: 2, BreakerThreshold: -1, Send: throttles})
		f.set("bank", intentlog.Target{BreakerThreshold: -1, Send: losesFirst("bank")})
		f.enqueue("mail", 300)
		f.enqueue("bank", 10)
		w := f.start(1)
		time.Sleep(140 * time.Second)

		f.set("crm", intentlog.Target{Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if r.Job == "crm-0" {
				return nil, receipt.ErrUnprocessed
			}
			return nil, errors.Join(receipt.ErrUnprocessed, receipt.ReasonAuth)
		}})
		f.enqueue("crm", 3)
		time.Sleep(10 * time.Second)
		require.NoError(t, w.Close())
		synctest.Wait()

		lines := func(level, job string) int {
			return strings.Count(logged.String(), "level="+level+` msg="action held" action=`+job)
		}
		require.Equal(t, 3, lines("WARN", "mail"))
		require.Greater(t, lines("INFO", "mail"), 100)
		require.Equal(t, 10, lines("WARN", "bank"), "each of these needs a review")
		require.Equal(t, 2, lines("WARN", "crm"), "another target, with the same reason and with another")
	})
}

func TestExpiredRequestLeavesTheLine(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{Parallel: 1, Send: takes(20 * time.Second)})
		f.enqueue("mail", 1)
		w := f.start(1)

		begun := time.Now()
		in := message("mail")
		in.Expires = begun.Add(5 * time.Second)
		_, err := w.Do(t.Context(), "urgent", "send", in)
		require.ErrorAs(t, err, new(*intentlog.RejectedError))
		require.Less(t, time.Since(begun), 6*time.Second)
	})
}

// Very slow limits.

func TestNoJobWaitsForDistantTurn(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1.0 / 50})
		f.enqueue("mail", 10)
		w := f.start(1)
		time.Sleep(70 * time.Second)

		// Do would wait for the lock of a job that stands in line.
		begun := time.Now()
		for i := range 10 {
			_, _ = w.Do(t.Context(), fmt.Sprint("mail-", i), "send", message("mail"))
		}
		require.Zero(t, time.Since(begun))

		require.Less(t, f.callsDuring(5*time.Minute, "Load"), 30)
		time.Sleep(5 * time.Minute)
		require.Len(t, f.sent("mail"), 10)
	})
}

func TestDoGetsNextTurnOfSlowBatch(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1.0 / 15})
		f.enqueue("mail", 100)
		w := f.start(1)
		for i := range 15 {
			time.Sleep(time.Duration(45+i) * time.Second)
			f.requireDoWithin(21*time.Second, w, fmt.Sprint("urgent-", i), "mail")
		}
	})
}

func TestRaisedLimitIsNoticed(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1.0 / 3600})
		f.enqueue("mail", 50)
		f.start(1)
		time.Sleep(5 * time.Minute)

		f.set("mail", intentlog.Target{PerSecond: 10})
		f.requireConfirmedWithin(time.Minute, "mail-49")
	})
}

func TestWorkersShareVerySlowLimit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 1.0 / 60})
		f.enqueue("mail", 200)
		f.start(3)
		time.Sleep(time.Minute)
		require.InDelta(t, 30, f.sentDuring(30*time.Minute, "mail"), 1)
	})
}

// Many targets.

func TestPacedTenantsDelayNobody(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, tenants := range []int{20, 150} {
		t.Run(fmt.Sprint(tenants), func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				f.tenants(tenants, 40, intentlog.Target{PerSecond: 1})
				f.start(1)
				f.requireOtherServiceWithin(3 * time.Second)
				time.Sleep(3 * time.Second)

				before := len(f.sent("tenant"))
				dues := f.callsDuring(10*time.Second, "Due")
				sent := len(f.sent("tenant")) - before
				require.InEpsilon(t, 10*tenants, sent, 0.05)
				require.Less(t, dues, 60+sent/8, "one Due serves many tenants")
			})
		})
	}
}

// The tenants could keep every place busy, and all their jobs are older.
func TestBusyTenantsTakeTurns(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, perSecond := range []float64{0, 1} {
		t.Run(fmt.Sprint("PerSecond ", perSecond), func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				f.tenants(150, testenv.Sample(t, 150), intentlog.Target{PerSecond: perSecond, Send: takes(2 * time.Second)})
				f.start(1)
				time.Sleep(5 * time.Second)

				// Each tenant has one turn of four jobs first. Sending all their jobs would take
				// over a minute.
				f.requireOtherServiceWithin(25 * time.Second)
				require.Greater(t, f.sentDuring(10*time.Second, "tenant"), 10*96/2)
			})
		})
	}
}

func TestHangingTargetsLeaveReserve(t *testing.T) {
	t.Parallel()
	hanging := intentlog.Target{Send: hangs, Timeout: time.Hour}
	t.Run("one after another", func(t *testing.T) {
		simulate(t, func(_ *testing.T, f *fleet) {
			f.tenants(12, 100, hanging)
			f.start(1)
			f.requireOtherServiceWithin(2 * time.Second)
		})
	})

	t.Run("interleaved", func(t *testing.T) {
		simulate(t, func(_ *testing.T, f *fleet) {
			for i := range 40 * 10 {
				name := fmt.Sprint("tenant/", i%40)
				f.set(name, hanging)
				f.enqueueJob(fmt.Sprint("job-", i), name)
			}
			f.start(1)
			f.requireOtherServiceWithin(2 * time.Second)
		})
	})
}

func TestHealthyTargetKeepsItsPaceInReserve(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.tenants(7, 40, intentlog.Target{Send: hangs, Timeout: time.Hour})
		f.start(1)

		var requests atomic.Int32
		f.set("mail", intentlog.Target{Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			return takes(time.Duration(requests.Add(1)%4)*200*time.Millisecond)(ctx, r)
		}})
		f.enqueue("mail", 500)
		require.Greater(t, f.sentDuring(15*time.Second, "mail"), 15*20)
		f.requireOtherServiceWithin(2 * time.Second)
	})
}

// Rates.

func TestIdleLineSavesLittle(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 12})
		w := f.start(1)
		f.requireDoWithin(time.Second, w, "first", "mail")
		time.Sleep(time.Minute)

		f.enqueue("mail", 100)
		time.Sleep(time.Minute)
		require.LessOrEqual(t, busiestSecond(f.sent("mail")), 13)
	})
}

func TestFailingChecksArePaced(t *testing.T) {
	for _, failing := range []string{"Ready", "Auth"} {
		t.Run(failing, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				var calls atomic.Int32
				fail := func(context.Context) error {
					calls.Add(1)
					return errReset
				}
				target := intentlog.Target{Base: "https://mail.example.com", PerSecond: 2, BreakerThreshold: -1}
				target.Auth = func(r *http.Request) error { return fail(r.Context()) }
				if failing == "Ready" {
					target.Ready = fail
				}
				f.targets["mail"] = target

				for i := range 100 {
					require.NoError(t, f.enqueuer.Enqueue(t.Context(), fmt.Sprint("mail-", i), "send", intent.POST("mail", "/", []byte("{}"))))
				}
				f.start(1)
				time.Sleep(20 * time.Second)
				require.InDelta(t, 2*20, int(calls.Load()), 2)
			})
		})
	}
}

func TestWorkersDivideLimitAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 6})
		f.start(3)
		time.Sleep(20 * time.Second)
		f.enqueue("mail", 1000)
		time.Sleep(39 * time.Second)
		require.InDelta(t, 6*40+10, len(f.sent("mail")), 20)
	})
}

// A note has room for only 100 targets.
func TestWorkersDivideLimitsOfManyTargets(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.tenants(120, 70, intentlog.Target{PerSecond: 1})
		f.start(2)
		time.Sleep(10 * time.Second)
		require.InEpsilon(t, 120*20, f.sentDuring(20*time.Second, "tenant"), 0.05)
	})
}

func TestWorkerWithManyTargetsSharesOnlyThose(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		web := f.open(f.log.Reopen(), f.find) // doesn't run
		for i := range 120 {
			name := fmt.Sprint("tenant/", i)
			f.set(name, intentlog.Target{PerSecond: 1})
			f.requireDoWithin(time.Second, web, fmt.Sprint("call-", i), name)
		}

		f.set("mail", intentlog.Target{PerSecond: 10})
		f.enqueue("mail", 500)
		f.start(1)
		time.Sleep(20 * time.Second)
		require.InDelta(t, 200, f.sentDuring(20*time.Second, "mail"), 5)
	})
}

// forgetsLeases gives every worker the same jobs, as Fluss does.
type forgetsLeases struct {
	store.WorkerStore
	seen sync.Map
}

func (s *forgetsLeases) Due(ctx context.Context, queue store.Queue, limit int, _ time.Duration, room map[string]int) (page []store.Entry, err error) {
	due, err := s.WorkerStore.Due(ctx, queue, 1000, 0, nil)
	slices.SortFunc(due, func(a, b store.Entry) int { return a.Since.Compare(b.Since) })
	for _, e := range due {
		most, isLimited := room[e.Target]
		if _, seen := s.seen.Load(e.Job); !seen && len(page) < limit && (!isLimited || len(page) < most) {
			s.seen.Store(e.Job, true)
			page = append(page, e)
		}
	}
	return page, err
}

func (s *forgetsLeases) Postpone(_ context.Context, job string, _ int32, _ time.Duration) error {
	s.seen.Delete(job)
	return nil
}

func TestLoserOfClaimKeepsItsTurn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 15})
		f.enqueue("mail", 500)
		for range 3 {
			w := f.open(&forgetsLeases{WorkerStore: f.log.Reopen()}, f.find)
			go func() { _ = w.Run(t.Context()) }()
		}
		time.Sleep(5 * time.Second)
		require.InEpsilon(t, 15*20, f.sentDuring(20*time.Second, "mail"), 0.1)
	})
}

// Polls.

var errTooMany = &receipt.ResponseError{Response: receipt.Response{StatusCode: http.StatusTooManyRequests}, Err: receipt.ErrUnprocessed}

// sharedLimit returns a target whose payouts stay pending, and whose service counts lookups toward
// its limit.
func sharedLimit(allow func() bool) (target intentlog.Target, lookups, refused *atomic.Int32) {
	lookups = new(atomic.Int32)
	refused = new(atomic.Int32)
	target.Send = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if !allow() {
			refused.Add(1)
			return nil, errTooMany
		}
		return accepts(ctx, r)
	}

	send := target.Send
	target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		lookups.Add(1)
		return send(ctx, r)
	}
	return target, lookups, refused
}

func (f *fleet) pending() int {
	stats, err := f.enqueuer.Stats(f.t.Context())
	require.NoError(f.t, err)
	return stats.Pending
}

func TestPollsGiveWayToBacklog(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		target, lookups, refused := sharedLimit(rate.NewLimiter(6, 6).Allow)
		target.PerSecond = 5
		f.set("bank", target)
		f.enqueue("bank", 1000)
		f.start(1)
		time.Sleep(200 * time.Second)

		require.Equal(t, 1000, f.pending())
		require.Zero(t, refused.Load())
		require.Greater(t, int(lookups.Load()), 150)

		time.Sleep(5 * time.Second)
		lookups.Store(0)
		time.Sleep(time.Minute)
		require.InEpsilon(t, 5*60, int(lookups.Load()), 0.05, "once the batch is sent")
	})
}

// The target has no limit, so its requests are soon all on hold, and only the 429s show that they
// are waiting.
func TestPollsGiveWayWhileBothAreThrottled(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		var mu sync.Mutex
		used := map[time.Time]int{}
		target, lookups, _ := sharedLimit(func() bool {
			mu.Lock()
			defer mu.Unlock()
			minute := time.Now().Truncate(time.Minute)
			used[minute]++
			return used[minute] <= 360
		})
		f.set("bank", target)
		f.enqueue("bank", 1000)
		f.start(1)
		for f.pending() < 1000 {
			time.Sleep(time.Second)
		}
		require.Less(t, int(lookups.Load()), 1000)
	})
}

// The polls that a batch leaves behind run into the service's limit, and so get some new requests
// turned away.
func TestPollsCatchUpAfterBatch(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		limiter := rate.NewLimiter(10, 10)
		target, _, refused := sharedLimit(limiter.Allow)
		target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if !limiter.Allow() {
				return nil, errTooMany
			}
			return finds(ctx, r)
		}
		target.PerSecond = 9
		f.set("bank", target)
		f.enqueue("bank", 500)
		f.start(1)

		random := rand.New(rand.NewPCG(1, 1))
		for i := range 1200 {
			f.enqueueJob(fmt.Sprint("payout-", i), "bank")
			time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second/3)))
		}
		require.Positive(t, refused.Load())
		require.Less(t, f.pending(), 100)
	})
}

// Each payout is final at its first poll. The load is random, but below the limit on average.
func TestPollsKeepUpWithSteadyLoad(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ limit, load, throttled float64 }{
		"near the limit":  {limit: 4, load: 3.6},
		"occasional 429s": {load: 10, throttled: 0.02},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fleet) {
				var calls atomic.Int32
				sometimes := func(answer receipt.Lookup) receipt.Lookup {
					return func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
						if c.throttled > 0 && calls.Add(1)%int32(1/c.throttled+1) == 0 {
							return nil, errTooMany
						}
						return answer(ctx, r)
					}
				}
				f.set("bank", intentlog.Target{PerSecond: c.limit, Send: sometimes(accepts), Contract: receipt.Contract{Lookup: sometimes(finds)}})
				f.start(1)

				random := rand.New(rand.NewPCG(1, 1))
				for i := range int(150 * c.load) {
					f.enqueueJob(fmt.Sprint("payout-", i), "bank")
					time.Sleep(time.Duration(random.ExpFloat64() / c.load * float64(time.Second)))
				}
				require.Less(t, f.pending(), int(15*c.load))
			})
		})
	}
}

func TestPollsGiveWayToSlowBacklogOnlyAfterFailure(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, serviceLimit := range []rate.Limit{rate.Inf, 2.5} {
		simulate(t, func(t *testing.T, f *fleet) {
			target, lookups, refused := sharedLimit(rate.NewLimiter(serviceLimit, 3).Allow)
			target.PerSecond = 2
			f.set("bank", target)
			f.enqueue("bank", 500)
			f.start(1)
			time.Sleep(200 * time.Second)

			require.Greater(t, f.pending(), 350)
			require.Less(t, int(refused.Load()), 50)
			if serviceLimit == rate.Inf {
				require.Greater(t, int(lookups.Load()), 350)
			}
		})
	}
}

// Only polls are refused here. If requests were too, the rule for 429s on both could hide a fault.
func TestFailedPollAloneMakesPollsGiveWay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		target, lookups, refused := sharedLimit(rate.NewLimiter(1, 3).Allow)
		target.Send = accepts
		target.PerSecond = 2
		f.set("bank", target)
		f.enqueue("bank", 500)
		f.start(1)
		time.Sleep(200 * time.Second)

		require.Positive(t, refused.Load())
		require.Less(t, int(lookups.Load()), 150)
	})
}

// Each payout is old when it falls due, but only because it has waited for its job's charge.
func TestWaitForEarlierActionIsNoBacklog(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("cards", intentlog.Target{Send: accepts, Contract: receipt.Contract{
			ParseObject: func(r receipt.Request, _ []byte) (string, error) { return r.Job, nil },
		}})
		f.set("bank", intentlog.Target{Contract: receipt.Contract{Lookup: finds}, Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(time.Second)
			return accepts(ctx, r)
		}})
		w := f.start(1)

		const webhookLag = 20 // orders
		for i := range 300 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", message("cards")))
			f.enqueueJob(fmt.Sprint("order-", i), "bank")
			if i >= webhookLag {
				require.NoError(t, w.Report(t.Context(), fmt.Sprint("order-", i-webhookLag), "charge", []byte("{}")))
			}
			time.Sleep(250 * time.Millisecond)
		}
		require.Less(t, f.pending(), webhookLag+40)
	})
}

func TestThrottledRecipientDoesNotStopPolls(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		var lookups atomic.Int32
		f.set("bank", intentlog.Target{
			PerSecond: 5,
			Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if r.Job == "bank-0" {
					return nil, errTooMany
				}
				return accepts(ctx, r)
			},
			Contract: receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				lookups.Add(1)
				if r.Job == "bank-1" {
					return nil, errTooMany
				}
				return accepts(ctx, r)
			}},
		})
		f.enqueue("bank", 100)
		f.start(1)
		time.Sleep(25 * time.Second)

		lookups.Store(0)
		time.Sleep(time.Minute)
		require.Greater(t, int(lookups.Load()), 250)
	})
}

// Takeovers.

// dying is a log whose worker can be killed.
type dying struct {
	store.WorkerStore
	isDead atomic.Bool
}

func (s *dying) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if s.isDead.Load() {
		return nil, errReset
	}
	return s.WorkerStore.Heartbeat(ctx, me)
}

// The worker's last heartbeat follows its claim, so the claim's lease ends before the worker counts
// as dead.
func TestTakeoverFollowsSilencePromptly(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 5, Contract: receipt.Contract{Repeatable: true}})
		log := &dying{WorkerStore: f.log.Reopen()}
		killed := f.open(log, func(context.Context, string) (intentlog.Target, error) {
			return intentlog.Target{Send: hangs, Timeout: time.Hour, Contract: receipt.Contract{Repeatable: true}}, nil
		})
		go func() { _, _ = killed.Do(t.Context(), "order", "send", message("mail")) }()
		time.Sleep(16 * time.Second)
		log.isDead.Store(true)

		f.enqueue("mail", 1000)
		f.start(1)
		f.requireConfirmedWithin(70*time.Second, "order")
	})
}

// Cancellations.

func TestCancelOvertakesTheLine(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 15})
		f.enqueue("mail", 400)
		w := f.start(1)
		time.Sleep(3 * time.Second)

		before := len(f.sent("mail"))
		for i := range 400 {
			_ = w.Cancel(t.Context(), fmt.Sprint("mail-", i), "send", intentlog.Cancellation{})
		}
		time.Sleep(time.Minute)
		require.LessOrEqual(t, len(f.sent("mail"))-before, 3)
	})
}

// Do records its claim before it stands in line, and gives it back after a second.
func TestCancelOvertakesWaitingCall(t *testing.T) {
	simulate(t, func(t *testing.T, f *fleet) {
		f.set("mail", intentlog.Target{PerSecond: 0.2})
		w := f.start(1)
		f.requireDoWithin(time.Second, w, "first", "mail")

		result := make(chan error)
		go func() {
			_, err := w.Do(t.Context(), "second", "send", message("mail"))
			result <- err
		}()
		synctest.Wait()

		require.NoError(t, w.Cancel(t.Context(), "second", "send", intentlog.Cancellation{}))
		require.ErrorIs(t, <-result, intentlog.ErrNoEffect)
		require.Len(t, f.sent("mail"), 1)
	})
}

// This test runs in real time, in which Cancel, Run and Do overlap in every way.
func TestCanceledRequestIsNeverSent(t *testing.T) {
	f := newFleet(t)
	f.set("mail", intentlog.Target{Parallel: 2, PerSecond: 5000, Send: takes(0)})
	w := f.open(f.log, f.find)
	go func() { _ = w.Run(t.Context()) }()

	var mu sync.Mutex
	canceled := map[string]bool{}
	var calls sync.WaitGroup
	for caller := range 8 {
		calls.Go(func() {
			for i := range testenv.Sample(t, 2000) {
				job := fmt.Sprint("mail-", caller, "-", i)
				_ = w.Enqueue(t.Context(), job, "send", message("mail"))
				if i%2 == 0 {
					calls.Go(func() { _, _ = w.Do(t.Context(), job, "send", message("mail")) })
				}
				time.Sleep(time.Duration(i%20) * 50 * time.Microsecond)

				err := w.Cancel(t.Context(), job, "send", intentlog.Cancellation{})
				if err != nil && !errors.Is(err, intentlog.ErrTooLate) {
					t.Error(err)
				}
				mu.Lock()
				canceled[job] = err == nil
				mu.Unlock()
			}
		})
	}
	calls.Wait()
	require.NoError(t, w.Close())

	requests := map[string]int{}
	for _, r := range f.sent("mail") {
		requests[r.job]++
	}
	t.Logf("%d of %d were too late", len(requests), len(canceled))
	for job, isCanceled := range canceled {
		require.Equal(t, map[bool]int{true: 0, false: 1}[isCanceled], requests[job], job)
	}
}
