package workertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// postAll returns an SDK call that sends one request to each path.
func postAll(w *intentlog.Worker, base string, paths ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, path := range paths {
			status, _, text, err := post(ctx, w.Client(), base+path, "to "+path)
			if err != nil {
				return err
			}
			if status >= 300 {
				return fmt.Errorf("status %d: %s", status, text)
			}
		}
		return nil
	}
}

func keysOf(s *intenttest.Service) (keys []string) {
	for _, e := range s.Effects() {
		keys = append(keys, e.Key)
	}
	return keys
}

// isPartialRefusal reports whether err is a refusal that does not match ErrNoEffect.
func isPartialRefusal(err error) bool {
	return errors.As(err, new(*intentlog.RejectedError)) && !errors.Is(err, intentlog.ErrNoEffect)
}

// An SDK requests an upload URL and then sends a mail. Call and Receipt report success
// only if the mail was sent.
func TestCallSeveralRequests(t *testing.T) {
	for name, row := range map[string]struct {
		runs   [][]string         // the paths of each run; the worker restarts between runs
		faults []intenttest.Fault // of the last request of the first run
		is     func(error) bool   // what the last Call returns
		says   func(error) bool   // what Receipt returns then
		keys   []string
	}{
		"success":                {runs: [][]string{{"/url", "/mail"}}, keys: []string{"order-1/mail", "order-1/mail~2"}},
		"repeated":               {runs: [][]string{{"/url", "/mail"}, {"/url", "/mail"}}, keys: []string{"order-1/mail", "order-1/mail~2"}},
		"crash_between_requests": {runs: [][]string{{"/url"}, {"/url", "/mail"}}, keys: []string{"order-1/mail", "order-1/mail~2"}},
		"request_skipped":        {runs: [][]string{{"/url", "/mail"}, {"/mail"}}, keys: []string{"order-1/mail", "order-1/mail~2"}},
		"other_request": {
			runs: [][]string{{"/url", "/mail"}, {"/other"}}, keys: []string{"order-1/mail", "order-1/mail~2"},
			is: func(err error) bool { return errors.Is(err, intentlog.ErrMismatch) },
		},
		"same_request_twice": {
			runs: [][]string{{"/mail", "/mail"}}, keys: []string{"order-1/mail"},
			is: func(err error) bool { return errors.Is(err, intentlog.ErrActionReused) },
		},
		"second_refused": {
			runs: [][]string{{"/url", "/mail"}}, faults: []intenttest.Fault{intenttest.Respond(402, "no")},
			is: isPartialRefusal, says: isPartialRefusal, keys: []string{"order-1/mail"},
		},
		"second_lost": {
			runs: [][]string{{"/url", "/mail"}, {"/url", "/mail"}}, faults: []intenttest.Fault{intenttest.LoseRequest},
			is: isHeld, says: isHeld, keys: []string{"order-1/mail"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
			targets := intentlog.Targets{"pay": pay.Target()}
			w := intenttest.Open(t, targets)
			var err error
			for i, paths := range row.runs {
				if i > 0 {
					w = intenttest.Reopen(t, w, targets)
				}
				err = w.Call(t.Context(), "order-1", "mail", func(ctx context.Context) error {
					last := len(paths) - 1
					if err := postAll(w, pay.URL(), paths[:last]...)(ctx); err != nil {
						return err
					}
					if i == 0 {
						pay.Next(row.faults...)
					}
					return postAll(w, pay.URL(), paths[last])(ctx)
				})
			}
			if row.is == nil {
				require.NoError(t, err)
			} else {
				require.True(t, row.is(err), "%v", err)
			}
			_, known := w.Receipt(t.Context(), "order-1", "mail")
			if row.says == nil {
				require.NoError(t, known)
			} else {
				require.True(t, row.says(known), "%v", known)
			}
			require.Equal(t, row.keys, keysOf(pay))
		})
	}
}

// An SDK sends its requests concurrently, in a different order in each run.
func TestCallConcurrentRequests(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	targets := intentlog.Targets{"pay": pay.Target()}
	w := intenttest.Open(t, targets)
	all := []string{"/a", "/b", "/c", "/d", "/e"}
	run := func(paths []string) error {
		return w.Call(t.Context(), "order-1", "mail", func(ctx context.Context) error {
			errs := make([]error, len(paths))
			var wg sync.WaitGroup
			for i, path := range paths {
				wg.Go(func() { errs[i] = postAll(w, pay.URL(), path)(ctx) })
			}
			wg.Wait()
			return errors.Join(errs...)
		})
	}
	require.NoError(t, run(all[:3]), "the process dies then")
	for range 3 {
		w = intenttest.Reopen(t, w, targets)
		slices.Reverse(all)
		require.NoError(t, run(all))
	}
	require.Len(t, pay.Effects(), len(all))
}

func TestCallInJob(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	for range 2 {
		err := w.Job(t.Context(), "order-1", func(ctx context.Context, j *intentlog.Job) error {
			for _, name := range []string{"charge", "mail"} {
				if err := j.Call(ctx, name, postAll(w, pay.URL(), "/"+name, "/"+name+"/2")); err != nil {
					return err
				}
			}
			err := j.Call(ctx, "charge", postAll(w, pay.URL(), "/charge"))
			require.ErrorIs(t, err, intentlog.ErrActionReused, "a loop must not lose effects silently")
			return nil
		})
		require.NoError(t, err)
	}
	require.Equal(t, []string{"order-1/charge", "order-1/charge~2", "order-1/mail", "order-1/mail~2"}, keysOf(pay))
}

// The error must be permanent, or a queue would redeliver the job forever.
func TestCallRefusedInJob(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	pay.Next(intenttest.Respond(402, "declined"))
	runs := 0
	for i := range 2 {
		err := w.Job(t.Context(), "order-1", func(ctx context.Context, j *intentlog.Job) error {
			runs++
			return j.Call(ctx, "charge", postAll(w, pay.URL(), "/charges"))
		})
		require.True(t, intentlog.Permanent(err), "%v", err)
		if i == 0 {
			require.ErrorContains(t, err, "status 402: declined: action", "the SDK's error comes first")
		}
	}
	require.Equal(t, 1, runs)
}

// Some SDKs return no error for a refusal, and the status in a field.
func TestCallSDKHidesRefusal(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400}}})
	pay.Next(intenttest.Respond(400, "bad"))
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	a := callSDK(t.Context(), w, "mail", pay.URL(), "")
	require.NoError(t, a.sdk)
	require.ErrorIs(t, a.err, intentlog.ErrNoEffect)
}

func TestCallMisuse(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	var log strings.Builder
	w, err := intentlog.Open(t.Context(), intenttest.Open(t, nil).Log(), &intentlog.Options{
		WorkerID: "w", Targets: intentlog.Targets{"pay": pay.Target()}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, err)
	require.ErrorIs(t, w.Call(t.Context(), "order 1", "mail", nil), intentlog.ErrNoEffect)
	require.ErrorIs(t, w.Call(t.Context(), "order-1", "a/b", nil), intentlog.ErrNoEffect)

	var late context.Context
	require.NoError(t, w.Call(t.Context(), "order-1", "mail", func(ctx context.Context) error {
		late = ctx
		_, err := http.Get(pay.URL()) //nolint:bodyclose,noctx // the program has not given the SDK the client
		return err
	}))
	_, _, _, err = post(late, w.Client(), pay.URL(), "")
	require.ErrorContains(t, err, "has returned")
	require.NoError(t, w.Close())
	require.Contains(t, log.String(), "call made no request with Worker.Client")
}

// The function ignores an error, and nothing was sent.
func TestCallErrorIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		body   string
		before func(*intentlog.Worker, string)
	}{
		"worker_closed": {"x", func(w *intentlog.Worker, _ string) { _ = w.Close() }},
		"too_long":      {strings.Repeat("x", intent.MaxPayload+1), func(*intentlog.Worker, string) {}},
		"mismatch": {"x", func(w *intentlog.Worker, url string) {
			_ = w.Call(context.Background(), "order", "mail", postUnchecked(w, url, "/other"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, receipt.Contract{})
			w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
			require.Error(t, w.Call(t.Context(), "order", "mail", func(ctx context.Context) error {
				c.before(w, pay.URL())
				before := pay.Requests()
				_, _, _, err := post(ctx, w.Client(), pay.URL()+"/mails", c.body)
				require.Error(t, err)
				require.Equal(t, before, pay.Requests())
				return nil
			}))
		})
	}
}

type goexitTransport struct{}

func (goexitTransport) RoundTrip(*http.Request) (*http.Response, error) {
	runtime.Goexit()
	return nil, nil
}

// User code can end its goroutine, as t.Fatal does.
func TestCallTransportGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(), "w", intentlog.Target{Base: "http://bank.example", Transport: goexitTransport{}})
		require.Error(t, w.Call(t.Context(), "order", "charge", func(ctx context.Context) error {
			_, err := w.ClientFor(ctx).Post("http://bank.example/", "", nil) //nolint:bodyclose // there is none
			return err
		}))
	})
}
