package flussstore_test

// The tests of this file are about what monitoring and the console tell an operator, above all in
// a process that doesn't do the work.

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// A Prometheus with a timeout of five seconds must still get the metric that reports the outage.
func TestStatsFailsInOutage(t *testing.T) {
	t.Parallel()
	outages := map[string]func(*flusstest.Fake){
		"stopped": func(fake *flusstest.Fake) {
			fake.Stop(0)
			fake.Stop(1)
		},
		"frozen": func(fake *flusstest.Fake) { fake.SetHook(freeze("")) },
	}
	for name, begin := range outages {
		for _, process := range []string{"running", "scraped before", "never scraped"} {
			t.Run(name+", "+process, func(t *testing.T) {
				onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
					w := workerOn(t, st, "shop", nil)
					defer w.Close()
					switch process {
					case "running":
						go w.Run(t.Context())
					case "scraped before":
						_, err := w.Stats(t.Context())
						require.NoError(t, err)
					}
					time.Sleep(5 * time.Second)

					begin(fake)
					for range 10 {
						begun := time.Now()
						_, err := w.Stats(t.Context())
						require.ErrorContains(t, err, "no bucket can be read")
						require.LessOrEqual(t, time.Since(begun), 4*time.Second)
						time.Sleep(15 * time.Second)
					}

					fake.SetHook(nil)
					fake.Start(0)
					fake.Start(1)
					time.Sleep(15 * time.Second)
					_, err := w.Stats(t.Context())
					require.NoError(t, err)
				})
			})
		}
	}
}

// Every poll times out, so the client keeps looking up the leaders, even at servers to which it has
// no connection yet. The scrapes come at all phases of that.
func TestStatsOnSlowServer(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{1200 * time.Millisecond, 3 * time.Second} {
		for _, runs := range []bool{false, true} {
			withFake(t, flusstest.FakeOptions{Tablets: 3}, func(t *testing.T, fake *flusstest.Fake) {
				w := workerOn(t, mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial}), "shop", nil)
				defer w.Close()
				if runs {
					go w.Run(t.Context())
				}
				_, err := w.Stats(t.Context())
				require.NoError(t, err)

				fake.SetHook(func(flusstest.Request) flusstest.Action { return flusstest.Action{Delay: delay} })
				defer fake.SetHook(nil)
				for range 100 {
					time.Sleep(rand.N(5 * time.Second))
					_, err := w.Stats(t.Context())
					require.NoError(t, err, "delay %v, Run %v", delay, runs)
				}
			})
		}
	}
}

// The process learns of the new leader only when a request to the frozen one times out.
func TestStatsAfterFailover(t *testing.T) {
	withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		fake.Move(logPath, 0, 0)
		w := workerOn(t, st, "shop", nil)
		_, err := w.Stats(t.Context())
		require.NoError(t, err)

		fake.SetHook(freeze(fake.Tablet(0)))
		fake.Move(logPath, 0, 1)
		_, err = w.Stats(t.Context())
		require.NoError(t, err)
	})
}

func TestStatsWithDeadBucket(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		w := workerOn(t, st, "shop", nil)
		defer w.Close()
		late := workerOn(t, another(t, fake), "late", nil)
		for b := range 2 {
			require.NoError(t, w.Enqueue(t.Context(), jobIn(b, 0), "pay", intent.POST("bank", "/", 1)))
		}
		watcher := workerOn(t, another(t, fake), "watcher", nil)
		_, err := watcher.Stats(t.Context())
		require.NoError(t, err)
		_, err = st.Due(t.Context(), store.Polls, 1, time.Minute, nil)
		require.NoError(t, err)

		fake.Move(logPath, 0, -1)
		stats, err := w.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, stats.Active, "it uses the last known state")

		_, err = late.Stats(t.Context())
		require.ErrorContains(t, err, "count: ", "a bucket that was never read must not count as empty")
		_, err = watcher.Stats(t.Context())
		require.ErrorContains(t, err, "count: ", "this process doesn't follow the log")
	})
}

// Every alert about jobs can come from a process that only watches.
func TestStatsOfAnotherWorker(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		watcher := workerOn(t, another(t, fake), "watcher", nil)
		lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, errors.New("response lost")
		}
		w := workerOn(t, st, "shop", intentlog.Targets{"bank": {Send: lose}})
		defer w.Close()

		// The fifth failure opens the breaker, which holds back the rest.
		first := time.Now()
		for n := range 5 {
			require.ErrorAs(t, do(t.Context(), w, fmt.Sprint("lost-", n), "pay"), new(*intentlog.HeldError))
			time.Sleep(time.Second)
		}
		enqueued := time.Now()
		for n := range 3 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("waiting-", n), "pay", intent.POST("bank", "/", 1)))
		}
		time.Sleep(time.Minute) // Both workers send a heartbeat.

		stats, err := watcher.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, []worker.HeldStats{{Target: "bank", Reason: receipt.ReasonTransport, Held: 5}}, stats.Holds)
		require.WithinDuration(t, first, stats.Oldest, 0)

		require.Len(t, stats.Backlog, 1)
		require.Equal(t, 3, stats.Backlog[0].Jobs)
		require.WithinDuration(t, enqueued, stats.Backlog[0].Oldest, time.Second)

		require.Len(t, stats.Breakers, 1)
		require.Equal(t, "shop", stats.Breakers[0].Worker)
		require.Equal(t, 3, stats.Breakers[0].Waiting)
	})
}

// A bank is a service that pays at once, unless one of its fields says otherwise.
type bank struct {
	isForbidden atomic.Bool // it answers 403 to everything
	isPending   bool        // it accepts requests, and never finishes them
	lookups     atomic.Int32
}

func (b *bank) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		b.lookups.Add(1)
	}

	status := http.StatusOK
	body := `{"id":"po_1","status":"paid"}`
	switch {
	case b.isForbidden.Load():
		status = http.StatusForbidden
		body = `{}`
	case b.isPending:
		body = `{"id":"po_1","status":"processing"}`
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func (b *bank) targets() intentlog.Targets {
	return intentlog.Targets{"bank": {Base: "https://bank.example", Transport: b, Contract: receipt.Contract{
		KeyTTL: 48 * time.Hour, Reference: "id", Lookup: lookuptest.Trusting("/payouts?ref="), PollInterval: time.Minute,
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "processing": receipt.ErrPending}),
	}}}
}

// visit returns a page of the console for st, after posting the form if there is one. w may be nil.
func visit(t *testing.T, st store.WorkerStore, w *worker.Worker, path string, form url.Values) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	if form != nil {
		r = httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	answer := httptest.NewRecorder()
	webui.Handler(st, w, webui.Options{User: func(*http.Request) string { return "ada" }}).ServeHTTP(answer, r)
	require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
	return html.UnescapeString(answer.Body.String())
}

// An incident is a 403 that has held the job "order" for so long that its next check is far away.
// The operator has just fixed the permissions.
type incident struct {
	bank
	fake    *flusstest.Fake
	st      *flussstore.Store
	w       *worker.Worker
	stopRun context.CancelFunc
}

func withIncident(t *testing.T, f func(*testing.T, *incident)) {
	t.Helper()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		in := &incident{fake: fake, st: st}
		in.isForbidden.Store(true)
		in.w = workerOn(t, st, "shop", in.targets())
		defer in.w.Close()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		in.stopRun = stop
		go in.w.Run(ctx)

		require.ErrorAs(t, do(t.Context(), in.w, "order", "pay"), new(*intentlog.HeldError))
		for begun := time.Now(); ; time.Sleep(time.Minute) {
			held, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			if held[0].Wait > 5*time.Minute && time.Since(begun) > 10*time.Minute {
				break
			}
		}
		in.isForbidden.Store(false)
		f(t, in)
	})
}

// isPaid reports whether the job's action is confirmed ten seconds from now.
func (in *incident) isPaid(t *testing.T) bool {
	time.Sleep(10 * time.Second)
	_, err := recovery.Receipt(t.Context(), another(t, in.fake), "order", "pay")
	return err == nil
}

var (
	checkJob  = url.Values{"id": {"order"}}
	checkList = url.Values{"scope": {"all"}, "shown": {"1"}}
)

func TestCheckFromAnotherProcess(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		st := another(t, in.fake)
		web := workerOn(t, st, "web", in.targets())
		for _, page := range []string{
			visit(t, st, nil, "/check", checkJob),
			visit(t, st, nil, "/check", checkList),
			visit(t, st, web, "/check", checkList),
		} {
			require.Contains(t, page, "No check was requested. On Fluss")
			require.Contains(t, page, "(the one that calls Run), or restart that process")
			require.NotContains(t, page, "A running worker will")
		}
		require.False(t, in.isPaid(t))

		require.Contains(t, visit(t, st, web, "/check", checkJob), "Checked just now.", "a worker checks one job by itself")
		require.True(t, in.isPaid(t))
	})
}

func TestCheckInRunningProcess(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		require.Contains(t, visit(t, in.st, in.w, "/check", checkList), "1 check requested")
		require.True(t, in.isPaid(t))
	})
}

// A process may stop Run and live on, as when it loses an election.
func TestCheckAfterRunHasStopped(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		in.stopRun()
		time.Sleep(2 * time.Minute)
		require.Contains(t, visit(t, in.st, in.w, "/check", checkList), "No check was requested.")
	})
}

// The console and intentctl name a restart as a way to get a check.
func TestRestartChecksHolds(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		require.NoError(t, in.w.Close())
		require.NoError(t, in.st.Checkpoint(t.Context()))

		w := workerOn(t, another(t, in.fake), "shop", in.targets())
		defer w.Close()
		go w.Run(t.Context())
		require.True(t, in.isPaid(t))
	})
}

func TestBehindInAnotherProcess(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		const warning = "behind. It may only seem so, because Fluss doesn't record a check that finds nothing new."
		st := another(t, in.fake)
		web := workerOn(t, st, "web", nil)
		require.Contains(t, visit(t, st, nil, "/", nil), warning)
		require.NotContains(t, visit(t, in.st, in.w, "/", nil), "behind")

		// Now processing really is behind, although the web server still sends heartbeats.
		require.NoError(t, in.w.Close())
		time.Sleep(time.Minute)
		page := visit(t, st, web, "/", nil)
		require.Contains(t, page, warning)
		require.Contains(t, page, "is a worker or a recovery loop running?")
	})
}

// Every process can tell how long an enqueued request has waited, so that warning has no caveat.
func TestBacklogInAnotherProcess(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		require.NoError(t, workerOn(t, st, "web", nil).Enqueue(t.Context(), "order", "pay", intent.POST("bank", "/", 1)))
		time.Sleep(10 * time.Minute)
		require.Contains(t, visit(t, another(t, fake), nil, "/", nil), "processing is 10 min behind. The target's limits")
	})
}

func TestNextCheckInAnotherProcess(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		b := &bank{isPending: true}
		w := workerOn(t, st, "shop", b.targets())
		defer w.Close()
		go w.Run(t.Context())
		require.ErrorIs(t, do(t.Context(), w, "order", "pay"), receipt.ErrPending)
		time.Sleep(10 * time.Minute)
		require.Greater(t, b.lookups.Load(), int32(2))

		other := another(t, fake)
		for _, path := range []string{"/job?id=order", "/list?state=pending"} {
			require.Regexp(t, `Next check\W.{0,20}not recorded on Fluss`, visit(t, other, nil, path, nil))
			require.Regexp(t, `Next check\W.{0,20}00:1\d UTC`, visit(t, st, w, path, nil))
		}
		require.NotContains(t, visit(t, other, nil, "/export?state=pending&as=json", nil), "next_check")
		require.Contains(t, visit(t, st, w, "/export?state=pending&as=json", nil), "next_check")
	})
}

// A change of leader takes up to a minute, during which Stats fails.
func TestConsoleAnswersWithoutLeader(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		for b := range 2 {
			in.fake.Move(logPath, b, -1)
		}
		_, err := in.w.Stats(t.Context())
		require.Error(t, err)

		begun := time.Now()
		require.Contains(t, visit(t, in.st, in.w, "/list", nil), "1 request on hold")
		require.LessOrEqual(t, time.Since(begun), 6*time.Second, "a second for each read of the page, including its dry run")
	})
}
