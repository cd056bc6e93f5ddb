package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Slack returns the contract of Slack's Web API, which has no idempotency keys. Slack
// reports errors in the body, with status 200. A token in the request's body is not
// recorded; Target.Auth must send it in a header.
//
// The lookup finds a message in its channel's history if the message contains the
// action's ID, such as in its metadata.
//
// https://docs.slack.dev/apis/web-api/, https://docs.slack.dev/apis/web-api/rate-limits,
// https://docs.slack.dev/reference/methods/chat.postMessage
func Slack() receipt.Contract {
	return receipt.Contract{
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			channel := text(r.Intent.Payload, "channel")
			if form, err := url.ParseQuery(string(r.Intent.Payload)); err == nil && channel == "" {
				channel = form.Get("channel")
			}
			if r.Intent.Path != "/chat.postMessage" || channel == "" {
				return nil, receipt.ReasonNoLookup
			}
			found, err := findInList(ctx, decodedForm(r), "/conversations.history?include_all_metadata=true&limit=100&channel="+url.QueryEscape(channel), "messages", "ts")
			if err == nil {
				found.Response = object(fmt.Appendf(nil, `{"ok":true,"channel":%q,"ts":%q,"message":%s}`, channel, found.Reference, found.Body))
			}
			return found, err
		},
		HTTP: receipt.HTTP{
			Base: "https://slack.com/api", KeyHeader: "-", SecretFields: []string{"token"},
			SafePaths: []string{"/auth.test", "/conversations.history", "/conversations.list", "/conversations.info", "/users.list", "/users.info"},
			ParseResponse: referenceAt("ts", func(a receipt.Response) error {
				if a.Code != 200 {
					return nil
				}
				var doc struct {
					OK    *bool  `json:"ok"`
					Error string `json:"error"`
				}
				switch err := json.Unmarshal(a.Body, &doc); {
				case err != nil || doc.OK == nil:
					return fmt.Errorf("%w: not a Slack response", receipt.ReasonUnexpectedResponse)
				case *doc.OK:
					return nil
				}
				switch doc.Error {
				case "fatal_error", "internal_error", "request_timeout", "service_unavailable", "team_added_to_org":
					return fmt.Errorf("%w: %s", receipt.ReasonTransport, doc.Error) // part of it may have happened
				case "invalid_auth", "not_authed", "account_inactive", "token_expired", "token_revoked", "missing_scope", "no_permission":
					return fmt.Errorf("%w: %w: %s", receipt.ErrUnprocessed, receipt.ReasonAuth, doc.Error)
				case "ratelimited", "rate_limited":
					return throttled(doc.Error)
				}
				return fmt.Errorf("%w: %s", receipt.ErrRejected, doc.Error)
			}),
		},
	}
}

// decodedForm returns the request with its form unescaped, so that a key can be found in it.
func decodedForm(r receipt.Request) receipt.Request {
	if plain, err := url.QueryUnescape(string(r.Intent.Payload)); err == nil {
		r.Intent.Payload = []byte(plain)
	}
	return r
}

// Twilio returns the contract of Twilio's REST API, which has no idempotency keys. The
// lookup finds a message whose text contains the action's ID.
//
// https://www.twilio.com/docs/usage/twilios-response
func Twilio() receipt.Contract {
	return receipt.Contract{
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			form, _ := url.ParseQuery(string(r.Intent.Payload))
			if form.Get("To") == "" || form.Get("Body") == "" {
				return nil, receipt.ReasonNoLookup
			}
			return findInList(ctx, decodedForm(r), r.Intent.Path+"?PageSize=100&To="+url.QueryEscape(form.Get("To")), "messages", "sid")
		},
		HTTP: receipt.HTTP{
			Base: "https://api.twilio.com", KeyHeader: "-", FinalStatuses: []int{400, 404},
			ParseResponse: referenceAt("sid", nil), KeepHeaders: []string{"Twilio-Request-Id"},
		},
	}
}

// SendGrid returns the contract of SendGrid's v3 API, which has neither idempotency
// keys nor a lookup. After a lost response the action is held, unless Target.InDoubt is
// set. Status 202 means that the mail was accepted, not that it was delivered.
//
// https://www.twilio.com/docs/sendgrid/api-reference/mail-send/mail-send
func SendGrid() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base: "https://api.sendgrid.com", KeyHeader: "-", FinalStatuses: []int{400, 404, 413},
		KeepHeaders: []string{"X-Message-Id"},
		ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
			if a.Code < 200 || a.Code > 299 {
				return nil, nil
			}
			return &receipt.Receipt{Reference: a.Header.Get("X-Message-Id")}, nil
		},
	}}
}

// Resend returns the contract of Resend's email API. Resend keeps keys of up to 256
// characters for 24 hours, and replays the first response.
//
// https://resend.com/docs/dashboard/emails/idempotency-keys
func Resend() receipt.Contract {
	return receipt.Contract{
		KeyTTL:  24 * time.Hour,
		Replays: true,
		HTTP: receipt.HTTP{
			Base: "https://api.resend.com", Check: atMost(256), FinalStatuses: []int{400, 404, 422},
			ParseResponse: referenceAt("id", func(a receipt.Response) error {
				switch text(a.Body, "name") {
				case "invalid_idempotent_request":
					return fmt.Errorf("%w: invalid_idempotent_request", receipt.ErrConflict)
				case "concurrent_idempotent_requests":
					return fmt.Errorf("%w: concurrent_idempotent_requests", receipt.ErrInFlight)
				}
				return nil
			}),
		},
	}
}
