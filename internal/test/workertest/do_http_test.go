package workertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A real server drops connections before and after its effects, and returns random
// errors. No request takes effect twice.
func TestDoUnreliableServer(t *testing.T) {
	for _, ttl := range []time.Duration{0, time.Hour} {
		t.Run(fmt.Sprint("KeyTTL=", ttl), func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			effects := map[string]int{}
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				how := rand.IntN(10)
				if how == 0 {
					panic(http.ErrAbortHandler)
				}
				mu.Lock()
				if key := r.Header.Get("Idempotency-Key"); effects[key] == 0 || ttl == 0 {
					effects[key]++
				}
				mu.Unlock()
				switch how {
				case 1:
					panic(http.ErrAbortHandler)
				case 2:
					w.WriteHeader(http.StatusBadGateway)
				case 3:
					w.Header().Set("Content-Length", "100")
					_, _ = w.Write([]byte("half"))
				case 4:
					w.WriteHeader(http.StatusTeapot)
				}
			}))
			defer srv.Close()
			lite, err := sqlitestore.Open(t.Context(), t.TempDir()+"/intents.db", nil)
			require.NoError(t, err)
			defer lite.Close()
			target := intentlog.Target{Base: srv.URL, Contract: receipt.Contract{KeyTTL: ttl}}
			w := open(t, lite, "w", intentlog.Target{}, func(o *intentlog.Options) { o.Targets = intentlog.Targets{"bank": target} })
			var wg sync.WaitGroup
			for i := range 40 {
				wg.Go(func() {
					for range 3 {
						if _, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", intent.POST("bank", "/charges", map[string]int{"n": i})); err == nil {
							return
						}
					}
				})
			}
			wg.Wait()
			mu.Lock() // a handler may outlive its dropped connection
			defer mu.Unlock()
			for key, n := range effects {
				require.Equal(t, 1, n, key)
			}
		})
	}
}

// valuesContext is a context with the values of another one.
type valuesContext struct {
	context.Context
	values context.Context
}

func (b valuesContext) Value(key any) any { return b.values.Value(key) }

// The client of a handler disconnects, or an SDK has a short timeout of its own.
func TestDoCanceledInFlight(t *testing.T) {
	var requests atomic.Int32
	arrived, release := make(chan bool, 10), make(chan bool)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests.Add(1)
		arrived <- true
		select {
		case <-release:
		case <-r.Context().Done():
			t.Error("the request was canceled")
		}
		_, _ = io.WriteString(w, `{"id":1}`)
	}))
	defer srv.Close()
	leaving := func() (context.Context, context.CancelFunc) {
		ctx, leave := context.WithCancel(t.Context())
		go func() { <-arrived; leave() }()
		return ctx, leave
	}
	w := open(t, memstore.New(), "w", intentlog.Target{Base: srv.URL})
	ctx, leave := leaving()
	defer leave()
	_, err := w.Do(ctx, "order", "charge", intent.POST("bank", "/charges", nil))
	require.ErrorIs(t, err, context.Canceled)
	release <- true
	_, err = w.Do(t.Context(), "order", "charge", intent.POST("bank", "/charges", nil))
	require.NoError(t, err)

	err = w.Call(t.Context(), "order-1", "charge", func(ctx context.Context) error {
		first, leave := leaving()
		defer leave()
		first = valuesContext{first, ctx}
		_, _, _, err := post(first, w.Client(), srv.URL, "a=1")
		require.ErrorIs(t, err, context.Canceled)
		release <- true
		_, _, text, err := post(ctx, w.Client(), srv.URL, "a=1") // the SDK tries again
		require.Equal(t, `{"id":1}`, text)
		return err
	})
	require.NoError(t, err)
	require.EqualValues(t, 2, requests.Load())
}

// Without keys, a 409 means that the resource exists, not that the first request is
// still in flight.
func TestDoStatusConflict(t *testing.T) {
	exists := func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
		if a.Code == http.StatusConflict {
			return &receipt.Receipt{Reference: "1"}, nil
		}
		return nil, nil
	}
	for name, row := range map[string]struct {
		http receipt.HTTP
		says string
	}{
		"unclear":           {receipt.HTTP{}, "held: false, unclear_refusal"},
		"final":             {receipt.HTTP{FinalStatuses: []int{409}}, "refused"},
		"parsed_as_receipt": {receipt.HTTP{ParseResponse: exists}, "done"},
	} {
		runBubble(t, name, func(t *testing.T) {
			l := &throttlingService{throttled: 1000, respond: respondWith(409, "X", "", `{"message":"exists"}`)}
			w := open(t, memstore.New(), "w", intentlog.Target{Base: "http://pay.test", Contract: receipt.Contract{HTTP: row.http}, Transport: l})
			says := "done"
			_, err := w.Do(t.Context(), "order-1", "charge", intent.POST("bank", "/charges", nil))
			if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
				says = fmt.Sprintf("held: %t, %s", held.AutoResolves, string(held.Reason))
			} else if err != nil {
				require.ErrorIs(t, err, intentlog.ErrNoEffect)
				says = "refused"
			}
			require.Equal(t, row.says, says)
			a := callSDK(t.Context(), w, "charge-2", "http://pay.test/charges", "")
			if row.says != "held: false, unclear_refusal" {
				require.Equal(t, 409, a.status, "the SDK gets the service's response")
			}
		})
	}
}

// A token that is not a credential is an effect.
func TestDoTokenIsEffect(t *testing.T) {
	made := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		made++
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(201)
		_, _ = w.Write([]byte(`{"token":"GIFT-1234","expires_at":"2027-01-01T00:00:00Z"}`))
	}))
	defer srv.Close()
	w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{"gifts": {Base: srv.URL}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "order", "gift", intent.POST("gifts", "/gift-cards", map[string]int{"amount": 50}))
	require.Equal(t, 1, made)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestDoLongResponse(t *testing.T) {
	for name, c := range map[string]struct {
		limit, lasts time.Duration // of a stream; without a duration, bytes arrive at once and without end
		want         string
	}{
		"20_minutes":    {lasts: 20 * time.Minute},
		"default_limit": {lasts: 24 * time.Hour, want: "longer than 1h"},
		"MaxDuration":   {lasts: 20 * time.Minute, limit: time.Minute, want: "longer than 1m"},
		"gigabytes":     {want: "more than 268435456 bytes"},
	} {
		runBubble(t, name, func(t *testing.T) {
			begun := time.Now()
			respond := func(r *http.Request) (*http.Response, error) {
				resp := status(200, "Content-Type", "text/event-stream")
				resp.Body = io.NopCloser(readerFunc(func(p []byte) (int, error) {
					if c.lasts == 0 {
						return len(p), nil
					}
					if time.Sleep(time.Second); time.Since(begun) > c.lasts {
						return 0, io.EOF
					}
					return copy(p, "\n"), r.Context().Err()
				}))
				return resp, nil
			}
			w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bank.example", MaxDuration: c.limit, Transport: roundTrip(respond)})
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.True(t, isHeld(err), err)
			require.ErrorContains(t, err, c.want)
		})
	}
}
