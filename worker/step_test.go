package worker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// In these tests, a job's function tries to end its job although a step has no final answer.

// beginClose begins to close a worker from within a job's function.
func beginClose(w *worker.Worker) {
	go w.Close()
	synctest.Wait()
}

// requireStillOpen checks that the error of a run makes a queue deliver the job again.
func requireStillOpen(t *testing.T, err, cause error) {
	t.Helper()
	require.ErrorIs(t, err, cause)
	require.False(t, intentlog.IsPermanent(err), err)
}

// The shipment is rejected, and the worker is closed before the refund.
func TestJobStaysOpenForCompensation(t *testing.T) {
	for name, refund := range map[string]func(context.Context, *worker.Worker) error{
		"Do": func(ctx context.Context, w *worker.Worker) error {
			_, err := w.Do(ctx, "order", "refund", pay(1))
			return err
		},
		"Enqueue": func(ctx context.Context, w *worker.Worker) error { return w.Enqueue(ctx, "order", "refund", pay(1)) },
		"Call": func(ctx context.Context, w *worker.Worker) error {
			return w.Call(ctx, "order", "refund", anyPOST, func(ctx context.Context) error { return send(ctx, w, "POST /payments", "a=1") })
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			st := memstore.New(nil)
			web := answering(reply(http.StatusBadRequest, "{}"), reply(http.StatusOK, "{}"))
			target := web.target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{http.StatusBadRequest}}})
			run := func(w *worker.Worker, meanwhile func(*worker.Worker)) error {
				return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
					_, err := j.Do(ctx, "ship", intent.POST("bank", "/shipments", map[string]int{"parcels": 1}))
					meanwhile(w)
					return errors.Join(err, refund(ctx, w))
				})
			}

			requireStillOpen(t, run(open(t, st.Reopen(), "old", target), beginClose), intentlog.ErrClosed)

			next := open(t, st.Reopen(), "new", target)
			requireUnfinished(t, next, "order")
			require.ErrorAs(t, run(next, func(*worker.Worker) {}), new(*intentlog.RejectedError))
			require.Equal(t, []string{"POST /shipments", "POST /payments"}, web.lines())
			requireUnfinished(t, next)
		})
	}
}

func TestJobStaysOpenForIgnoredErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st, w := jobWorld(t)
		emails := func(ctx context.Context, j *worker.Job) error {
			for i := range 10 {
				if i == 2 {
					beginClose(w)
				}
				_, _ = j.Do(ctx, fmt.Sprint("email-", i), pay(i))
			}
			return nil
		}

		requireStillOpen(t, w.Job(t.Context(), "newsletter", emails), intentlog.ErrClosed)
		require.Equal(t, 2, svc.sent())

		require.NoError(t, open(t, st.Reopen(), "new", svc.target(receipt.Contract{})).Job(t.Context(), "newsletter", emails))
		require.Equal(t, 10, svc.sent())
	})
}

// The function takes a throttled charge for a failed one.
func TestJobDoesNotEndOnHeldAction(t *testing.T) {
	for name, end := range map[string]func(error) (string, error){
		"GiveUp": func(err error) (string, error) { return "", worker.GiveUp(err) },
		"result": func(error) (string, error) { return "not paid", nil },
	} {
		run := func(t *testing.T, cancels bool) (*fakeService, *worker.Worker, error) {
			svc, _, w := jobWorld(t)
			svc.next(throttle, throttle, throttle)
			_, err := worker.JobResult(t.Context(), w, "order", func(ctx context.Context, j *worker.Job) (string, error) {
				_, err := j.Do(ctx, "charge", pay(1))
				if cancels {
					require.NoError(t, w.Cancel(ctx, j.ID(), "charge", intentlog.Cancellation{}))
				}
				return end(err)
			})
			require.Empty(t, svc.effectCounts())
			return svc, w, err
		}

		runBubble(t, name, func(t *testing.T) {
			svc, w, err := run(t, false)
			require.Equal(t, receipt.ReasonThrottled, heldFor(err))
			require.False(t, intentlog.IsPermanent(err))

			got, err := worker.JobResult(t.Context(), w, "order", func(ctx context.Context, j *worker.Job) (string, error) {
				return "paid", chargeInJob(ctx, j)
			})
			require.NoError(t, err)
			require.Equal(t, "paid", got)
			require.Equal(t, 1, svc.effectCount("order/charge"))
		})

		runBubble(t, name+"_after_Cancel", func(t *testing.T) {
			_, w, err := run(t, true)
			require.False(t, isHeld(err))
			require.Equal(t, name == "GiveUp", errors.Is(w.Job(t.Context(), "order", mustNotRun(t)), intentlog.ErrGivenUp))
		})
	}
}

// A later run tries to end the job, while the charge of the first one is still held.
func TestEndOfJobSendsNoHeldAction(t *testing.T) {
	for name, end := range map[string]func(context.Context, *worker.Job) error{
		"result": func(context.Context, *worker.Job) error { return nil },
		"GiveUp": func(context.Context, *worker.Job) error { return worker.GiveUp(errInterrupted) },
		"GiveUp_after_mismatch": func(ctx context.Context, j *worker.Job) error {
			return worker.GiveUp(doThen("charge", pay(2), nil)(ctx, j))
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc, _, w := jobWorld(t)
			svc.next(throttle, throttle, throttle)
			require.True(t, isHeld(w.Job(t.Context(), "order", chargeInJob)))
			require.True(t, isHeld(w.Job(t.Context(), "order", end)))

			require.NoError(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}))
			require.False(t, isHeld(w.Job(t.Context(), "order", end)))
			requireUnfinished(t, w)
			require.Empty(t, svc.effectCounts())
		})
	}
}

// The function enqueues a refund before it gives up.
func TestEndOfJobLeavesEnqueuedActionToRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, _, w := jobWorld(t)
		refundAndGiveUp := func(ctx context.Context, _ *worker.Job) error {
			require.NoError(t, w.Enqueue(ctx, "order", "refund", pay(1)))
			return worker.GiveUp(errInterrupted)
		}
		require.True(t, isHeld(w.Job(t.Context(), "order", refundAndGiveUp)))

		startRun(t, w)
		time.Sleep(2 * time.Second)
		require.Equal(t, 1, svc.effectCount("order/refund"))
		requireUnfinished(t, w, "order")
		requireGivenUp(t, w.Job(t.Context(), "order", refundAndGiveUp), "interrupted")
	})
}

// The function has enqueued a charge, but then has a reason to think that it won't be paid.
func TestEndOfJobSendsNoEnqueuedActionThatLooksFailed(t *testing.T) {
	for name, look := range map[string]func(*testing.T, context.Context, *worker.Worker){
		"blocked_action": func(t *testing.T, ctx context.Context, w *worker.Worker) {
			_, err := w.Do(ctx, "order", "ship", pay(2))
			require.True(t, isHeld(err))
			require.NoError(t, w.Cancel(ctx, "order", "ship", intentlog.Cancellation{}))
		},
		"failed_cancellation": func(t *testing.T, ctx context.Context, w *worker.Worker) {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			require.ErrorIs(t, w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}), context.Canceled)
		},
	} {
		for ending, end := range map[string]error{"result": nil, "GiveUp": worker.GiveUp(errInterrupted)} {
			runBubble(t, name+"/"+ending, func(t *testing.T) {
				svc, _, w := jobWorld(t)
				svc.next(throttle, throttle, throttle)

				var sent int
				err := w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
					require.NoError(t, w.Enqueue(ctx, "order", "charge", pay(1)))
					look(t, ctx, w)
					sent = svc.sent()
					return end
				})
				require.Error(t, err)
				require.False(t, intentlog.IsPermanent(err))
				require.Equal(t, sent, svc.sent())
			})
		}
	}
}

// Run holds an enqueued charge after the job's run has last read it.
func TestEndOfJobSendsNoActionThatWasHeldMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(throttle, throttle, throttle)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))

		err := w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
			defer startRun(t, w)()
			for svc.sent() < 3 {
				time.Sleep(10 * time.Millisecond)
			}
			synctest.Wait()
			_, err := w.Receipt(ctx, "order", "charge")
			require.Equal(t, receipt.ReasonThrottled, heldFor(err))
			return nil
		})
		require.Equal(t, receipt.ReasonThrottled, heldFor(err))
		require.Empty(t, svc.effectCounts())
	})
}

func TestCancellationIsAStep(t *testing.T) {
	cancel := func(ctx context.Context, w *worker.Worker) error {
		return w.Cancel(ctx, "order", "charge", intentlog.Cancellation{})
	}
	failToCancel := func(t *testing.T, ctx context.Context, w *worker.Worker) {
		ctx, stop := context.WithCancel(ctx)
		stop()
		require.ErrorIs(t, cancel(ctx, w), context.Canceled)
	}

	runBubble(t, "too_late_is_final", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			require.NoError(t, chargeInJob(ctx, j))
			failToCancel(t, ctx, w)
			require.ErrorIs(t, cancel(ctx, w), intentlog.ErrTooLate)
			return nil
		}))
	})

	runBubble(t, "error_names_the_context", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorContains(t, w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
			failToCancel(t, ctx, w)
			return nil
		}), "a context that hasn't ended")
	})

	runBubble(t, "not_answered_by_Enqueue", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		requireStillOpen(t, w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
			failToCancel(t, ctx, w)
			return w.Enqueue(ctx, "order", "charge", pay(1))
		}), context.Canceled)
		require.Zero(t, svc.sent())
	})

	// Another run would start a new job, and charge again.
	runBubble(t, "notices_deletion", func(t *testing.T) {
		_, st, w := jobWorld(t)
		require.ErrorIs(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			require.NoError(t, chargeInJob(ctx, j))
			require.NoError(t, w.GiveUp(t.Context(), "order", adaGivesUp))
			deleteJobs(t, st, "order")
			require.ErrorIs(t, cancel(ctx, w), intentlog.ErrJobDeleted)
			return errInterrupted
		}), intentlog.ErrJobDeleted)
	})

	runBubble(t, "invalid_operator", func(t *testing.T) {
		_, _, w := jobWorld(t)
		nobody := intentlog.Cancellation{By: "\n"}
		require.ErrorIs(t, w.Cancel(t.Context(), "order", "charge", nobody), intent.ErrInvalid)
		require.ErrorIs(t, w.GiveUp(t.Context(), "order", nobody), intent.ErrInvalid)
	})
}

func TestJobStepWithoutFinalAnswer(t *testing.T) {
	nowhere := intent.POST("nowhere", "/payments", 1)

	runBubble(t, "only_the_last_answer_counts", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(throttle, throttle, throttle)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			require.True(t, isHeld(chargeInJob(ctx, j)))
			return chargeInJob(ctx, j)
		}))
	})

	runBubble(t, "withdrawn_unrecorded", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", nowhere)
			require.ErrorIs(t, err, intentlog.ErrUnknownTarget)
			require.NoError(t, w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}))
			return nil
		}))
	})

	runBubble(t, "too_late_to_withdraw", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(slowly(time.Second))
		requireStillOpen(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			short, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			err := chargeInJob(short, j)
			require.ErrorIs(t, w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
			return worker.GiveUp(err)
		}), context.DeadlineExceeded)
	})

	// The append that recorded the charge seemed to fail, and reaches the log after the
	// cancellation.
	for name, isBehindEmail := range map[string]bool{"withdrawn_before_delayed_append": false, "withdrawn_behind_open_action": true} {
		runBubble(t, name, func(t *testing.T) {
			w, _, failNext := faultyPair(t)
			require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				charge := chargeInJob
				if isBehindEmail {
					require.NoError(t, w.Enqueue(ctx, "order", "email", pay(2)))
					charge = func(ctx context.Context, _ *worker.Job) error { return w.Enqueue(ctx, "order", "charge", pay(1)) }
				}

				failNext(appendFault{delay: 2 * time.Second, before: memstore.Late(10 * time.Second)})
				short, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				require.Error(t, charge(short, j))
				require.NoError(t, w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}))

				time.Sleep(time.Minute)
				return nil
			}))
			require.Equal(t, "canceled", recorded(t, w))
		})
	}

	runBubble(t, "operator_gives_up", func(t *testing.T) {
		_, _, w := jobWorld(t)
		hopeless := func(ctx context.Context, j *worker.Job) error {
			return worker.GiveUp(doThen("charge", nowhere, nil)(ctx, j))
		}
		requireStillOpen(t, w.Job(t.Context(), "order", hopeless), intentlog.ErrUnknownTarget)

		require.NoError(t, w.GiveUp(t.Context(), "order", adaGivesUp))
		requireGivenUp(t, w.Job(t.Context(), "order", hopeless), "by ada")
	})

	runBubble(t, "goroutine_not_awaited", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(slowly(time.Second))
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			go chargeInJob(ctx, j)
			synctest.Wait()
			return nil
		})
		require.ErrorContains(t, err, "wait for its goroutines")
		require.False(t, intentlog.IsPermanent(err))
	})

	runBubble(t, "job_deleted", func(t *testing.T) {
		_, st, w := jobWorld(t)
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "email", nowhere)
			require.NoError(t, w.GiveUp(t.Context(), "order", adaGivesUp))
			deleteJobs(t, st, "order")
			return chargeInJob(ctx, j)
		})
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})

	runBubble(t, "Compute_without_log", func(t *testing.T) {
		w, _, failNext := faultyPair(t)
		requireStillOpen(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := worker.Compute(ctx, j, "price", func(context.Context) (int, error) {
				failNext(appendFault{before: store.ErrReadOnly})
				return 1, nil
			})
			return worker.GiveUp(err)
		}), store.ErrReadOnly)

		requireStillOpen(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			failNext(appendFault{before: store.ErrReadOnly})
			return worker.GiveUp(computePrice(ctx, j))
		}), store.ErrReadOnly)
	})

	runBubble(t, "Compute_is_canceled", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := worker.Compute(short, j, "tips", func(ctx context.Context) (string, error) { <-ctx.Done(); return "none", nil })
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, computePrice(short, j), context.DeadlineExceeded)
			return chargeInJob(ctx, j)
		}))
	})

	runBubble(t, "Compute_fails_by_itself", func(t *testing.T) {
		_, _, w := jobWorld(t)
		requireGivenUp(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := worker.Compute(ctx, j, "price", func(context.Context) (int, error) { return 0, errInterrupted })
			return worker.GiveUp(err)
		}), "interrupted")
	})
}

// The action's outcome decides whether the answer of a Call is final.
func TestJobJudgesOutcomeOfCall(t *testing.T) {
	for name, c := range map[string]struct {
		status   int // zero if the function makes no request
		fnErr    error
		finishes bool
	}{
		"confirmed":                      {http.StatusOK, errInterrupted, true},
		"held":                           {http.StatusTooManyRequests, intent.ErrInvalid, false},
		"no_request":                     {0, errInterrupted, false},
		"no_request_and_other_rejection": {0, errors.Join(errInterrupted, &intentlog.RejectedError{Action: "order/ship", Message: "DE89"}), false},
		"no_request_and_GiveUp":          {0, worker.GiveUp(errInterrupted), true},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", answering(reply(c.status, "{}")).target(receipt.Contract{}))
			err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				require.ErrorContains(t, j.Call(ctx, "charge", anyPOST, func(ctx context.Context) error {
					if c.status != 0 {
						_ = send(ctx, w, "POST /payments", "a=1")
					}
					return c.fnErr
				}), c.fnErr.Error())
				return nil
			})
			require.Equal(t, c.finishes, err == nil, err)
			require.NotContains(t, fmt.Sprint(err), "DE89")
			require.False(t, intentlog.IsPermanent(err))
		})
	}
}

// The first provider's login fails, so the function pays through a second one. Then the job runs
// again.
func TestCancelBindsLaterRuns(t *testing.T) {
	svc := answering(reply(200, "{}"))
	w := open(t, openFile(t, filepath.Join(t.TempDir(), "log.db")), "w", svc.target(receipt.Contract{}))

	run := func(login, last error) error {
		return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			err := j.Call(ctx, "charge", anyPOST, func(ctx context.Context) error {
				if login != nil {
					return login
				}
				return send(ctx, w, "POST /first", "1")
			})
			require.NotErrorIs(t, err, intentlog.ErrMismatch)
			if err == nil {
				return nil
			}
			if err := w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}); err != nil && !errors.Is(err, intentlog.ErrNotRecorded) {
				return err
			}
			return doThen("fallback", intent.POST("bank", "/second", 1), last)(ctx, j)
		})
	}
	require.ErrorIs(t, run(errReset, errInterrupted), errInterrupted)
	require.ErrorIs(t, run(errReset, errInterrupted), errInterrupted)
	require.NoError(t, run(nil, nil))
	require.Equal(t, []string{"POST /second"}, svc.lines())

	_, err := w.Do(t.Context(), "order", "charge", pay(1))
	require.Equal(t, "canceled", outcomeOf(err))
	require.Equal(t, "canceled", outcomeOf(w.Enqueue(t.Context(), "order", "charge", pay(1))))
	require.ErrorIs(t, w.Report(t.Context(), "order", "charge", []byte("{}")), intentlog.ErrContradicted)
}

func TestRedeliveredJobAddsNoEvents(t *testing.T) {
	_, _, w := jobWorld(t)
	waitForOtherJob := doThen("charge", pay(1), errInterrupted)
	require.Error(t, w.Job(t.Context(), "order", waitForOtherJob))
	before := eventsOf(t, w, "order")

	require.Error(t, w.Job(t.Context(), "order", waitForOtherJob))
	require.Equal(t, before, eventsOf(t, w, "order"))
	requireUnfinished(t, w, "order")
}

func TestStepsAreReplayedAfterTheirDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(200, "{}"))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		deadline := time.Now().Add(time.Minute)

		run := func(last func(context.Context, *worker.Job) error) error {
			return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				ctx, cancel := context.WithDeadline(ctx, deadline)
				defer cancel()
				require.NoError(t, computePrice(ctx, j))
				require.NoError(t, w.Enqueue(ctx, "order", "email", pay(2)))
				require.NoError(t, w.Cancel(ctx, "order", "gift", intentlog.Cancellation{}))
				require.NoError(t, chargeInJob(ctx, j))
				require.NoError(t, j.Call(ctx, "ship", anyPOST, func(ctx context.Context) error { return send(ctx, w, "POST /ship", "1") }))
				_, err := w.Receipt(ctx, "order", "charge")
				require.NoError(t, err)
				return last(ctx, j)
			})
		}
		require.ErrorIs(t, run(func(context.Context, *worker.Job) error { return errInterrupted }), errInterrupted)

		time.Sleep(time.Hour)
		require.ErrorIs(t, run(doThen("new", pay(3), nil)), context.DeadlineExceeded)
		require.NoError(t, run(func(ctx context.Context, j *worker.Job) error {
			err := j.Call(ctx, "gift", anyPOST, func(ctx context.Context) error {
				_, err := w.Do(ctx, "other", "nested", pay(4))
				require.ErrorIs(t, err, context.DeadlineExceeded)

				select { // Its login hangs.
				case <-ctx.Done():
				case <-time.After(time.Minute):
					t.Error("the replay has no deadline")
				}
				return ctx.Err()
			})
			require.ErrorIs(t, err, intentlog.ErrNoEffect)
			return nil
		}))
		require.Len(t, svc.received(), 3)
	})
}

func TestErrorNamesStepThatKeepsJobOpen(t *testing.T) {
	for name, fn := range map[string]func(context.Context, *worker.Job) error{
		"validation": func(ctx context.Context, j *worker.Job) error {
			return worker.GiveUp(j.Call(ctx, "email", anyPOST, func(context.Context) error { return errors.New("invalid address") }))
		},
		"errgroup": func(ctx context.Context, j *worker.Job) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { return chargeInJob(ctx, j) })
			group.Go(func() error {
				<-ctx.Done()
				return doThen("email", pay(2), nil)(ctx, j)
			})
			return group.Wait()
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			target := answering(reply(402, "{}")).target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
			err := open(t, memstore.New(nil), "w", target).Job(t.Context(), "order", fn)
			require.Regexp(t, `step "email" .* Worker\.Cancel`, err)
			require.False(t, intentlog.IsPermanent(err))
		})
	}
}
