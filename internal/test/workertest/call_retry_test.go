package workertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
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
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
)

// postUnchecked returns an SDK call that sends one request to each path and ignores the
// status, as a plain http.Client does.
func postUnchecked(w *intentlog.Worker, base string, paths ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, p := range paths {
			if _, _, _, err := post(ctx, w.Client(), base+p, "to "+p); err != nil {
				return err
			}
		}
		return nil
	}
}

// The second run repeats only the second request, which had no effect.
func TestCallRepeatsRefusedRequest(t *testing.T) {
	for _, status := range []int{402, 400} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
			w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
			require.Error(t, w.Call(t.Context(), "order", "mail", func(ctx context.Context) error {
				if err := postUnchecked(w, pay.URL(), "/url")(ctx); err != nil {
					return err
				}
				pay.Next(intenttest.Respond(status, "no"))
				return postUnchecked(w, pay.URL(), "/mail")(ctx)
			}))
			require.Error(t, w.Call(t.Context(), "order", "mail", postUnchecked(w, pay.URL(), "/mail")))
			require.Len(t, pay.Effects(), 1)
		})
	}
}

// An SDK encodes its retry anew, with another timestamp. The first attempt took effect.
func TestCallRetryWithDifferentBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sends atomic.Int32
		left := make(chan struct{})
		const url = "https://pay.example"
		w := intenttest.Open(t, intentlog.Targets{"pay": {Base: url, Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			if sends.Add(1) == 1 {
				<-left
			}
			return status(200), nil
		})}})
		err := w.Call(t.Context(), "order", "charge", func(ctx context.Context) error {
			short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			_, _, _, err := post(short, w.Client(), url, `{"amount":1,"time":1}`)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			close(left)
			_, _, _, err = post(ctx, w.Client(), url, `{"amount":1,"time":2}`)
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.EqualValues(t, 1, sends.Load())
	})
}

// One region refuses and the other one charges. The next run fails before it gets there.
func TestCallFailsBetweenRequests(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	var between error
	charge := func(ctx context.Context) error {
		if err := postUnchecked(w, pay.URL(), "/eu")(ctx); err != nil {
			return err
		}
		if between != nil {
			return between
		}
		return postUnchecked(w, pay.URL(), "/us")(ctx)
	}
	pay.Next(intenttest.Respond(402, "no"))
	require.NoError(t, w.Call(t.Context(), "order", "charge", charge))
	between = errors.New("rate limiter of the SDK: wait canceled")
	err := w.Call(t.Context(), "order", "charge", charge)
	require.ErrorIs(t, err, between)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Len(t, pay.Effects(), 1)
}

// Generated clients write header names as the API's document spells them.
func TestCallLowercaseKeyHeader(t *testing.T) {
	var mu sync.Mutex
	var keys []string
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if keys = append(keys, r.Header.Values("Idempotency-Key")...); len(keys) == 1 {
			rw.WriteHeader(http.StatusInternalServerError) // and the effect exists
		}
	}))
	defer srv.Close()
	w := intenttest.Open(t, intentlog.Targets{"pay": {Base: srv.URL, Contract: receipt.Contract{KeyTTL: time.Hour}}})
	require.NoError(t, w.Call(t.Context(), "order", "charge", func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL, strings.NewReader("x"))
		require.NoError(t, err)
		req.Header["idempotency-key"] = []string{"sdk-1"}
		resp, err := w.Client().Do(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}))
	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, []string{"order/charge"}, slices.Compact(keys))
}

// The first attempt ends while it waits for the job, and nothing of it is recorded.
func TestCallAfterUnrecordedAttempt(t *testing.T) {
	var charges atomic.Int32
	arrived, done := make(chan struct{}), make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-done
			return
		}
		charges.Add(1)
	}))
	defer srv.Close()
	w := intenttest.Open(t, intentlog.Targets{"pay": {Base: srv.URL}})
	var wg sync.WaitGroup
	wg.Go(func() { _ = w.Call(t.Context(), "order", "other", postUnchecked(w, srv.URL, "/slow")) })
	<-arrived
	_ = w.Call(t.Context(), "order", "charge", func(ctx context.Context) error {
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, _, _, err := post(short, w.Client(), srv.URL, "time=1")
		require.Error(t, err)
		close(done)
		wg.Wait()
		_, _, _, err = post(ctx, w.Client(), srv.URL, "time=2")
		require.NoError(t, err)
		_, _, _, err = post(ctx, w.Client(), srv.URL, "time=2")
		require.ErrorIs(t, err, intentlog.ErrActionReused)
		return nil
	})
	require.EqualValues(t, 1, charges.Load())
}

// Some SDKs retry a 429 without limit.
func TestCallEndlessSDKRetries(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	for range 100 {
		pay.Next(intenttest.Respond(429, "later"))
	}
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	asked := 0
	err := w.Call(t.Context(), "order-1", "charge", func(ctx context.Context) (err error) {
		for status := 429; status == 429 && asked < 100; asked++ {
			status, _, _, err = post(ctx, w.Client(), pay.URL(), "a")
		}
		return err
	})
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	require.Greater(t, asked, 11, "the Kubernetes client makes eleven attempts before it returns its own error")
	require.Less(t, asked, 100)
	require.Equal(t, asked, pay.Requests())
}

func TestCallBodyTooLarge(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	target := pay.Target()
	target.Contract.HTTP.IsQuery = func(intent.Intent) bool { return false }
	w := intenttest.Open(t, intentlog.Targets{"pay": target})
	again := func(ctx context.Context, name, body string) error {
		return w.Call(ctx, "order-1", name, func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, pay.URL()+"/charges",
				io.MultiReader(strings.NewReader(body))) // unknown length
			require.NoError(t, err)
			resp, err := w.Client().Do(req)
			if err == nil {
				err = resp.Body.Close()
			}
			return err
		})
	}
	tooLong := strings.Repeat("x", intent.MaxPayload+1)
	require.NoError(t, again(t.Context(), "charge", "1"))
	require.ErrorIs(t, again(t.Context(), "other", tooLong), intentlog.ErrNoEffect)

	err := again(t.Context(), "charge", tooLong)
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	err = again(ended, "charge", "1")
	require.ErrorIs(t, err, context.Canceled)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Len(t, pay.Effects(), 1)
}
