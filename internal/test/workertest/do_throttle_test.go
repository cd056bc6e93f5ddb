package workertest

import (
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// throttlingService is a service that throttles its first requests.
type throttlingService struct {
	throttled int
	respond   func() *http.Response
	at        []time.Time // arrival times
	effects   int
}

func (l *throttlingService) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	if l.at = append(l.at, time.Now()); len(l.at) <= l.throttled {
		resp := l.respond()
		resp.ProtoMajor, resp.Request = 2, r
		return resp, nil
	}
	l.effects++
	return &http.Response{StatusCode: 201, ProtoMajor: 2, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}

// A throttled request had no effect, so it is retried even without idempotency keys.
func TestDoThrottled(t *testing.T) {
	const after = "Retry-After"
	for name, row := range map[string]struct {
		contract receipt.Contract
		respond  func() *http.Response
		wait     time.Duration
	}{
		"429":        {respond: respondWith(429, after, "3", ""), wait: 3 * time.Second},
		"503":        {respond: respondWith(503, after, "3", ""), wait: 3 * time.Second},
		"429_date":   {respond: respondWith(429, after, "date", ""), wait: 2 * time.Second},
		"SlowDown":   {contract: provider.S3(), respond: respondWith(503, "X", "", "<Error><Code>SlowDown</Code></Error>")},
		"GitHub_403": {contract: provider.GitHub(), respond: respondWith(403, after, "3", `{"message":"secondary rate limit"}`), wait: 3 * time.Second},
	} {
		target := func(l *throttlingService) intentlog.Target {
			return intentlog.Target{Base: "http://pay.test", Contract: row.contract, Transport: l}
		}
		runBubble(t, name+"/Do_waits", func(t *testing.T) {
			l := &throttlingService{throttled: 1, respond: row.respond}
			w := open(t, memstore.New(), "w", target(l))
			_, err := w.Do(t.Context(), "order-1", "charge", intent.POST("bank", "/charges", nil))
			require.NoError(t, err)
			require.Len(t, l.at, 2)
			require.GreaterOrEqual(t, l.at[1].Sub(l.at[0]), row.wait)
		})
		runBubble(t, name+"/SDK_retries", func(t *testing.T) {
			l := &throttlingService{throttled: 2, respond: row.respond}
			w := open(t, memstore.New(), "w", target(l))
			err := w.Call(t.Context(), "order-1", "charge", func(ctx context.Context) error {
				for {
					status, _, _, err := post(ctx, w.Client(), "http://pay.test/charges", "a=1")
					if err != nil || status == 201 {
						return err
					}
					time.Sleep(time.Second) // the SDK's own backoff
				}
			})
			require.NoError(t, err)
			require.Len(t, l.at, 3)
			require.Equal(t, time.Second, l.at[1].Sub(l.at[0]))
			require.Equal(t, 1, l.effects)
		})
		runBubble(t, name+"/open_and_due", func(t *testing.T) {
			l, st := &throttlingService{throttled: 1, respond: row.respond}, memstore.New()
			w := open(t, st, "w", target(l))
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := w.Do(ctx, "order-1", "charge", intent.POST("bank", "/charges", nil))
			require.Error(t, err)
			synctest.Wait()
			holds, err := w.Holds(t.Context())
			require.NoError(t, err)
			require.Len(t, holds, 1)
			require.True(t, holds[0].AutoResolves, "no decision is needed")
			entries, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Until(entries[0].Due), row.wait-time.Second)
			run, stop := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- w.Run(run) }()
			time.Sleep(10 * time.Second)
			stop()
			<-done
			require.Equal(t, 1, l.effects)
		})
	}
}

func TestDoThrottledDeadline(t *testing.T) {
	for name, row := range map[string]struct {
		deadline time.Duration
		effects  int
	}{"long_deadline": {5 * time.Minute, 1}, "short_deadline": {time.Minute, 0}, "no_deadline": {0, 0}} {
		runBubble(t, name, func(t *testing.T) {
			l := &throttlingService{throttled: 1, respond: respondWith(429, "Retry-After", "60", "")}
			w := open(t, memstore.New(), "w", intentlog.Target{Base: "http://pay.test", Transport: l})
			ctx := t.Context()
			if row.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, row.deadline)
				defer cancel()
			}
			_, err := w.Do(ctx, "order-1", "charge", intent.POST("bank", "/charges", nil))
			require.Equal(t, row.effects == 0, isHeld(err), "%v", err)
			require.Equal(t, row.effects, l.effects)
		})
	}
}

func TestDoRetryAfter(t *testing.T) {
	runBubble(t, "short_wait", func(t *testing.T) {
		var sent []time.Time
		w := open(t, memstore.New(), "w", intentlog.Target{}, func(o *intentlog.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				if sent = append(sent, time.Now()); len(sent) == 1 {
					return status(429, "Retry-After", "7"), nil
				}
				return status(201), nil
			})}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 7*time.Second, sent[1].Sub(sent[0]).Truncate(time.Second))
	})
	runBubble(t, "long_wait", func(t *testing.T) {
		sent := 0
		w := open(t, memstore.New(), "w", intentlog.Target{}, func(o *intentlog.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				if sent++; sent == 1 {
					return status(503, "Retry-After", "90"), nil
				}
				return status(201), nil
			})}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.True(t, held.AutoResolves)
		startRun(t, w)
		time.Sleep(2 * time.Minute)
		_, err = w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}
