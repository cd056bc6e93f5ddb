package flussstore_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// hold pays for some jobs at a bank whose responses get lost, and returns how many payments the
// bank has made.
func hold(t *testing.T, st *flussstore.Store, jobs ...string) (paid int) {
	t.Helper()
	bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		paid++
		return nil, io.ErrUnexpectedEOF
	}}
	for _, job := range jobs {
		_, err := recovery.Send(t.Context(), st, intent.POST("bank", "/", 1).WithAction(job, "pay"), bank, nil)
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}
	return paid
}

// get returns the answer of a console without a worker.
func get(t *testing.T, st *flussstore.Store, path string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	webui.Handler(st, nil, webui.Options{}).ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	return answer
}

// exported returns the number of holds in a console's export.
func exported(t *testing.T, st *flussstore.Store) int {
	t.Helper()
	return strings.Count(visit(t, st, nil, "/export?as=json", nil), `"job":`)
}

// The console last read the log when it had four of its nine holds.
func TestIdleConsoleInOutage(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(*flusstest.Fake){
		"stopped":   func(fake *flusstest.Fake) { fake.Stop(1) },
		"frozen":    func(fake *flusstest.Fake) { fake.SetHook(freeze(fake.Tablet(1))) },
		"no leader": func(fake *flusstest.Fake) { fake.Move(logPath, 1, -1) },
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				console := another(t, fake)
				paid := hold(t, st, jobIn(0, 0), jobIn(0, 1), jobIn(1, 0), jobIn(1, 1))
				require.Equal(t, paid, exported(t, console))
				paid += hold(t, st, jobsByBucket()[1][2:7]...)

				begin(fake)
				for _, path := range []string{"/job?id=" + jobIn(1, 6), "/job?id=" + jobIn(1, 0), "/", "/list", "/export", "/export?as=json"} {
					require.Equal(t, http.StatusServiceUnavailable, get(t, console, path).Code, path)
				}
				visit(t, console, nil, "/job?id="+jobIn(0, 0), nil) // Its bucket is reachable.

				fake.SetHook(nil)
				fake.Start(1)
				fake.Move(logPath, 1, 1)
				require.Equal(t, paid, exported(t, console))
				require.Equal(t, http.StatusNotFound, get(t, console, "/job?id=unknown").Code)
			})
		})
	}
}

// None of these is an outage, so the console shows neither an error nor an old state.
func TestIdleConsoleWaitsForServer(t *testing.T) {
	for name, disturb := range map[string]func(*flusstest.Fake){
		"slow": func(fake *flusstest.Fake) {
			fake.SetHook(func(flusstest.Request) flusstest.Action { return flusstest.Action{Delay: 2 * time.Second} })
		},
		"restarted": func(fake *flusstest.Fake) {
			fake.Stop(1)
			time.AfterFunc(12*time.Second, func() { fake.Start(1) })
		},
		"frozen and replaced": func(fake *flusstest.Fake) {
			fake.SetHook(freeze(fake.Tablet(1)))
			fake.Move(logPath, 1, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				console := another(t, fake)
				require.Zero(t, exported(t, console))
				hold(t, st, jobIn(1, 0))

				disturb(fake)
				require.Contains(t, visit(t, console, nil, "/job?id="+jobIn(1, 0), nil), "Did Bank do this?")
			})
		})
	}
}

func TestAnswerFromMemory(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		hold(t, st, jobIn(1, 0))
		follower := another(t, fake)
		_, err := follower.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		hold(t, st, jobIn(1, 1))

		fake.Move(logPath, 1, -1)
		view := func(job string) error {
			h, err := follower.View(t.Context(), job)
			require.Equal(t, err == nil, h.Events > 0, job)
			return err
		}
		require.NoError(t, view(jobIn(1, 0)))
		require.Error(t, view(jobIn(1, 1)), "memory doesn't show that a job is missing")

		time.Sleep(time.Minute)
		require.Error(t, view(jobIn(1, 0)), "the store has stopped calling Due")
	})
}

// The server goes down after the console has listed the jobs, and before it has read them.
func TestOutageDuringExport(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		for n := range 100 {
			hold(t, st, fmt.Sprint("order-", n))
		}
		console := another(t, fake)
		require.Equal(t, 100, exported(t, console))

		var fetches atomic.Int64
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			return flusstest.Action{DropRequest: r.API == wire.API_FETCH_LOG && fetches.Add(1) > 20}
		})
		begun := time.Now()
		require.Contains(t, get(t, console, "/export").Body.String(), "deadline exceeded")
		require.Less(t, time.Since(begun), time.Minute)
	})
}
