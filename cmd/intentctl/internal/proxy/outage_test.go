package proxy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// simulation is a proxy with one target, "bank", whose connections are all in memory, so that it
// can run in the simulated time of synctest.
type simulation struct {
	t        *testing.T
	log      store.WorkerStore
	client   *http.Transport
	respond  func(*http.Request) (status int, header http.Header)
	requests atomic.Int32 // that reached the bank
	stop     func()
}

func simulate(t *testing.T, respond func(*http.Request) (int, http.Header)) *simulation {
	s := &simulation{t: t, log: memstore.New(nil), respond: respond}
	config := minimalConfig(t)
	target := config.targets["bank"]
	target.Transport = s
	config.targets["bank"] = target

	listener := pipenet.New(t)
	s.client = &http.Transport{DisableKeepAlives: true, DialContext: listener.Dial}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- serve(ctx, s.log, config, listener, slog.New(slog.DiscardHandler)) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(s.stop)
	return s
}

// RoundTrip plays the bank.
func (s *simulation) RoundTrip(req *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	status, header := s.respond(req)
	if err := req.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

// pay sends a job's request to the proxy, and returns the response's status, outcome, reason and
// Retry-After.
func (s *simulation) pay(job string) string {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://proxy/bank/payouts", strings.NewReader("{}"))
	if err != nil {
		return err.Error()
	}
	req.Header = http.Header{tokenHeader: {"t"}, actionHeader: {job + "/pay"}}

	resp, err := s.client.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)

	h := resp.Header
	return strings.TrimSpace(fmt.Sprintln(resp.StatusCode, h.Get(worker.OutcomeHeader), h.Get(reasonHeader), h.Get("Retry-After")))
}

func (s *simulation) events(job string) int {
	h, err := s.log.Load(s.t.Context(), job)
	require.NoError(s.t, err)
	return len(h.Records)
}

func TestRedeliveriesObeyRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		retryAfterEnd := time.Now().Add(300 * time.Second)
		s := simulate(t, func(*http.Request) (int, http.Header) {
			if time.Now().Before(retryAfterEnd) {
				return http.StatusTooManyRequests, http.Header{"Retry-After": {"300"}}
			}
			return http.StatusCreated, http.Header{}
		})

		require.Equal(t, "503 held throttled 10", s.pay("1"))
		events := s.events("1")
		for range 200 {
			time.Sleep(time.Second)
			require.Equal(t, "503 held throttled 10", s.pay("1"))
		}
		require.Equal(t, "503 held throttled 10", s.pay("2"), "the Retry-After applies to the whole target")
		require.EqualValues(t, 1, s.requests.Load())
		require.Equal(t, events, s.events("1"), "redeliveries don't grow the log")

		time.Sleep(time.Until(retryAfterEnd) + time.Minute)
		require.EqualValues(t, 3, s.requests.Load(), "the proxy sends both requests by itself")
		require.Equal(t, "201 confirmed", s.pay("1"))
		require.Equal(t, "201 confirmed", s.pay("2"))
		require.EqualValues(t, 3, s.requests.Load())
	})
}

func TestBreakerOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isUp atomic.Bool
		s := simulate(t, func(*http.Request) (int, http.Header) {
			if isUp.Load() {
				return http.StatusCreated, http.Header{}
			}
			return http.StatusServiceUnavailable, http.Header{}
		})

		// The bank has no keys, so each request that fails needs an operator: there is no
		// Retry-After.
		for i := range 5 {
			require.Equal(t, "503 held transport", s.pay(fmt.Sprint("early-", i)))
		}

		// The breaker is open now. Of a hundred more requests, only the probes are sent.
		answers := make([]string, 100)
		var clients sync.WaitGroup
		for i := range answers {
			clients.Go(func() { answers[i] = s.pay(fmt.Sprint("late-", i)) })
		}
		clients.Wait()

		var unsent []string
		for i, answer := range answers {
			if answer != "503 held transport" {
				require.Equal(t, "503 held unreachable 10", answer)
				unsent = append(unsent, fmt.Sprint("late-", i))
			}
		}
		require.Greater(t, len(unsent), 90)
		require.EqualValues(t, 105-len(unsent), s.requests.Load())

		isUp.Store(true)
		time.Sleep(10 * time.Minute)
		for _, job := range unsent {
			require.Equal(t, "201 confirmed", s.pay(job))
		}
		require.EqualValues(t, 105, s.requests.Load(), "each request was sent once")
	})
}

// Worker.Close would cancel a request after 23 seconds, although the target's timeout hasn't
// passed.
func TestStopWaitsForSlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, func(*http.Request) (int, http.Header) {
			time.Sleep(55 * time.Second)
			return http.StatusCreated, http.Header{}
		})

		answer := make(chan string)
		go func() { answer <- s.pay("1") }()
		time.Sleep(time.Second)
		s.stop()
		require.Equal(t, "201 confirmed", <-answer)
	})
}

func TestStopHasDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		s := simulate(t, func(*http.Request) (int, http.Header) {
			<-release // It ignores its context.
			return http.StatusCreated, http.Header{}
		})

		go s.pay("1")
		time.Sleep(time.Second)
		begun := time.Now()
		s.stop()
		require.LessOrEqual(t, time.Since(begun), shutdownTimeout+3*time.Second)
	})
}
