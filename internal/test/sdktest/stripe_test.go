package sdktest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	stripe "github.com/stripe/stripe-go/v87"
	"github.com/stripe/stripe-mock/embedded"
	"github.com/stripe/stripe-mock/server"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// charge is the SDK example from the documentation.
func charge(ctx context.Context, w *worker.Worker, key string, params *stripe.PaymentIntentCreateParams) (pi *stripe.PaymentIntent, err error) {
	sc := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackends(w.Client())))
	err = w.Call(ctx, "order-1729", "charge", intent.Match("stripe", "POST /v1/payment_intents"), func(ctx context.Context) (err error) {
		pi, err = sc.V1PaymentIntents.Create(ctx, params)
		return err
	})
	return pi, err
}

// stripe-mock validates requests against Stripe's OpenAPI file, and responds with Stripe's sample
// objects. It keeps no state, so it shows nothing about keys.
func TestStripeMock(t *testing.T) {
	fixtures, err := server.LoadFixtures(embedded.OpenAPIFixtures, "")
	require.NoError(t, err)
	spec, err := server.LoadSpec(embedded.OpenAPISpec, "")
	require.NoError(t, err)
	mock, err := server.NewStubServer(fixtures, spec, false, false)
	require.NoError(t, err)

	const key = "sk_test_1"
	var seen []string
	open := func() *worker.Worker {
		seen = nil
		targets := intentlog.Targets{"stripe": {Contract: provider.Stripe(), Auth: intentlog.Bearer(key)}}
		target := targets["stripe"]
		target.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			if r.Body == nil {
				r.Body = http.NoBody
			}
			mock.HandleRequest(w, r)
			seen = append(seen, strings.TrimSpace(fmt.Sprint(w.Code, " ", r.Method, " ", r.URL.Path, " ", r.Header.Get("Idempotency-Key"))))
			resp := w.Result()
			resp.ContentLength = int64(w.Body.Len())
			return resp, nil
		})
		return intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"stripe": target}})
	}
	ctx := t.Context()
	amount := stripe.Int64(1799)
	eur := stripe.String("eur")

	t.Run("create", func(t *testing.T) {
		w := open()
		for range 2 { // the second response is replayed from the log
			pi, err := charge(ctx, w, key, &stripe.PaymentIntentCreateParams{Amount: amount, Currency: eur})
			require.NoError(t, err)
			require.Equal(t, *amount, pi.Amount)
		}
		require.Equal(t, []string{"200 POST /v1/payment_intents order-1729/charge"}, seen)
	})
	t.Run("invalid", func(t *testing.T) { // unlike Stripe, the mock names neither a code nor a parameter
		_, err := charge(ctx, open(), key, &stripe.PaymentIntentCreateParams{Amount: amount})
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	})
	t.Run("not paid", func(t *testing.T) { // the sample requires a payment method, and has a last_payment_error
		_, err := charge(ctx, open(), key, &stripe.PaymentIntentCreateParams{Amount: amount, Currency: eur, Confirm: new(true)})
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
	})
	t.Run("payout", func(t *testing.T) { // the sample is in transit
		w := open()
		var payout *stripe.Payout
		err := w.Call(ctx, job, name, intent.Match("stripe", "POST /v1/payouts"), func(ctx context.Context) (err error) {
			sc := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackends(w.Client())))
			payout, err = sc.V1Payouts.Create(ctx, &stripe.PayoutCreateParams{Amount: amount, Currency: eur})
			return err
		})
		require.ErrorIs(t, err, receipt.ErrPending)
		_, err = w.RunOnce(ctx, job)
		require.NoError(t, err)
		require.Equal(t, []string{"200 POST /v1/payouts order-1/effect", "200 GET /v1/payouts/" + payout.ID}, seen)

		paid := strings.Replace(string(payout.LastResponse.RawJSON), "in_transit", "paid", 1)
		require.NoError(t, w.Report(ctx, job, name, []byte(paid)))
		got, err := w.Receipt(ctx, job, name)
		require.NoError(t, err)
		require.Equal(t, payout.ID, got.Reference)
	})
	t.Run("invoice", func(t *testing.T) { // the mock validates the requests that find an invoice's PaymentIntent
		w := open()
		r := receipt.Request{Intent: intent.POST("stripe", "/v1/invoices/in_1/pay", nil), Pending: &receipt.Receipt{Reference: "in_1"}}
		r.Get = func(ctx context.Context, path string) (receipt.Response, error) {
			resp, err := w.ClientFor(ctx).Get("https://api.stripe.com" + path)
			require.NoError(t, err)
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			return receipt.Response{StatusCode: resp.StatusCode, Body: body}, err
		}
		_, _ = provider.Stripe().Lookup(ctx, r) // the samples are unrelated to each other
		require.GreaterOrEqual(t, len(seen), 2)
		require.Equal(t, []string{"200 GET /v1/invoices/in_1", "200 GET /v1/invoice_payments"}, seen[:2])
	})
	t.Run("search", func(t *testing.T) {
		for _, kind := range []string{"charges", "customers", "invoices", "payment_intents", "prices", "products", "subscriptions"} {
			r := receipt.Request{Intent: intent.POST("stripe", "/v1/"+kind, []byte("metadata[action]=a/b")).WithAction("a", "b")}
			asked := false
			r.Get = func(_ context.Context, path string) (receipt.Response, error) {
				w := httptest.NewRecorder()
				req := httptest.NewRequest(http.MethodGet, path, nil)
				req.Header.Set("Authorization", "Bearer "+key)
				mock.HandleRequest(w, req)
				asked = true
				require.Equal(t, http.StatusOK, w.Code, w.Body.String())
				return receipt.Response{StatusCode: w.Code, Body: w.Body.Bytes()}, nil
			}
			_, err := provider.Stripe().Lookup(ctx, r)
			require.True(t, asked, kind)
			require.ErrorIs(t, err, receipt.ReasonNoLookup, "the sample is not the request's object")
		}
	})
}

// stripe-go retries after a 409, a 5xx or Stripe-Should-Retry. Its retries must carry the action's
// key, and must not be sent where Stripe ignores keys.
func TestStripeRetries(t *testing.T) {
	create := func(ctx context.Context, sc *stripe.Client) error {
		_, err := sc.V1Customers.Create(ctx, &stripe.CustomerCreateParams{Name: new("Ada")})
		return err
	}
	remove := func(ctx context.Context, sc *stripe.Client) error {
		_, err := sc.V1Customers.Delete(ctx, "cus_1", nil)
		return err
	}
	const post, del = "POST /v1/customers", "DELETE /v1/customers/{id}"
	const apiError, keyInUse = `{"type":"api_error"}`, `{"type":"invalid_request_error","code":"idempotency_key_in_use"}`

	for _, c := range []struct {
		name, pattern     string
		do                func(context.Context, *stripe.Client) error
		status            int
		body, shouldRetry string
		lasts             bool // otherwise the second request succeeds
		sends             int
		held              bool
	}{
		{"POST 409", post, create, 409, keyInUse, "", false, 2, false},
		{"POST 503", post, create, 503, apiError, "true", false, 2, false},
		{"POST lasting 503", post, create, 503, apiError, "true", true, 9, true}, // Target.MaxSends for each of the SDK's three tries
		{"POST replayed 500", post, create, 500, apiError, "false", true, 3, true},
		{"DELETE 500", del, remove, 500, apiError, "", false, 1, true},
		{"DELETE 503", del, remove, 503, apiError, "true", false, 1, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()

			var keys []string
			service := roundTripper(func(r *http.Request) (*http.Response, error) {
				keys = append(keys, r.Header.Get("Idempotency-Key"))
				w := httptest.NewRecorder()
				w.Header().Set("Request-Id", "req_1")
				if len(keys) > 1 && c.status == 500 && c.pattern == post {
					w.Header().Set("Idempotent-Replayed", "true")
				}
				if len(keys) > 1 && !c.lasts {
					respond(w, 200, `{"id":"cus_1","object":"customer"}`)
					return w.Result(), nil
				}
				if c.shouldRetry != "" {
					w.Header().Set("Stripe-Should-Retry", c.shouldRetry)
				}
				respond(w, c.status, `{"error":%s}`, c.body)
				return w.Result(), nil
			})
			target := stripeClient().target
			target.Transport = service
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"service": target}})

			err := w.Call(t.Context(), job, name, requestOf(c.pattern), func(ctx context.Context) error {
				return c.do(ctx, setupStripe(w))
			})
			if c.held {
				require.ErrorAs(t, err, new(*intentlog.HeldError))
			} else {
				require.NoError(t, err)
			}
			require.Len(t, keys, c.sends)
			if c.pattern == post {
				require.Equal(t, slices.Repeat([]string{job + "/" + name}, c.sends), keys)
			}
		})
	}
}

// For each request with an effect in Stripe's OpenAPI file, the contract accepts the kinds of
// objects that the file names as its response.
func TestStripeKinds(t *testing.T) {
	var spec struct {
		Paths map[string]map[string]struct{ Responses map[string]json.RawMessage }
	}
	require.NoError(t, json.Unmarshal(embedded.OpenAPISpec, &spec))
	schema := regexp.MustCompile(`schemas/(?:deleted_)?([\w.]+)`)
	parameter := regexp.MustCompile(`\{\w+\}`)
	checked := 0
	for path, methods := range spec.Paths {
		for _, method := range []string{"post", "delete"} {
			r := receipt.Request{Intent: intent.Intent{Method: strings.ToUpper(method), Path: parameter.ReplaceAllString(path, "x")}}
			for _, kind := range schema.FindAllSubmatch(methods[method].Responses["200"], -1) {
				_, err := provider.Stripe().ParseObject(r, fmt.Appendf(nil, `{"object":%q,"id":"x"}`, kind[1]))
				checked++
				if err != nil && strings.Contains(err.Error(), "kind") {
					t.Errorf("%s %s: %v", method, path, err)
				}
			}
		}
	}
	require.Greater(t, checked, 300)
}
