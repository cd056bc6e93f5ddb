package worker_test

import (
	"context"
	"fmt"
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

// A peer is a worker whose heartbeats a test can count and cut off. Its service takes an hour for a
// request, and has no guarantees, so a takeover shows as a hold.
type peer struct {
	*worker.Worker
	*heartbeatLog
	t *testing.T
}

type heartbeatLog struct {
	store.WorkerStore
	beats  atomic.Int32
	isDown atomic.Bool
	hangs  atomic.Bool
	freeze atomic.Bool // stops the heartbeats for an hour after the next one
	last   atomic.Pointer[store.Incarnation]
}

func (l *heartbeatLog) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	l.beats.Add(1)
	l.last.Store(&me)
	if l.hangs.Load() {
		<-ctx.Done()
	}
	if l.isDown.Load() {
		return nil, errReset
	}

	others, err := l.WorkerStore.Heartbeat(ctx, me)
	isFrozen := l.freeze.Swap(false)
	if isFrozen {
		time.Sleep(time.Hour)
	}
	return others, err
}

// untilThawed is just longer than a new peer takes to freeze and to thaw.
const untilThawed = time.Hour + 16*time.Second

func openPeer(t *testing.T, st *memstore.Store, name string) *peer {
	log := &heartbeatLog{WorkerStore: st.Reopen()}
	slow := intentlog.Target{Timeout: 2 * time.Hour, Parallel: 1000, Send: func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
		select {
		case <-time.After(time.Hour):
		case <-t.Context().Done():
		}
		return &receipt.Receipt{}, ctx.Err()
	}}
	return &peer{open(t, log, name, slow), log, t}
}

// begin leaves a request in flight for each job. It outlasts the two heartbeats that announce the
// use of a limit.
func (p *peer) begin(jobs ...string) {
	for _, job := range jobs {
		go func() { _, _ = p.Do(p.t.Context(), job, "charge", pay(1)) }()
	}
	time.Sleep(3 * time.Second)
}

// takeOver calls RunOnce, and returns how many actions it has processed.
func (p *peer) takeOver() int {
	actions, err := p.RunOnce(p.t.Context())
	require.NoError(p.t, err)
	return len(actions)
}

func manyJobs(n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, fmt.Sprint("order-", i))
	}
	return jobs
}

// A timer starts a new process every minute. For the first eleven, the silence might be an outage
// of the log.
func TestShortLivedWorkerTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		killed := openPeer(t, st, "killed")
		killed.begin("order")
		killed.isDown.Store(true)

		for minute := 1; minute <= 11; minute++ {
			time.Sleep(time.Minute)
			timer := openPeer(t, st, fmt.Sprint("timer-", minute))
			require.Equal(t, minute == 11, timer.takeOver() == 1, "minute %d", minute)
			require.NoError(t, timer.Worker.Close())
		}
		require.Equal(t, "in doubt: no_lookup", recorded(t, killed.Worker))
	})
}

// A worker that has seen the log fail gives the others half of TakeoverAfter, however long they
// were silent.
func TestNoEarlyTakeoverAfterLongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		sender := openPeer(t, st, "sender")
		observer := openPeer(t, st, "observer")
		sender.begin("order")
		sender.isDown.Store(true)
		observer.isDown.Store(true)
		time.Sleep(20 * time.Minute)

		observer.isDown.Store(false)
		for range 30 {
			require.Zero(t, observer.takeOver())
			time.Sleep(time.Second)
		}
		time.Sleep(15 * time.Second)
		require.Equal(t, 1, observer.takeOver())
	})
}

func TestThawedWorkerKeepsItsRequests(t *testing.T) {
	for name, observerAge := range map[string]time.Duration{"new observer": 2 * time.Second, "old observer": 62 * time.Second} {
		runBubble(t, name, func(t *testing.T) {
			st := memstore.New(nil)
			function := openPeer(t, st, "function")
			function.freeze.Store(true)
			time.Sleep(untilThawed - observerAge)
			observer := openPeer(t, st, "observer")
			time.Sleep(observerAge)

			function.begin(manyJobs(100)...)
			require.EqualValues(t, 3+2, function.beats.Load(), "the calls share the overdue heartbeat")

			before := observer.beats.Load()
			require.Zero(t, observer.takeOver())
			require.LessOrEqual(t, observer.beats.Load(), before+1, "the jobs share one heartbeat")
		})
	}
}

// A function thaws and sends a request, but its heartbeat fails.
func TestRecentClaimOutweighsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		function := openPeer(t, st, "function")
		function.isDown.Store(true)
		time.Sleep(time.Hour)
		function.begin("order")
		require.Zero(t, openPeer(t, st, "first").takeOver())

		// Events that others add to the job don't keep the claim alive.
		time.Sleep(time.Minute)
		timer := openPeer(t, st, "second")
		require.NoError(t, timer.Enqueue(t.Context(), "order", "tip", pay(2)))
		require.Equal(t, 1, timer.takeOver())
	})
}

// The same happens in the middle of a Job, whose claim is as old as the run.
func TestThawedJobKeepsItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		function := openPeer(t, st, "function")
		function.isDown.Store(true)
		go func() {
			_ = function.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
				time.Sleep(time.Hour)
				_, err := function.Do(ctx, "order", "charge", pay(1))
				return err
			})
		}()
		time.Sleep(time.Hour + 2*time.Second)
		require.Zero(t, openPeer(t, st, "first").takeOver())

		time.Sleep(time.Minute)
		require.Equal(t, 1, openPeer(t, st, "second").takeOver())
	})
}

func TestCallsDoNotWaitForHangingHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &heartbeatLog{WorkerStore: memstore.New(nil)}
		w := open(t, log, "w", new(fakeService).target(keysForDay))
		log.hangs.Store(true)
		defer time.Sleep(time.Minute) // The bubble must outlast the last one.
		defer log.hangs.Store(false)

		for _, job := range manyJobs(120) {
			begun := time.Now()
			_, err := w.Do(t.Context(), job, "charge", pay(1))
			require.NoError(t, err)
			require.Zero(t, time.Since(begun))
			time.Sleep(time.Second)
		}
	})
}

func TestRunOnceSendsOverdueHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		function := openPeer(t, memstore.New(nil), "function")
		function.freeze.Store(true)
		time.Sleep(untilThawed)

		before := function.beats.Load()
		function.takeOver()
		function.takeOver()
		require.Equal(t, before+1, function.beats.Load())
	})
}

func TestWaitingCallsSendFewHeartbeats(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		jobs := manyJobs(500)
		killed := openPeer(t, st, "killed")
		killed.begin(jobs...)
		killed.isDown.Store(true)
		time.Sleep(2 * time.Minute)

		observer := openPeer(t, st, "observer")
		var calls sync.WaitGroup
		for _, job := range jobs {
			calls.Go(func() { _, _ = observer.Do(t.Context(), job, "charge", pay(1)) })
		}
		calls.Wait()

		require.Len(t, mustHolds(t, observer.Worker), len(jobs))
		require.EqualValues(t, 3, observer.beats.Load(), "only those of its first 30 seconds")
	})
}

func TestListingAcceptsEarlierSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		function := openPeer(t, st, "function")
		function.isDown.Store(true)
		observer := openPeer(t, st, "observer")
		time.Sleep(time.Hour + time.Second)

		require.NoError(t, function.Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			before := observer.beats.Load()
			_, err := observer.Unfinished(t.Context())
			require.Equal(t, before, observer.beats.Load())
			return err
		}))
	})
}

// blockedLog blocks loads until resume is closed, whatever its context says.
type blockedLog struct {
	*heartbeatLog
	resume chan struct{}
}

func (l blockedLog) Load(ctx context.Context, job string) (store.History, error) {
	<-l.resume
	return l.heartbeatLog.Load(context.WithoutCancel(ctx), job)
}

// A call outlives Close, and then finds the claim of a process that it doesn't know.
func TestNoHeartbeatAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		log := blockedLog{&heartbeatLog{WorkerStore: st.Reopen()}, make(chan struct{})}
		w := open(t, log, "closing", new(fakeService).target(keysForDay))
		go func() { _, _ = w.RunOnce(t.Context(), "order") }()
		synctest.Wait()
		require.Error(t, w.Close())

		openPeer(t, st, "other").begin("order")
		close(log.resume)
		synctest.Wait()
		require.True(t, log.last.Load().Closed)
	})
}
