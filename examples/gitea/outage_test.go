//go:build unix

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// A filer is a program that files tickets through a gateway.
type filer struct {
	*tracker
	file    func(job string) error
	recover func() error
}

func newLoopFiler(t *testing.T, tr *tracker) *filer {
	tr.log = memstore.New(nil)
	return &filer{
		tracker: tr,
		file:    func(job string) error { return tr.fileTicket(t.Context(), job, "Follow up on "+job, "Text") },
		recover: func() error {
			_, err := tr.recoverTickets(t.Context())
			return err
		},
	}
}

func newWorkerFiler(t *testing.T, tr *tracker) *filer {
	log := memstore.New(nil)
	tr.log = log
	target := tr.target()
	target.Contract.Lookup = tr.findTicket
	target.Timeout = 2 * time.Minute
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"gitea": target}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })

	return &filer{
		tracker: tr,
		file: func(job string) error {
			_, err := w.Do(t.Context(), job, "follow-up", tr.newTicket(job, "Follow up on "+job, "Text"))
			return err
		},
		recover: func() error {
			_, err := w.RunOnce(t.Context())
			return err
		},
	}
}

// Gitea goes down behind a reverse proxy, just as each API's first ticket has passed its health
// check. Only that ticket may need a review, and not the ten that follow.
func testOutage(t *testing.T, s *server, name string, begin, end func()) {
	address, err := url.Parse(s.url)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(address)
	proxy.Transport = noReuse
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }

	inFlight := make(chan struct{}, 100)
	down, isDown := context.WithCancel(t.Context())
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			inFlight <- struct{}{}
			<-down.Done()
		}
		proxy.ServeHTTP(w, r)
	}))
	defer gateway.Close()
	defer isDown()

	var filers []*filer
	var first, others sync.WaitGroup
	for i, newFiler := range []func(*testing.T, *tracker) *filer{newLoopFiler, newWorkerFiler} {
		tr := s.newTracker(t, fmt.Sprint(name, "-", i))
		tr.url = gateway.URL
		f := newFiler(t, tr)
		filers = append(filers, f)
		first.Go(func() { _ = f.file("ticket-0") })

		select {
		case <-inFlight:
		case <-time.After(time.Minute):
			t.Fatal("the first ticket wasn't sent")
		}
	}

	begin()
	isDown()
	jobs := []string{"ticket-0"}
	for n := 1; n <= 10; n++ {
		job := fmt.Sprint("ticket-", n)
		jobs = append(jobs, job)
		for _, f := range filers {
			others.Go(func() {
				var held *intentlog.HeldError
				if assert.ErrorAs(t, f.file(job), &held) {
					assert.Equal(t, receipt.ReasonUnreachable, held.Reason)
				}
			})
		}
	}
	others.Wait()
	assert.Empty(t, inFlight, "tickets were sent during the outage")
	end()
	first.Wait()

	for _, f := range filers {
		// The Worker has to wait for its breaker's next probe.
		reviews, isSettled := settled(t.Context(), f.log, jobs)
		for passes := 0; !isSettled || passes == 0; passes++ {
			require.Less(t, passes, 200)
			time.Sleep(500 * time.Millisecond)
			require.NoError(t, f.recover())
			reviews, isSettled = settled(t.Context(), f.log, jobs)
		}

		t.Logf("%s: %d of %d tickets need manual review", f.repo, len(reviews), len(jobs))
		for _, hold := range reviews {
			require.Equal(t, "ticket-0", hold.Job)
		}
		tickets := s.tickets(t, f.repo)
		require.LessOrEqual(t, len(tickets["ticket-0"]), 1)
		for _, job := range jobs[len(reviews):] {
			require.Len(t, tickets[job], 1, job)
		}
	}
}

func testStopped(t *testing.T, s *server) {
	testOutage(t, s, "stopped", s.kill, func() { require.NoError(t, s.start()) })
}

func testFrozen(t *testing.T, s *server) {
	freeze := func() {
		pid := s.process.Process.Pid
		require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))

		// The signal takes a moment to stop all threads.
		var status syscall.WaitStatus
		_, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
		require.NoError(t, err)
	}
	testOutage(t, s, "frozen", freeze, func() { require.NoError(t, s.process.Process.Signal(syscall.SIGCONT)) })
}
