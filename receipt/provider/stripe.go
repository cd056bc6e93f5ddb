package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Stripe returns the contract of Stripe's API v1.
//
// Stripe keeps keys of up to 255 characters for at least 24 hours. It replays the first
// response, even an error, unless the request failed validation. A declined card
// returns 402. The headers Stripe-Account and Stripe-Context are significant, because
// they select the account. If an action's first request gets a replayed response, its
// key was used before, such as by a program with another log. That is a conflict.
//
// After the key has expired, the lookup searches for it, provided that the request has
// it in its metadata. Stripe's search can lag, so an empty result proves nothing.
//
// https://docs.stripe.com/api/idempotent_requests, https://docs.stripe.com/api/errors,
// https://docs.stripe.com/search
func Stripe() receipt.Contract {
	return receipt.Contract{
		KeyTTL:  24 * time.Hour,
		Replays: true,
		Lookup:  findStripe,
		Where:   whereStripe,
		HTTP: receipt.HTTP{
			Base:               "https://api.stripe.com",
			Check:              atMost(255),
			FinalStatuses:      []int{400, 402, 404},
			ParseResponse:      parseStripe,
			SignificantHeaders: []string{"Stripe-Account", "Stripe-Context"},
			KeepHeaders:        []string{"Request-Id", "Stripe-Version", "Idempotent-Replayed", "Stripe-Should-Retry"},
		},
	}
}

func parseStripe(r receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
	if a.Header.Get("Idempotent-Replayed") == "true" && !r.Repeated {
		return nil, fmt.Errorf("%w: the first request got a replayed response", receipt.ErrConflict)
	}
	return referenceAt("id", refusedByStripe)(r, a)
}

func refusedByStripe(a receipt.Response) error {
	if a.Code < 400 {
		return nil
	}
	switch {
	case text(a.Body, "error.code") == "idempotency_key_in_use":
		return fmt.Errorf("%w: idempotency_key_in_use", receipt.ErrInFlight)
	case text(a.Body, "error.type") == "idempotency_error":
		return fmt.Errorf("%w: %s", receipt.ErrConflict, text(a.Body, "error.message"))
	}
	return nil
}

// findStripe searches for the object with the key in its metadata. While Stripe keeps
// the key, a retry gives better evidence.
func findStripe(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	field := ""
	form, _ := url.ParseQuery(string(r.Intent.Payload))
	for name := range form {
		if inner, ok := strings.CutPrefix(name, "metadata["); ok && form.Get(name) == r.Key {
			field = strings.TrimSuffix(inner, "]")
		}
	}
	path, _, _ := strings.Cut(r.Intent.Path, "?")
	if time.Now().Before(r.Deadline) || field == "" || !searchable[path] {
		return nil, receipt.ReasonNoLookup
	}
	a, err := r.Get(ctx, path+"/search?query="+url.QueryEscape(fmt.Sprintf("metadata['%s']:'%s'", field, r.Key)))
	if err != nil {
		return nil, err
	}
	var found struct {
		Data []json.RawMessage `json:"data"`
	}
	if err := json.Unmarshal(a.Body, &found); err != nil {
		return nil, err
	}
	if len(found.Data) == 0 {
		return nil, receipt.ReasonNoLookup
	}
	return &receipt.Receipt{Reference: text(found.Data[0], "id"), Key: r.Key, Response: object(found.Data[0])}, nil
}

// searchable are the objects that Stripe can search.
var searchable = map[string]bool{
	"/v1/charges": true, "/v1/customers": true, "/v1/invoices": true, "/v1/payment_intents": true,
	"/v1/prices": true, "/v1/products": true, "/v1/subscriptions": true,
}
