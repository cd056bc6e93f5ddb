package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// A shop is a program and its payment service, in simulated time. It recovers with either API, so
// that a test can compare them.
type shop struct {
	t       *testing.T
	log     *memstore.Store
	target  intentlog.Target
	expires time.Time // of new orders

	usesWorker    bool
	lookupTimeout time.Duration // for Recover

	// gateway sees each request first. If it returns a response, the service doesn't get the
	// request.
	gateway func(*http.Request) *http.Response

	mu       sync.Mutex
	requests []string       // the method of each
	charges  map[string]int // by key; the service doesn't deduplicate, so that every repeat shows
}

func newShop(t *testing.T) *shop {
	s := &shop{t: t, log: memstore.New(nil), charges: map[string]int{}}
	s.gateway = func(*http.Request) *http.Response { return nil }
	s.target = intentlog.Target{Base: "https://pay.example", Transport: s, Contract: receipt.Contract{
		KeyTTL:    24 * time.Hour,
		Reference: "id",
		Lookup:    lookuptest.Trusting("/charges/lookup?key="),
	}}
	return s
}

// withBothAPIs runs a test once with the tutorial's loop, and once with a Worker.
func withBothAPIs(t *testing.T, name string, test func(*testing.T, *shop)) {
	for _, api := range []string{"Recover", "Worker"} {
		t.Run(strings.TrimPrefix(name+"/"+api, "/"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.usesWorker = api == "Worker"
				test(t, s)
			})
		})
	}
}

// RoundTrip is the service. Like Gin, Flask and FastAPI, it decodes the path before it routes a
// request.
func (s *shop) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.requests = append(s.requests, r.Method)
	s.mu.Unlock()

	time.Sleep(10 * time.Millisecond)
	if resp := s.gateway(r); resp != nil || r.Context().Err() != nil {
		return resp, r.Context().Err()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	key := keyOf(r)
	switch {
	case r.Method == http.MethodPost:
		s.charges[key]++
	case s.charges[key] == 0, strings.Count(r.URL.Path, "/") > 2:
		return respond(http.StatusNotFound, "{}"), nil
	}
	return respond(http.StatusOK, fmt.Sprintf(`{"id":%q}`, key)), nil
}

func keyOf(r *http.Request) string {
	return cmp.Or(r.Header.Get("Idempotency-Key"), r.URL.Query().Get("key"), strings.TrimPrefix(r.URL.Path, "/charges/"))
}

// received returns the methods of the requests so far.
func (s *shop) received() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// place records n orders whose first request has ended with result, and returns their jobs.
func (s *shop) place(prefix string, n int, result error) (jobs []string) {
	for i := range n {
		in := charge.WithAction(fmt.Sprint(prefix, "-", i), "charge")
		in.Expires = s.expires
		claim := record(s.t, s.log, in, s.target.Contract)
		_ = claim.Finish(s.t.Context(), nil, result)
		jobs = append(jobs, claim.Job)
	}
	return jobs
}

// start recovers in the background until the test ends.
func (s *shop) start() {
	ctx := s.t.Context()
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)

	if s.usesWorker {
		w := s.openWorker()
		running.Go(func() { _ = w.Run(ctx) })
		return
	}
	running.Go(func() {
		for ctx.Err() == nil {
			if err := s.recoverOnce(ctx); ctx.Err() == nil {
				assert.NoError(s.t, err)
			}
			time.Sleep(time.Minute)
		}
	})
}

func (s *shop) openWorker() *worker.Worker {
	w, err := worker.Open(s.t.Context(), s.log, &worker.Options{Targets: s.options().Targets})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = w.Close() })
	return w
}

func (s *shop) options() *recovery.Options {
	return &recovery.Options{Targets: intentlog.Targets{"payments": s.target}, LookupTimeout: s.lookupTimeout}
}

// recoverOnce makes one pass, as a cron job would.
func (s *shop) recoverOnce(ctx context.Context) error {
	if s.usesWorker {
		w := s.openWorker()
		_, err := w.RunOnce(ctx)
		return errors.Join(err, w.Close())
	}

	decisions, err := recovery.Recover(ctx, s.log, nil, s.options())
	for _, d := range decisions {
		if claim, _ := d.Apply(ctx); claim != nil {
			_, _ = claim.Send(ctx)
		}
	}
	return err
}

func (s *shop) outcome(job string) error {
	_, err := recovery.Receipt(s.t.Context(), s.log, job, "charge")
	return err
}

func (s *shop) hold(job string) intentlog.Hold {
	s.t.Helper()
	var held *intentlog.HeldError
	require.ErrorAs(s.t, s.outcome(job), &held)
	return held.Hold
}

// requirePaidWithin waits until the jobs are confirmed, and checks that each was charged once.
func (s *shop) requirePaidWithin(limit time.Duration, jobs []string) {
	s.t.Helper()
	begun := time.Now()
	for _, job := range jobs {
		for s.outcome(job) != nil && time.Since(begun) < limit {
			time.Sleep(limit / 100)
		}
		require.NoError(s.t, s.outcome(job))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, job := range jobs {
		require.Equal(s.t, 1, s.charges[s.target.Contract.Key(job+"/charge")], job)
	}
	s.t.Logf("%d paid after %v and %d requests", len(jobs), time.Since(begun), len(s.requests))
}

// allowResend resolves a job's hold as an operator who wants its request sent again.
func (s *shop) allowResend(job string) {
	s.t.Helper()
	resend := intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "asked the service"}
	require.NoError(s.t, recovery.Resolve(s.t.Context(), s.log, s.hold(job).ID, resend))
}
