package provider

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// PayPalOrders returns the contract of PayPal's Orders API v2.
//
// PayPal keeps a PayPal-Request-Id of up to 108 characters for 6 hours, and responds to
// a retry with the order's latest state. An order that exists may be unpaid: check the
// response.
//
// https://developer.paypal.com/api/rest/reference/idempotency/,
// https://developer.paypal.com/docs/api/orders/v2/
func PayPalOrders() receipt.Contract {
	return receipt.Contract{
		KeyTTL: 6 * time.Hour,
		HTTP: receipt.HTTP{
			Base: "https://api-m.paypal.com", KeyHeader: "PayPal-Request-Id",
			Check: atMost(108), FinalStatuses: []int{400, 422}, ParseResponse: referenceAt("id", refusedByPayPal),
			KeepHeaders: []string{"Paypal-Debug-Id"},
			SafePaths:   []string{"/v1/oauth2/token"},
		},
	}
}

// PayPalPayments returns the contract of PayPal's Payments API v2, for captures,
// refunds and authorizations. PayPal keeps request IDs for 45 days. A DECLINED capture
// had no effect. The outcome of a FAILED one is unknown.
//
// https://developer.paypal.com/docs/api/payments/v2/
func PayPalPayments() receipt.Contract {
	c := PayPalOrders()
	c.KeyTTL = 45 * 24 * time.Hour
	c.HTTP.ParseResponse = referenceAt("id", func(a receipt.Response) error {
		if a.Code == 200 || a.Code == 201 {
			switch text(a.Body, "status") {
			case "DECLINED":
				return fmt.Errorf("%w: DECLINED", receipt.ErrRejected)
			case "FAILED":
				return fmt.Errorf("%w: FAILED", receipt.ReasonUnclearRefusal)
			}
		}
		return refusedByPayPal(a)
	})
	return c
}

func refusedByPayPal(a receipt.Response) error {
	if a.Code < 400 {
		return nil
	}
	var doc struct {
		Name    string `json:"name"`
		Details []struct {
			Issue string `json:"issue"`
		} `json:"details"`
	}
	_ = json.Unmarshal(a.Body, &doc) // other bodies are judged by their status
	words := []string{doc.Name}
	for _, d := range doc.Details {
		words = append(words, d.Issue)
	}
	switch {
	case slices.Contains(words, "PREVIOUS_REQUEST_IN_PROGRESS"):
		return fmt.Errorf("%w: PREVIOUS_REQUEST_IN_PROGRESS", receipt.ErrInFlight)
	case slices.Contains(words, "DUPLICATE_REQUEST_ID"), slices.Contains(words, "PAYPAL_REQUEST_ID_PREVIOUSLY_USED"):
		return fmt.Errorf("%w: %s", receipt.ErrConflict, strings.Join(words, ", "))
	}
	return nil
}

// Square returns the contract of Square's API v2. The body's idempotency_key must be
// the action's ID, of up to 45 characters.
//
// Square doesn't publish how long it keeps keys, so the worker doesn't retry. Set
// KeyTTL if you know the duration.
//
// https://developer.squareup.com/docs/build-basics/common-api-patterns/idempotency
func Square() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base: "https://connect.squareup.com", KeyHeader: "-", Check: inBody("idempotency_key", 45), FinalStatuses: []int{400, 402, 404, 422},
		ParseResponse: referenceAt("payment.id", func(a receipt.Response) error {
			if a.Code >= 400 && strings.Contains(string(a.Body), `"IDEMPOTENCY_KEY_REUSED"`) {
				return fmt.Errorf("%w: IDEMPOTENCY_KEY_REUSED", receipt.ErrConflict)
			}
			return nil
		}),
	}}
}

// Adyen returns the contract of Adyen's Checkout API.
//
// Adyen keeps keys of up to 64 characters for at least 7 days, for one company account
// in one region. The response header transient-error means that the request had no
// effect, and error 704 that the first request is in progress. A Refused or Cancelled
// payment had no effect, despite status 200. The outcome of an Error is unknown.
//
// https://docs.adyen.com/development-resources/api-idempotency/,
// https://docs.adyen.com/online-payments/build-your-integration/payment-result-codes/
func Adyen() receipt.Contract {
	return receipt.Contract{
		KeyTTL: 7 * 24 * time.Hour,
		Where:  whereAdyen,
		HTTP: receipt.HTTP{
			Check: atMost(64), KeepHeaders: []string{"Pspreference"},
			ParseResponse: referenceAt("pspReference", func(a receipt.Response) error {
				switch result := text(a.Body, "resultCode"); {
				case text(a.Body, "errorCode") == "704":
					return fmt.Errorf("%w: error 704", receipt.ErrInFlight)
				case strings.EqualFold(a.Header.Get("Transient-Error"), "true"):
					return fmt.Errorf("%w: transient error %s", receipt.ErrUnprocessed, text(a.Body, "errorCode"))
				case a.Code == 200 && (result == "Refused" || result == "Cancelled"):
					return fmt.Errorf("%w: %s %s", receipt.ErrRejected, result, text(a.Body, "refusalReason"))
				case a.Code == 200 && result == "Error":
					return fmt.Errorf("%w: %s", receipt.ReasonUnclearRefusal, result)
				}
				return nil
			}),
		},
	}
}

// IETF returns the contract of a service that follows the Internet-Draft for the
// Idempotency-Key header, and keeps keys for keyTTL. The key is quoted. Status 409
// means that the first request is in progress, and 422 that the key was used with
// another payload.
//
// https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/
func IETF(keyTTL time.Duration) receipt.Contract {
	return receipt.Contract{
		KeyTTL: keyTTL,
		HTTP: receipt.HTTP{
			Key: func(action string) string { return `"` + action + `"` }, // an ID has nothing to escape
			ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
				if a.Code == 422 {
					return nil, fmt.Errorf("%w: status 422", receipt.ErrConflict)
				}
				return nil, nil
			},
		},
	}
}
