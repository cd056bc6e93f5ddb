package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// logLines collects what a worker logs.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logLines) option(o *worker.Options) { o.Logger = slog.New(slog.NewTextHandler(l, nil)) }

// with returns the lines that contain text.
func (l *logLines) with(text string) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}

// brokenStore is a store whose methods fail if its fault says so.
type brokenStore struct {
	store.WorkerStore
	isBroken atomic.Bool
	fault    func(ctx context.Context, method, job string) error
}

func (s *brokenStore) check(ctx context.Context, method, job string) error {
	if !s.isBroken.Load() {
		return nil
	}
	return s.fault(ctx, method, job)
}

func (s *brokenStore) Load(ctx context.Context, job string) (store.History, error) {
	if err := s.check(ctx, "Load", job); err != nil {
		return store.History{}, err
	}
	return s.WorkerStore.Load(ctx, job)
}

func (s *brokenStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if err := s.check(ctx, "Append", job); err != nil {
		return time.Time{}, err
	}
	return s.WorkerStore.Append(ctx, job, after, events, x)
}

func (s *brokenStore) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	if err := s.check(ctx, "Due", ""); err != nil {
		return nil, err
	}
	return s.WorkerStore.Due(ctx, queue, limit, lease, room)
}

func (s *brokenStore) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	if err := s.check(ctx, "List", ""); err != nil {
		return nil, err
	}
	return s.WorkerStore.List(ctx, f)
}

func (s *brokenStore) Expire(ctx context.Context, age time.Duration) (int, error) {
	if err := s.check(ctx, "Expire", ""); err != nil {
		return 0, err
	}
	return s.WorkerStore.Expire(ctx, age)
}

func (s *brokenStore) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if err := s.check(ctx, "Heartbeat", ""); err != nil {
		return nil, err
	}
	return s.WorkerStore.Heartbeat(ctx, me)
}

// openBusy returns a running worker whose program starts a job every ten seconds.
func openBusy(t *testing.T, log store.WorkerStore, logged *logLines) *worker.Worker {
	w := open(t, log, "w", (&fakeService{}).target(keysForDay), logged.option, func(o *worker.Options) {
		o.Retention = time.Hour
		o.OnHold = func(context.Context, []intentlog.Hold) {}
	})
	startRun(t, w)

	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	calls.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			calls.Go(func() { _, _ = w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)) })
			time.Sleep(10 * time.Second)
		}
	})
	return w
}

func TestLogOutageGetsLouder(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(context.Context, string, string) error{
		"refuses": func(context.Context, string, string) error { return errReset },
		"hangs": func(ctx context.Context, method, _ string) error {
			if method == "Heartbeat" { // Heartbeats share a mutex, and waiting for one stops a bubble's clock.
				return nil
			}
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // for calls that still hang
			var logged logLines
			log := &brokenStore{WorkerStore: memstore.New(nil), fault: fault}
			openBusy(t, log, &logged)

			log.isBroken.Store(true)
			time.Sleep(50 * time.Second)
			require.NotEmpty(t, logged.with("level=WARN"))
			require.Empty(t, logged.with("level=ERROR"))

			time.Sleep(time.Minute)
			require.Len(t, logged.with(`level=ERROR msg="log unavailable"`), 1)

			time.Sleep(time.Hour)
			log.isBroken.Store(false)
			time.Sleep(10 * time.Minute)
			require.NotEmpty(t, logged.with(`msg="failure has ended"`))
			require.LessOrEqual(t, len(logged.with("")), 15, logged.with(""))
		})
	}
}

// What still works doesn't hide what doesn't.
func TestPartialFailureGetsLouder(t *testing.T) {
	t.Parallel()
	for broken, want := range map[string]string{
		"Append":    `msg="log unavailable" method=Append`,
		"Due":       `msg="log unavailable" method=Due`,
		"List":      `msg="log unavailable" method=List`,
		"Heartbeat": `msg="log unavailable" method=Heartbeat`,
		"Expire":    `msg="expired jobs not deleted"`,
		"unlucky":   `msg="job not recovered" job=unlucky`,
	} {
		runBubble(t, broken, func(t *testing.T) {
			var logged logLines
			log := &brokenStore{WorkerStore: memstore.New(nil), fault: func(_ context.Context, method, job string) error {
				if method == broken || job == broken {
					return errDisk
				}
				return nil
			}}
			w := openBusy(t, log, &logged)
			require.NoError(t, open(t, log, "other", (&fakeService{}).target(keysForDay)).Enqueue(t.Context(), "unlucky", "charge", pay(1)))

			log.isBroken.Store(true)
			w.Wake()
			time.Sleep(30 * time.Minute)
			log.isBroken.Store(false)
			require.Len(t, logged.with("level=ERROR "+want), 1, logged.with(""))
		})
	}
}

// A caller that leaves, or has too little time, says nothing about the log.
func TestImpatientCallerIsNoLogFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged logLines
		log := &brokenStore{WorkerStore: memstore.New(nil), fault: func(ctx context.Context, _, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		w := open(t, log, "w", (&fakeService{}).target(keysForDay), logged.option)

		log.isBroken.Store(true)
		hurried, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := w.Receipt(hurried, "order", "charge")
		require.ErrorIs(t, err, context.DeadlineExceeded)

		leaving, leave := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, leave)
		_, err = w.Receipt(leaving, "order", "charge")
		require.ErrorIs(t, err, context.Canceled)

		log.isBroken.Store(false)
		require.Empty(t, logged.with(""))
	})
}

// startPayouts returns a running worker with n pending payouts, po_0 and so on. poll responds to
// their lookups. A hold fails the test.
func startPayouts(t *testing.T, n int, logged *logLines, poll func(id string) *http.Response) *worker.Worker {
	svc := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
		if id, isPoll := strings.CutPrefix(r.URL.Path, "/payouts/"); isPoll {
			return poll(id), nil
		}
		id, _, _ := strings.Cut(r.Header.Get("Idempotency-Key"), "/")
		return reply(202, payout(id, "processing"))(), nil
	}}
	w := open(t, memstore.New(nil), "w", svc.target(polled(payouts())), logged.option, func(o *worker.Options) {
		o.OnHold = func(context.Context, []intentlog.Hold) { t.Error("a failed poll is no hold") }
	})

	for i := range n {
		_, err := w.Do(t.Context(), fmt.Sprint("po_", i), "pay", pay(1))
		require.ErrorIs(t, err, receipt.ErrPending)
	}
	startRun(t, w)
	return w
}

func TestFailingPollsGetLouder(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, row := range map[string]struct {
		response func() *http.Response
		want     string
		onlyOne  bool // the polls of the other payouts succeed
	}{
		"forbidden":      {response: reply(403, `{"message":"IBAN DE89 is closed"}`), want: "reason=auth status=403"},
		"not_found":      {response: reply(404, ""), want: "reason=absent"},
		"unknown_status": {response: reply(200, payout("po_7", "DE89")), want: "reference=po_7 reason=unexpected_response", onlyOne: true},
	} {
		runBubble(t, name, func(t *testing.T) {
			var logged logLines
			w := startPayouts(t, 20, &logged, func(id string) *http.Response {
				if row.onlyOne && id != "po_7" {
					return reply(200, payout(id, "processing"))()
				}
				return row.response()
			})

			time.Sleep(10 * time.Second)
			require.Len(t, logged.with(`level=WARN msg="poll failed" target=bank`), 1)
			time.Sleep(59 * time.Minute)
			require.Len(t, logged.with(""), 1)
			time.Sleep(20 * time.Minute)
			require.Len(t, logged.with(`level=ERROR msg="poll failed" target=bank`), 1)

			time.Sleep(4*time.Hour + 40*time.Minute)
			require.LessOrEqual(t, len(logged.with("level=WARN")), 6)
			require.LessOrEqual(t, len(logged.with("level=ERROR")), 5)
			require.Greater(t, len(logged.with("level=ERROR")), 1)
			require.Equal(t, logged.with(""), logged.with(row.want))
			require.Empty(t, logged.with("DE89"), "the service's words may quote the payload")
			require.Equal(t, 20, mustStats(t, w).Pending)
		})
	}
}

func TestPendingActionWithoutTargetGetsLouder(t *testing.T) {
	t.Parallel()
	for name, keepsRunning := range map[string]bool{"alone": false, "beside_another_worker": true} {
		runBubble(t, name, func(t *testing.T) {
			log := memstore.New(nil)
			old := open(t, log.Reopen(), "old", answering(reply(200, payout("po_1", "processing"))).target(polled(payouts())))
			_, err := old.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorIs(t, err, receipt.ErrPending)
			if !keepsRunning {
				require.NoError(t, old.Close())
			}

			var logged logLines
			startRun(t, open(t, log.Reopen(), "new", intentlog.Target{}, logged.option, func(o *worker.Options) { o.Targets = nil }))
			time.Sleep(3 * time.Hour)
			require.NotEmpty(t, logged.with(`level=WARN msg="pending action not polled" target=bank`))
			require.Equal(t, keepsRunning, len(logged.with("level=ERROR")) == 0)
			require.LessOrEqual(t, len(logged.with("")), 4)
		})
	}
}

// FindTarget fails twice, hours apart, and a poll in between has ended the first action.
func TestTargetFoundAgainEndsTheFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		web := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
			if r.Method == http.MethodPost {
				return reply(200, payout("po_1", "processing"))(), nil
			}
			return reply(200, payout("po_1", "paid"))(), nil
		}}

		var logged logLines
		var isBroken atomic.Bool
		w := open(t, memstore.New(nil), "w", intentlog.Target{}, logged.option, func(o *worker.Options) {
			o.Targets = nil
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
				if isBroken.Load() {
					return intentlog.Target{}, errReset
				}
				return web.target(polled(payouts())), nil
			}
		})
		startRun(t, w)

		for i := range 2 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.ErrorIs(t, err, receipt.ErrPending)
			isBroken.Store(true)
			time.Sleep(20 * time.Minute)
			isBroken.Store(false)
			time.Sleep(2 * time.Hour)
		}
		require.Len(t, logged.with(`level=WARN msg="pending action not polled"`), 2)
		require.Empty(t, logged.with(`level=ERROR msg="pending action not polled"`))
	})
}

func TestOccasionalPollFailureIsNoError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logged logLines
		var polls atomic.Int32
		startPayouts(t, 1, &logged, func(id string) *http.Response {
			if polls.Add(1)%2 == 0 {
				return status(500)
			}
			return reply(200, payout(id, "processing"))()
		})

		time.Sleep(4 * time.Hour)
		require.NotEmpty(t, logged.with("level=WARN"))
		require.Empty(t, logged.with("level=ERROR"))
	})
}

// Without its target, a pending action can't be polled at all.
func TestFailingFindTargetGetsLouder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged logLines
		var isBroken atomic.Bool
		target := answering(accepted).target(polled(payouts()))
		w := open(t, memstore.New(nil), "w", target, logged.option, func(o *worker.Options) {
			o.Targets = nil
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
				if isBroken.Load() {
					return intentlog.Target{}, errors.New("the vault is sealed")
				}
				return target, nil
			}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, receipt.ErrPending)

		isBroken.Store(true)
		startRun(t, w)
		time.Sleep(30 * time.Minute)
		require.Len(t, logged.with("FindTarget failed"), 2)
		require.Len(t, logged.with(`level=ERROR msg="FindTarget failed" target=bank`), 1)
	})
}

// The test replaces the default logger, so it must not be parallel.
func TestNilLoggerUsesDefault(t *testing.T) {
	var logged logLines
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)

	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, openFile(t, filepath.Join(t.TempDir(), "log.db")), "w", svc.target(receipt.Contract{}))
		startRun(t, w)
		require.NoError(t, w.Enqueue(t.Context(), "healthy", "charge", pay(1)))
		time.Sleep(time.Minute)
		require.Empty(t, logged.with(""))

		svc.next(loseResponse)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(time.Minute)
		require.Len(t, logged.with("WARN action held action=order/charge"), 1)
	})
}
