package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func sendClaim(ctx context.Context, claim *recovery.Claim) error {
	_, err := claim.Send(ctx)
	return err
}

// A watchedLoop is a shop that calls Run or RunOnce, and keeps what they log and announce.
type watchedLoop struct {
	*shop
	through store.Store // the shop's log unless it is set
	opts    recovery.Options

	told  sync.Mutex
	lines []string
	calls [][]intentlog.Hold
}

// runLoop runs a test whose loop sends with Claim.Send.
func runLoop(t *testing.T, name string, test func(*testing.T, *watchedLoop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := &watchedLoop{shop: newShop(t)}
			l.opts = recovery.Options{Retry: sendClaim, Logger: slog.New(slog.NewTextHandler(l, nil))}
			l.opts.OnHold = func(ctx context.Context, holds []intentlog.Hold) {
				assert.NoError(t, ctx.Err())
				l.told.Lock()
				defer l.told.Unlock()
				l.calls = append(l.calls, holds)
			}
			test(t, l)
		})
	})
}

func (l *watchedLoop) Write(line []byte) (int, error) {
	l.told.Lock()
	defer l.told.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// logged returns the lines that contain a text.
func (l *watchedLoop) logged(text string) []string {
	l.told.Lock()
	defer l.told.Unlock()
	return slices.DeleteFunc(slices.Clone(l.lines), func(line string) bool { return !strings.Contains(line, text) })
}

func (l *watchedLoop) announced() []intentlog.Hold {
	l.told.Lock()
	defer l.told.Unlock()
	return slices.Concat(l.calls...)
}

func (l *watchedLoop) arguments() (store.Store, *recovery.Options) {
	opts := l.opts
	if opts.Targets == nil {
		opts.Targets = l.options().Targets
	}
	if l.through != nil {
		return l.through, &opts
	}
	return l.log, &opts
}

// run calls Run until stop is called or the test ends.
func (l *watchedLoop) run() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	log, opts := l.arguments()
	var running sync.WaitGroup
	running.Go(func() { assert.ErrorIs(l.t, recovery.Run(ctx, log, nil, opts), context.Canceled) })
	l.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func (l *watchedLoop) runOnce(ctx context.Context) error {
	log, opts := l.arguments()
	return recovery.RunOnce(ctx, log, nil, opts)
}

// placeAt records an unsent request for a target.
func (l *watchedLoop) placeAt(target, job string) {
	claim := record(l.t, l.log, intent.POST(target, "/charges", 1).WithAction(job, "charge"), l.target.Contract)
	_ = claim.Finish(l.t.Context(), nil, receipt.ErrUnprocessed)
}

func TestRunRefusesOptions(t *testing.T) {
	for want, change := range map[string]func(*recovery.Options){
		"Options.Retry is required":   func(o *recovery.Options) { o.Retry = nil },
		"Options.Targets is required": func(o *recovery.Options) { o.Targets = intentlog.Targets{} },
		"Interval is 60ns":            func(o *recovery.Options) { o.Interval = 60 },
		"Options.Alone":               func(o *recovery.Options) { o.Alone = true },
	} {
		runLoop(t, want, func(t *testing.T, l *watchedLoop) {
			l.place("order", 1, receipt.ErrUnprocessed)
			change(&l.opts)
			log, opts := l.arguments()
			require.ErrorContains(t, recovery.Run(t.Context(), log, nil, opts), want)
			require.Len(t, l.logged("ERROR"), 1)
			require.Len(t, l.logged(want), 1)
			require.Empty(t, l.received())

			if err := l.runOnce(t.Context()); l.opts.Alone {
				require.NoError(t, err)
				require.Len(t, l.charges, 1)
			} else {
				require.ErrorContains(t, err, want)
			}
		})
	}
	require.ErrorContains(t, recovery.Run(t.Context(), memstore.New(nil), nil, nil), "Retry")
}

func TestShutdownOfRunCostsNoReview(t *testing.T) {
	runLoop(t, "16 signals", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.gateway = func(r *http.Request) *http.Response { _ = backoff.Sleep(r.Context(), time.Second); return nil }
		l.through = delayedLog{WorkerStore: l.log, before: func(ctx context.Context, _ logCall) error { return backoff.Sleep(ctx, 200*time.Millisecond) }}
		jobs := l.place("order", 60, receipt.ErrUnprocessed)

		for n := range 16 {
			stop := l.run()
			time.Sleep(time.Duration(n) * 130 * time.Millisecond)
			stop()
			requests := len(l.received())
			time.Sleep(2 * time.Minute)
			require.Len(t, l.received(), requests, "nothing outlasts Run")
		}
		require.Less(t, len(l.received()), len(jobs))

		l.run()
		l.requirePaidWithin(10*time.Minute, jobs)
		require.Empty(t, l.logged("ERROR"))
	})
}

func TestHangingServiceDelaysNoOther(t *testing.T) {
	runLoop(t, "200 retries", func(t *testing.T, l *watchedLoop) {
		var hanging, most atomic.Int32
		l.gateway = func(r *http.Request) *http.Response {
			if r.Host == "mail.example" {
				most.Store(max(most.Load(), hanging.Add(1)))
				<-r.Context().Done()
				hanging.Add(-1)
			}
			return nil
		}

		// The tenants have different names, and share a host.
		l.opts.Targets = l.options().Targets
		for n := range 200 {
			tenant := l.target
			tenant.Base = fmt.Sprint("https://mail.example/", n)
			l.opts.Targets[fmt.Sprint("tenant-", n)] = tenant
			l.placeAt(fmt.Sprint("tenant-", n), fmt.Sprint("mail-", n))
		}
		l.run()

		time.Sleep(10*time.Minute + time.Second)
		l.requirePaidWithin(61*time.Second, l.place("order", 1, receipt.ErrUnprocessed))
		require.EqualValues(t, 1, most.Load())
	})
}

func TestServiceWithoutBase(t *testing.T) {
	runLoop(t, "two services", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.opts.Targets = intentlog.Targets{}
		for n, name := range []string{"bank/acme", "bank:zenith", "banking"} {
			l.opts.Targets[name] = intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				time.Sleep(time.Second)
				return nil, nil
			}}
			l.placeAt(name, fmt.Sprint("order-", n))
		}

		begun := time.Now()
		require.NoError(t, l.runOnce(t.Context()))
		require.Equal(t, 2*time.Second, time.Since(begun))
	})
}

func TestThousandHosts(t *testing.T) {
	t.Parallel()
	runLoop(t, "most of them hang", func(t *testing.T, l *watchedLoop) {
		var scans atomic.Int32
		l.log = memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Scan" {
				scans.Add(1)
			}
			return nil, nil
		}})
		l.gateway = func(r *http.Request) *http.Response {
			if !strings.HasSuffix(r.Host, "0.example") {
				<-r.Context().Done()
			}
			return nil
		}
		l.target.Contract = receipt.Contract{}
		l.opts.Targets = intentlog.Targets{}
		for n := range 1000 {
			hook := l.target
			hook.Base = fmt.Sprintf("https://hook-%d.example", n)
			l.opts.Targets[fmt.Sprint("hook/", n)] = hook
			l.placeAt(fmt.Sprint("hook/", n), fmt.Sprint("order-", n))
		}

		stop := l.run()
		synctest.Sleep(time.Second)
		require.Len(t, l.charges, 100)
		time.Sleep(5 * time.Minute)
		stop()
		require.Len(t, l.received(), 1000)
		require.EqualValues(t, 6, scans.Load())
		require.Len(t, l.announced(), 900)
		require.LessOrEqual(t, len(l.calls), 2, "they make no alert each")
	})
}

func TestRunLogsFailures(t *testing.T) {
	t.Parallel()
	errDown := errors.New("the disk is full")
	for _, op := range []string{"Scan", "Append"} {
		runLoop(t, op, func(t *testing.T, l *watchedLoop) {
			var isDown atomic.Bool
			l.log = memstore.New(&memstore.Options{Fault: func(called, _ string, _ []store.Event) (before, after error) {
				if called == op && isDown.Load() {
					return errDown, nil
				}
				return nil, nil
			}})
			jobs := l.place("order", 3, receipt.ErrUnprocessed)

			isDown.Store(true)
			l.run()
			time.Sleep(50 * time.Minute)
			require.Len(t, l.logged("ERROR"), 1)
			require.Contains(t, l.logged("ERROR")[0], errDown.Error())
			require.ErrorIs(t, l.runOnce(t.Context()), errDown)
			require.Empty(t, l.received())

			isDown.Store(false)
			l.requirePaidWithin(3*time.Minute, jobs)
		})
	}

	runLoop(t, "deadline", func(t *testing.T, l *watchedLoop) {
		l.place("order", 1000, receipt.ErrUnprocessed)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, l.runOnce(ctx), context.DeadlineExceeded)
		require.InDelta(t, 100, len(l.charges), 1)
		require.ErrorContains(t, l.runOnce(ctx), "unfinished")

		log, opts := l.arguments()
		require.ErrorIs(t, recovery.Run(ctx, log, nil, opts), context.DeadlineExceeded)
		require.Len(t, l.logged("ERROR"), 1)
		require.Contains(t, l.logged("ERROR")[0], "recovery has stopped")
	})
}

// hangingScans ignores its context until release is closed.
type hangingScans struct {
	store.Store
	hangs   atomic.Int32
	release chan struct{}
}

func (l *hangingScans) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	if l.hangs.Add(-1) >= 0 {
		<-l.release
	}
	return l.Store.Scan(ctx, all, func(h store.History) error {
		time.Sleep(time.Minute)
		return fn(h)
	})
}

func TestScanHangs(t *testing.T) {
	runLoop(t, "once, and is then slow", func(t *testing.T, l *watchedLoop) {
		log := &hangingScans{Store: l.log, release: make(chan struct{})}
		log.hangs.Store(1)
		l.through = log
		jobs := l.place("order", 8, receipt.ErrUnprocessed)
		stop := l.run()
		l.requirePaidWithin(15*time.Minute, jobs)
		require.Len(t, l.logged("hasn't answered for 5m"), 1)

		log.hangs.Store(1)
		time.Sleep(2 * time.Minute)
		begun := time.Now()
		stop()
		require.Zero(t, time.Since(begun))
		close(log.release)
	})
}

func TestRetryPanics(t *testing.T) {
	runLoop(t, "always", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.opts.Retry = func(context.Context, *recovery.Claim) error { panic("ann@example.com") }
		jobs := l.place("order", 22, receipt.ErrUnprocessed)
		stop := l.run()
		time.Sleep(150 * time.Second)
		stop()
		require.Len(t, l.logged("Retry panicked"), 15, "five for each pass")
		require.Contains(t, l.logged("Retry panicked")[0], "run_test.go")
		require.Empty(t, l.logged("ann@"))

		// The claims that Retry has seen stay in doubt.
		l.opts.Retry = sendClaim
		stop = l.run()
		time.Sleep(4 * time.Minute)
		stop()
		require.Len(t, l.charges, 7)
		require.Equal(t, receipt.ReasonNoLookup, l.hold(jobs[0]).Reason)
	})

	panicsForFirst := func(ctx context.Context, claim *recovery.Claim) error {
		if claim.Job == "order-0" {
			panic("boom")
		}
		return sendClaim(ctx, claim)
	}
	runLoop(t, "for one request in Run", func(t *testing.T, l *watchedLoop) {
		l.opts.Retry = panicsForFirst
		jobs := l.place("order", 5, receipt.ErrUnprocessed)
		l.run()
		l.requirePaidWithin(2*time.Minute, jobs[1:])
		time.Sleep(30 * time.Minute)
		require.Len(t, l.logged("ERROR"), 2)
	})

	runLoop(t, "for one request in a cron job", func(t *testing.T, l *watchedLoop) {
		l.opts.Retry = panicsForFirst
		jobs := l.place("order", 5, receipt.ErrUnprocessed)
		for range 2 {
			require.ErrorContains(t, l.runOnce(t.Context()), "Options.Retry panicked")
			time.Sleep(5 * time.Minute)
		}
		l.requirePaidWithin(0, jobs[1:])
	})
}

func TestRetryFails(t *testing.T) {
	for want, retry := range map[string]func(context.Context, *recovery.Claim) error{
		"no token":                          func(context.Context, *recovery.Claim) error { return errors.New("no token") },
		"before a result was recorded":      func(context.Context, *recovery.Claim) error { return nil },
		intentlog.ErrMismatch.Error() + ":": doWrongRequest,
	} {
		runLoop(t, want, func(t *testing.T, l *watchedLoop) {
			l.opts.Retry = retry
			l.place("order", 30, receipt.ErrUnprocessed)
			err := l.runOnce(t.Context())
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, "and 20 more failures")
			_, isHeld := errors.AsType[*intentlog.HeldError](err)
			require.False(t, isHeld)
			require.Len(t, l.logged("ERROR"), 1)
		})
	}

	runLoop(t, "never returns", func(t *testing.T, l *watchedLoop) {
		l.opts.Retry = func(ctx context.Context, claim *recovery.Claim) error {
			time.Sleep(time.Hour)
			return sendClaim(ctx, claim)
		}
		jobs := l.place("order", 1, receipt.ErrUnprocessed)
		l.run()
		l.requirePaidWithin(61*time.Minute, jobs)
		require.Len(t, l.logged("ERROR"), 1)
		require.Len(t, l.logged("Retry has not returned"), 1)
	})
}

func doWrongRequest(ctx context.Context, claim *recovery.Claim) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://pay.example/refunds", nil)
	if err == nil {
		_, err = claim.Do(nil, req)
	}
	return err
}

func TestRunOnceReturnsNoOutcome(t *testing.T) {
	runLoop(t, "holds and rejections", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}
		l.gateway = func(r *http.Request) *http.Response {
			if strings.HasPrefix(keyOf(r), "declined") {
				return respond(http.StatusPaymentRequired, `{"message":"ann@example.com is broke"}`)
			}
			return respond(http.StatusBadGateway, `{"message":"no route for ann@example.com"}`)
		}
		l.place("lost", 1, io.ErrUnexpectedEOF)
		l.place("declined", 1, receipt.ErrUnprocessed)
		l.place("failing", 1, receipt.ErrUnprocessed)

		require.NoError(t, l.runOnce(t.Context()))
		require.Len(t, l.announced(), 1)
		require.Len(t, l.logged("WARN"), 1)
		require.NoError(t, l.runOnce(t.Context()))
		require.Len(t, l.announced(), 3)
		require.Empty(t, l.logged("ann@"))
	})
}
