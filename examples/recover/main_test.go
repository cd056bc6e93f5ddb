package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// TestMain runs the example or runWorker if the test binary was started as a child process.
func TestMain(m *testing.M) {
	switch os.Getenv("ROLE") {
	case "loop":
		main()
	case "worker":
		if err := runWorker(context.Background(), os.Args[2], os.Args[4]); err != nil {
			panic(err)
		}
	default:
		m.Run()
	}
}

// runWorker does the same as the example, with a Worker.
func runWorker(ctx context.Context, file, url string) error {
	log, err := sqlitestore.Open(ctx, file, nil)
	if err != nil {
		return err
	}
	defer log.Close()
	withLookup := contract
	withLookup.Lookup = lookup
	w, err := worker.Open(ctx, expiredLeases{log}, &worker.Options{WorkerID: "w", Targets: intentlog.Targets{"desk": {Base: url, Contract: withLookup}}})
	if err != nil {
		return err
	}
	defer w.Close()
	for _, job := range jobs {
		if _, err := w.Do(ctx, job, "ticket", intent.POST("desk", "/tickets", map[string]string{"subject": "The printer is on fire"})); err != nil {
			return err
		}
	}
	return nil
}

// expiredLeases is a log whose clock is past the lease of any claim, so that the test doesn't have
// to wait.
type expiredLeases struct{ store.WorkerStore }

func (s expiredLeases) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.WorkerStore.Load(ctx, job)
	h.Now = h.Now.Add(time.Minute)
	return h, err
}

const wantOutput = `level=WARN msg="not created yet" error="action case-1/ticket is held (transport): status 504"
level=WARN msg="not created yet" error="action case-2/ticket is held (transport): status 504"
level=WARN msg="not created yet" error="action case-3/ticket is held (transport): status 504"
level=INFO msg=recovery decision="case-1/ticket: Reconcile" error=<nil>
level=INFO msg=recovery decision="case-2/ticket: Retry" error=<nil>
level=INFO msg=recovery decision="case-3/ticket: HoldUnknown (transport); lookup failed: transport, status 504" error="action case-3/ticket is held (transport): status 504"
level=INFO msg=recovery decision="case-3/ticket: Retry" error=<nil>
`

func TestRun(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(t.Context(), []string{"-interval", "10ms"}, &out))
	require.Equal(t, wantOutput, out.String())
}

func TestRunOnFluss(t *testing.T) {
	testenv.Long(t)
	var out strings.Builder
	flusstest.RetryMissedTables(t, func() error {
		out.Reset()
		return run(t.Context(), []string{"-fluss", flusstest.SharedCluster(t).Bootstrap()}, &out)
	})
	require.Equal(t, wantOutput, out.String())
}

// The first program is killed at each of its requests, before and after the service has handled it.
// A second program then finishes the work. Each uses either package recovery or a Worker.
func TestKilledAtEachStep(t *testing.T) {
	// The first request for each of the first two cases fails, so there are lookups and a retry.
	const requests = 6
	for _, programs := range [][2]string{{"loop", "loop"}, {"loop", "worker"}, {"worker", "loop"}} {
		for step := range 2 * requests {
			t.Run(fmt.Sprint(programs[0], "_then_", programs[1], "/", step), func(t *testing.T) {
				t.Parallel()
				service := &helpDesk{}
				barrier := proctest.NewBarrier()
				var count atomic.Int32
				var repeated atomic.Bool
				posted := &sync.Map{}
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					body, _ := io.ReadAll(r.Body)
					r.Body = io.NopCloser(bytes.NewReader(body))
					n := int(count.Add(1)) - 1
					key := keyOf(r)
					_, again := posted.LoadOrStore(key, true)
					isLost := (n == step/2 && step%2 == 0) || (!again && key == "case-2/ticket")
					reply := httptest.NewRecorder()
					if !isLost {
						repeated.CompareAndSwap(false, r.Method == http.MethodPost && service.has(key))
						service.ServeHTTP(reply, r)
					}
					if n == step/2 {
						defer barrier.Pass()()
					}
					if !again && key != "case-3/ticket" {
						reply.Code = http.StatusGatewayTimeout
					}
					w.WriteHeader(reply.Code)
					_, _ = reply.Body.WriteTo(w)
				}))
				defer server.Close()
				file := filepath.Join(t.TempDir(), "intents.db")
				start := func(role string) *proctest.Child {
					child, err := proctest.Start([]string{"ROLE=" + role, "TMPDIR=" + filepath.Dir(file)}, os.Args[0], "-log", file, "-desk", server.URL, "-interval", "10ms")
					require.NoError(t, err)
					t.Cleanup(child.Close)
					return child
				}

				first := start(programs[0])
				require.NoError(t, first.Reached(t.Context(), barrier))
				require.NoError(t, first.Kill())
				barrier.Open()
				require.NoError(t, barrier.Left(t.Context()))
				status, stderr, err := start(programs[1]).Exited(t.Context())
				require.NoError(t, err)
				require.Zero(t, status, stderr)

				require.ElementsMatch(t, []string{"case-1/ticket", "case-2/ticket", "case-3/ticket"}, service.tickets)
				require.False(t, repeated.Load(), "the lookup finds a ticket, so it is not requested again")
				log, err := sqlitestore.Open(t.Context(), file, nil)
				require.NoError(t, err)
				defer log.Close()
				for _, job := range jobs {
					require.NoError(t, deskClient{url: server.URL, log: log}.createTicket(t.Context(), job, "The printer is on fire"))
				}
				require.Len(t, service.tickets, 3)
			})
		}
	}
}

func (d *helpDesk) has(key string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.tickets, key)
}

func TestLookup(t *testing.T) {
	in := intent.POST("desk", "/tickets", 1).WithAction("case-1", "ticket")
	ticket := func(key string, payload []byte) string {
		return fmt.Sprintf(`{"id":"T-1","result":"created","key":%q,"sha256":%q}`, key, intent.Digest(payload))
	}
	lookuptest.Check(t, lookuptest.Example{
		Contract:     contract,
		Lookup:       lookup,
		Intent:       in,
		Absent:       lookuptest.Answer{Status: 404, Body: `{"error":"no_such_ticket"}`},
		Own:          ticket("case-1/ticket", in.Payload),
		OtherAction:  ticket("case-2/ticket", in.Payload),
		OtherContent: ticket("case-1/ticket", nil),
	})

	for name, row := range map[string]struct {
		status int
		body   string
		want   recovery.Kind
	}{
		"refused":     {200, strings.Replace(ticket("case-1/ticket", in.Payload), "created", "refused", 1), recovery.Rejected},
		"bad_request": {400, `{}`, recovery.HoldUnknown},
		"only_an_id":  {200, `{"id":"T-1"}`, recovery.HoldUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(row.status)
				fmt.Fprint(w, row.body)
			}))
			defer server.Close()

			log := memstore.New(nil)
			_, err := recovery.Record(t.Context(), log, in, intentlog.Target{Contract: contract}, nil)
			require.NoError(t, err)
			targets := intentlog.Targets{"desk": {Base: server.URL, Contract: contract}}
			decisions, err := recovery.Recover(t.Context(), log, lookup, &recovery.Options{Targets: targets, Alone: true})
			require.NoError(t, err)
			require.Equal(t, row.want, decisions[0].Kind)
		})
	}
}

// net/http must not resend a request or follow a redirect on its own, because the second response
// would be mistaken for the outcome of the first request.
func TestOneRequestForEachClaim(t *testing.T) {
	for name, first := range map[string]http.HandlerFunc{
		"connection_lost": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"redirect":        func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) },
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Idempotency-Key") == "case-2/ticket" && requests.Add(1) == 1 {
					first(w, r)
					return
				}
				new(helpDesk).ServeHTTP(w, r)
			}))
			defer server.Close()
			client := deskClient{url: server.URL, log: memstore.New(nil)}
			require.NoError(t, client.createTicket(t.Context(), "case-1", "leaves an idle connection"))
			require.Error(t, client.createTicket(t.Context(), "case-2", "The printer is on fire"))
			require.EqualValues(t, 1, requests.Load())
		})
	}
}

// passCounter is a log that reports each pass of recovery, and fails the first one.
type passCounter struct {
	store.Store
	passes chan struct{}
	failed atomic.Bool
}

func (s *passCounter) Scan(ctx context.Context, all bool, each func(store.History) error) error {
	select {
	case s.passes <- struct{}{}:
	default:
	}

	failedBefore := s.failed.Swap(true)
	if !failedBefore {
		return errors.New("the log is unreachable")
	}
	return s.Store.Scan(ctx, all, each)
}

// startRecovering returns a client whose loop runs until the test ends.
func startRecovering(t *testing.T, desk http.HandlerFunc) (_ deskClient, passes <-chan struct{}) {
	server := httptest.NewServer(desk)
	t.Cleanup(server.Close)
	log := &passCounter{Store: memstore.New(nil), passes: make(chan struct{})}
	client := deskClient{url: server.URL, log: log, logger: slog.New(slog.DiscardHandler)}

	var loop sync.WaitGroup
	loop.Go(func() { client.keepRecovering(t.Context(), time.Millisecond) })
	t.Cleanup(loop.Wait)
	return client, log.passes
}

func TestUnavailableOnce(t *testing.T) {
	desk := &helpDesk{}
	var requests atomic.Int32
	client, _ := startRecovering(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		desk.ServeHTTP(w, r)
	})

	require.ErrorAs(t, client.createTicket(t.Context(), "case-1", "Help"), new(*intentlog.HeldError))
	require.Eventually(t, func() bool { return desk.has("case-1/ticket") }, time.Minute, time.Millisecond)
}

func TestLoopSkipsRequestInFlight(t *testing.T) {
	barrier := proctest.NewBarrier()
	var requests atomic.Int32
	client, passes := startRecovering(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			barrier.Pass()()
		}
		new(helpDesk).ServeHTTP(w, r)
	})

	created := make(chan error)
	go func() { created <- client.createTicket(t.Context(), "case-1", "Help") }()
	require.NoError(t, barrier.Reached(t.Context()))
	for range 3 {
		<-passes
	}
	barrier.Open()

	require.NoError(t, <-created)
	require.EqualValues(t, 1, requests.Load())
}

func recoverOnce(t *testing.T, c deskClient) error {
	return recovery.RunOnce(t.Context(), c.log, lookup, c.recoveryOptions())
}

// A request has been failing for two hours. Nobody has to decide anything, but somebody has to
// know.
func TestStallIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		client := deskClient{url: "http://127.0.0.1:1", log: memstore.New(nil), logger: slog.New(slog.NewTextHandler(&logged, nil))}
		require.Error(t, client.createTicket(t.Context(), "case-1", "Help"))
		require.NoError(t, recoverOnce(t, client))
		require.NotContains(t, logged.String(), "ERROR")

		time.Sleep(2 * time.Hour)
		require.NoError(t, recoverOnce(t, client))
		require.Contains(t, logged.String(), "level=ERROR msg=stalled")
	})
}

// overtaken is a log in which another process acts right after each scan.
type overtaken struct {
	store.Store
	other func()
}

func (s overtaken) Scan(ctx context.Context, all bool, each func(store.History) error) error {
	defer s.other()
	return s.Store.Scan(ctx, all, each)
}

func TestOutdatedDecisionIsSilent(t *testing.T) {
	server := httptest.NewServer(new(helpDesk))
	defer server.Close()
	log := memstore.New(nil)
	other := deskClient{url: "http://127.0.0.1:1", log: log, logger: slog.New(slog.DiscardHandler)}
	require.Error(t, other.createTicket(t.Context(), "case-1", "Help"))
	other.url = server.URL

	var logged strings.Builder
	client := deskClient{url: server.URL, logger: slog.New(slog.NewTextHandler(&logged, nil))}
	client.log = overtaken{log, func() { require.NoError(t, recoverOnce(t, other)) }}
	require.NoError(t, recoverOnce(t, client))
	require.NoError(t, client.createTicket(t.Context(), "case-1", "Help"))
	require.Empty(t, logged.String())
}

// A shutdown lets the request in flight finish, and starts no other.
func TestShutdown(t *testing.T) {
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	desk := &helpDesk{}
	server := httptest.NewServer(desk)
	defer server.Close()

	// The shutdown begins while the first ticket is being recorded.
	log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		shutDown()
		return nil, nil
	}})
	c := deskClient{url: server.URL, log: log}
	require.NoError(t, c.createTicket(ctx, "case-1", "Help"))
	require.ErrorIs(t, c.createTicket(ctx, "case-2", "Help"), context.Canceled)
	require.Equal(t, []string{"case-1/ticket"}, desk.tickets)
}
