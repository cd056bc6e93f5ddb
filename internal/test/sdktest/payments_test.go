package sdktest

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/plutov/paypal/v4"
	stripe "github.com/stripe/stripe-go/v87"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

func setupStripe(w *worker.Worker) *stripe.Client {
	return stripe.NewClient("sk_test", stripe.WithBackends(stripe.NewBackends(w.Client())))
}

func stripeClient() client {
	return client{
		name: "stripe-go", pattern: "POST /v1/payment_intents", keys: true,
		target: intentlog.Target{Contract: provider.Stripe(), Auth: intentlog.Bearer("sk_test")},
		vendor: vendor{
			header: [2]string{"Request-Id", "req_1"},
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"id":"pi_%d","object":"payment_intent","status":"succeeded","description":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 402, `{"error":{"type":"card_error","code":"card_declined","message":"Your card was declined."}}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 429, `{"error":{"type":"invalid_request_error","code":"rate_limit","message":"Too many requests."}}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			pi, err := setupStripe(w).V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
				Amount: stripe.Int64(1799), Currency: stripe.String("eur"), Confirm: new(true),
			})
			if err != nil {
				return "", err
			}
			return pi.ID, nil
		},
		own: isA[*stripe.Error],
	}
}

func isA[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// respond writes a JSON response.
func respond(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	fmt.Fprintf(w, format, args...)
}

func notFound(w http.ResponseWriter, _ *http.Request, _ []effect) { respond(w, 404, `{}`) }

// The client fetches its token under the context of the call.
func setupPayPal(w *worker.Worker) (*paypal.Client, error) {
	c, err := paypal.NewClient("id", "secret", paypal.APIBaseLive)
	if err == nil {
		c.SetHTTPClient(w.Client())
	}
	return c, err
}

func paypalClient() client {
	return client{
		name: "paypal", pattern: "POST /v2/checkout/orders", keys: true,
		target: intentlog.Target{Base: paypal.APIBaseLive, Contract: provider.PayPal(), Auth: intentlog.Bearer("token")},
		vendor: vendor{
			header: [2]string{"Paypal-Debug-Id", "f1"},
			effect: func(r *http.Request, _ []byte) bool { return r.URL.Path == "/v2/checkout/orders" },
			key:    func(r *http.Request, _ []byte) string { return r.Header.Get("PayPal-Request-Id") },
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 201, `{"id":"5O%d","status":"CREATED","note":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 422, `{"name":"UNPROCESSABLE_ENTITY","message":"The requested action could not be performed.","details":[{"issue":"CURRENCY_NOT_SUPPORTED"}]}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"name":"RATE_LIMIT_REACHED","message":"Too many requests."}`)
			},
			other: func(w http.ResponseWriter, _ *http.Request, _ []effect) {
				respond(w, 200, `{"access_token":"token","token_type":"Bearer","expires_in":32400}`)
			},
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c, err := setupPayPal(w)
			if err != nil {
				return "", err
			}
			if _, err := c.GetAccessToken(ctx); err != nil {
				return "", err
			}
			order, err := c.CreateOrder(ctx, paypal.OrderIntentCapture, []paypal.PurchaseUnitRequest{
				{Amount: &paypal.PurchaseUnitAmount{Currency: "EUR", Value: "17.99"}},
			}, nil, nil)
			if err != nil {
				return "", err
			}
			return order.ID, nil
		},
		own: isA[*paypal.ErrorResponse],
	}
}
