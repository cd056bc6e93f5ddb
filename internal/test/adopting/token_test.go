package adopting

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// tokenCache is a transport that adds a token, which its server doesn't issue before upAt.
type tokenCache struct {
	next  http.RoundTripper
	upAt  time.Time
	token string
}

func (c *tokenCache) fetch(context.Context) error {
	if time.Now().Before(c.upAt) {
		return errors.New("the token server is down")
	}
	c.token = "fresh"
	return nil
}

func (c *tokenCache) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.token == "" {
		return nil, errors.New("no token")
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+c.token)
	return c.next.RoundTrip(r)
}

// A service has no idempotency keys, and its token server is down for the first request and for
// several retries.
func TestTokenServerIsDown(t *testing.T) {
	for way, needsReview := range map[string]bool{"early return": true, "Finish": false, "Ready": false} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bank := &service{}
				tokens := &tokenCache{next: bank, upAt: time.Now().Add(5 * time.Minute)}
				target := intentlog.Target{Base: paymentsURL}
				if way == "Ready" {
					target.Ready = tokens.fetch
				}

				send := func(ctx context.Context, claim *recovery.Claim) error {
					if way != "Ready" {
						err := tokens.fetch(ctx)
						if err != nil && way == "Finish" {
							return claim.Finish(ctx, nil, receipt.ErrUnprocessed)
						}
						if err != nil {
							return err
						}
					}
					req, err := http.NewRequestWithContext(ctx, http.MethodPost, paymentsURL+"/charges", nil)
					assert.NoError(t, err)
					_, err = claim.Do(&http.Client{Transport: tokens}, req)
					return err
				}

				log := memstore.New(nil)
				in := intent.POST("payments", "/charges", Order{ID: "order"}).WithAction("order", "charge")
				claim, err := recovery.Record(t.Context(), log, in, target, nil)
				require.NoError(t, err)
				require.Error(t, send(t.Context(), claim))

				var reviews []intentlog.Hold
				opts := &recovery.Options{
					Targets: intentlog.Targets{"payments": target},
					Retry:   send,
					OnHold:  func(_ context.Context, holds []intentlog.Hold) { reviews = append(reviews, holds...) },
					Logger:  slog.New(slog.DiscardHandler),
				}
				go recovery.Run(t.Context(), log, nil, opts)
				time.Sleep(30 * time.Minute)
				synctest.Wait()

				_, err = recovery.Receipt(t.Context(), log, "order", "charge")
				if needsReview {
					require.Error(t, err)
					require.Len(t, reviews, 1)
					require.Zero(t, bank.charges)
					return
				}
				require.NoError(t, err)
				require.Empty(t, reviews)
				require.Equal(t, 1, bank.charges)
			})
		})
	}
}
