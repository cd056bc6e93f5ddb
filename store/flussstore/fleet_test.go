package flussstore_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// throttling is a service that asks for a wait of ten minutes.
type throttling struct{ requests atomic.Int64 }

func (s *throttling) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.requests.Add(1)
	return &http.Response{
		StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"600"}}, Body: http.NoBody, ProtoMajor: 2, Request: r,
	}, nil
}

// The workers of a log share a service's Retry-After, until it is over.
func TestHeartbeatRetryAfter(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) {
		var service throttling
		var logs []*flussstore.Store
		work := func(jobs int) {
			st := another(t, fake)
			id := fmt.Sprint("worker-", len(logs))
			logs = append(logs, st)
			w, err := worker.Open(t.Context(), st, &worker.Options{
				WorkerID: id, Logger: slog.New(slog.DiscardHandler),
				Targets: intentlog.Targets{"bank": {Base: "http://bank.test", Transport: &service}},
			})
			require.NoError(t, err)
			t.Cleanup(func() { _ = w.Close() })
			for n := range jobs {
				_, err := w.Do(t.Context(), fmt.Sprint(id, "-", n), "pay", intent.POST("bank", "/", n))
				require.Error(t, err)
			}
			time.Sleep(2 * time.Second)
		}
		for range 20 {
			work(10)
		}
		require.EqualValues(t, 1, service.requests.Load())

		for _, st := range logs { // the workers die, and their last heartbeats stay
			require.NoError(t, st.Close())
		}
		time.Sleep(time.Hour)
		work(1)
		require.EqualValues(t, 2, service.requests.Load(), "the Retry-After is over")
	})
}

// A store derives the index of other workers' jobs from their events.
func TestListOthersJobs(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) {
		w, err := worker.Open(t.Context(), another(t, fake), &worker.Options{Logger: slog.New(slog.DiscardHandler), Targets: intentlog.Targets{"bank": {
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if r.Job == "held" {
					return nil, io.ErrUnexpectedEOF
				}
				return &receipt.Receipt{Reference: "1"}, nil
			},
		}}})
		require.NoError(t, err)
		defer w.Close()
		for _, job := range []string{"done", "held"} {
			_, err := w.Do(t.Context(), job, "pay", intent.POST("bank", "/", 1))
			require.Equal(t, job == "done", err == nil, err)
		}
		entries, err := another(t, fake).List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Equal(t, []string{"held"}, jobsOf(entries))
		require.Equal(t, store.Held, entries[0].State)
		require.Equal(t, "bank", entries[0].Target)
	})
}

// Three workers together observe a target's limits. Each request takes a second.
func TestHeartbeatSharedLimits(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]intentlog.Target{"PerSecond": {PerSecond: 6}, "Parallel": {Parallel: 6}} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) {
				var jobs, requests atomic.Int64
				target.Send = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					requests.Add(1)
					time.Sleep(time.Second)
					return &receipt.Receipt{Reference: "1"}, nil
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for n := range 3 {
					w, err := worker.Open(ctx, another(t, fake), &worker.Options{WorkerID: fmt.Sprint("worker-", n), Targets: intentlog.Targets{"bank": target}})
					require.NoError(t, err)
					defer w.Close()
					for range 8 {
						go func() {
							for ctx.Err() == nil {
								_, _ = w.Do(ctx, fmt.Sprint("job-", jobs.Add(1)), "pay", intent.POST("bank", "/", 1))
							}
						}()
					}
				}
				time.Sleep(40 * time.Second) // until all have read each other's heartbeats
				before := requests.Load()
				time.Sleep(30 * time.Second)
				cancel()
				require.InDelta(t, 6*30, requests.Load()-before, 6)
			})
		})
	}
}
