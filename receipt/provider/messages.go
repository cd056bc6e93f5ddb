package provider

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// Resend returns the contract for Resend's API. Its base URL is https://api.resend.com, so paths
// look like /emails. Set Target.Auth to intentlog.Bearer with your API key.
//
// Resend keeps the idempotency key of POST /emails and POST /emails/batch for 24 hours. Its other
// requests, such as those for broadcasts, are not deduplicated.
//
// A receipt means that Resend has accepted the email, not that it was delivered. While the API key
// is invalid, emails stay unsent and recovery keeps retrying them. An email from a domain that is
// not verified is held with [receipt.ReasonForbidden]. A batch that partly fails needs manual
// review too.
//
// Sources: https://resend.com/docs/dashboard/emails/idempotency-keys,
// https://resend.com/docs/api-reference/errors and https://github.com/resend/resend-openapi.
func Resend() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		// Replays is unset, because Resend documents replaying successes but not errors.
		Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /emails", "POST /emails/batch"}, KeyTTL: day}},
		Reference: "id",
		HTTP: receipt.HTTP{
			Base:            "https://api.resend.com",
			KeyHeader:       "Idempotency-Key",
			Check:           func(r receipt.Request) error { return checkKeyLength(r, 256) },
			FromService:     isFromResend,
			FromServiceHint: "JSON with id, object or data (in an error, name and a matching statusCode)",
			ParseResponse:   parseResendResponse,
		},
	})
}

var resendErrors = errorCodes{
	final: []string{
		"invalid_access", "invalid_attachment", "invalid_from_address", "invalid_idempotency_key", "invalid_parameter",
		"invalid_region", "method_not_allowed", "missing_required_field", "missing_required_parameter", "not_found", "validation_error",
	},
	auth:         []string{"invalid_api_key"},
	authMessages: []string{"API key is invalid", "with your API key"},

	accessMessages: []string{"domain is not verified", "not authorized to send emails from"},
}

// resendBody contains the fields that Resend's responses have in common.
type resendBody struct {
	ID, Object    string
	Data, Errors  []json.RawMessage // in the response to a batch
	Name, Message string            // in an error
	StatusCode    int
}

// isFromResend checks the body, because Resend documents no header of its own.
func isFromResend(resp receipt.Response) bool {
	body := decode[resendBody](resp.Body)
	if isSuccess(resp) {
		return body.ID != "" || body.Object != "" || body.Data != nil
	}
	return body.Name != "" && body.StatusCode == resp.StatusCode
}

func parseResendResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	body := decode[resendBody](resp.Body)
	switch {
	case isSuccess(resp) && len(body.Errors) > 0:
		return nil, unclear("%d of %d emails in the batch failed", len(body.Errors), len(body.Errors)+len(body.Data))
	case isSuccess(resp):
		return nil, nil
	case body.Name == "invalid_idempotent_request":
		return nil, outcomef(receipt.ErrConflict, "%s", body.Name)
	case body.Name == "concurrent_idempotent_requests":
		return nil, outcomef(receipt.ErrInFlight, "%s", body.Name)
	case body.Name == "validation_error" && resp.StatusCode == http.StatusForbidden && !containsAny(body.Message, resendErrors.authMessages):
		// With this status, the error is about what the account may do with one sender or recipient.
		return nil, forbidden(body.Message)
	}
	return nil, resendErrors.judge(resp, body.Name)
}

// SendGrid returns the contract for SendGrid's POST /v3/mail/send, which supports neither
// idempotency keys nor a lookup. It refuses all other requests. Its base URL is
// https://api.sendgrid.com; for the EU region, set Target.Base to https://api.eu.sendgrid.com. Set
// Target.Auth to intentlog.Bearer with your API key.
//
// A receipt means that SendGrid has accepted the email, not that it was delivered. Its Reference is
// the X-Message-Id header.
//
// Source: https://www.twilio.com/docs/sendgrid/api-reference/mail-send/mail-send.
func SendGrid() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base:      "https://api.sendgrid.com",
		KeyHeader: "-",
		Check: func(r receipt.Request) error {
			if !matches(r, "POST /v3/mail/send") {
				return errors.New("provider.SendGrid covers only POST /v3/mail/send; use a separate target for other requests")
			}
			return nil
		},
		FromService:     isFromSendGrid,
		FromServiceHint: `an X-Message-Id header (in an error, JSON whose "errors" have a "field")`,
		ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
			if !isSuccess(resp) {
				return nil, nil
			}
			return &receipt.Receipt{Reference: resp.Header.Get("X-Message-Id")}, nil
		},
		// SendGrid has no error codes. It reports problems with the account as 401 or 403.
		FinalStatuses: []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge},
	}}
}

func isFromSendGrid(resp receipt.Response) bool {
	if isSuccess(resp) {
		return hasHeader("X-Message-Id", "")(resp)
	}

	// Every error has a "field", although its value may be null.
	failures := decode[struct{ Errors []map[string]json.RawMessage }](resp.Body).Errors
	return len(failures) > 0 && failures[0]["field"] != nil
}

// Twilio returns the contract for Twilio's REST API, which doesn't support idempotency keys. Its
// base URL is https://api.twilio.com, so paths look like /2010-04-01/Accounts/SID/Messages.json.
// For a product with its own host, such as https://verify.twilio.com, use a separate target with
// that Base. Set Target.Auth to intentlog.BasicAuth with your account SID or API key and its
// secret.
//
// A receipt means that Twilio has queued the message or call, not that it was delivered. Its
// Reference is the sid. Common errors about a message or its recipient reject the action, such as
// an invalid or unsubscribed number. There is no lookup, because a message has no field for the
// action's ID.
//
// Sources: https://www.twilio.com/docs/usage/twilios-response and
// https://www.twilio.com/docs/api/errors.
func Twilio() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "sid",
		HTTP: receipt.HTTP{
			Base:            "https://api.twilio.com",
			KeyHeader:       "-",
			FromService:     hasHeader("Twilio-Request-Id", "RQ"),
			FromServiceHint: "a Twilio-Request-Id header that begins with RQ",
			ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
				return nil, twilioErrors.judge(resp, field(resp.Body, "code"))
			},
		},
	})
}

var twilioErrors = errorCodes{
	final: []string{
		"20001", "20004", "20404", "60200", // an invalid parameter, method or resource
		"21201", "21211", "21214", "21217", "21265", "21266", "21268", "21604", "21612", "21614", "21635", // an invalid recipient
		"21215", "21408", "21610", // a recipient who is in a blocked region, or has unsubscribed
		"21212", "21213", "21603", // an invalid or missing sender
		"21602", "21617", "21619", "21620", // an invalid body or media URL
	},
	throttled: []string{"21611"}, // the sender's queue is full
}

// PagerDuty returns the contract for PagerDuty's Events API v2, which supports neither idempotency
// keys nor a lookup. Its base URL is https://events.pagerduty.com, so paths look like /v2/enqueue.
// For the EU region, set Target.Base to https://events.eu.pagerduty.com.
//
// The routing_key is a credential and is never recorded, so set Target.Auth to
// intentlog.BodyField("routing_key", key). Claim.Do doesn't call Auth, so use Claim.Send or a
// Worker. While PagerDuty refuses the key, events stay unsent and recovery keeps retrying them. The
// receipt's Reference is the dedup_key.
//
// PagerDuty merges events with the same dedup_key only while their alert is open, so a retry isn't
// always harmless. A duplicate alert is usually better than a missing one, though: with a Worker,
// consider setting Target.InDoubt to AtLeastOnce.
//
// Source: https://github.com/PagerDuty/api-schema.
func PagerDuty() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "dedup_key",
		HTTP: receipt.HTTP{
			Base:            "https://events.pagerduty.com",
			KeyHeader:       "-",
			FromService:     isFromPagerDuty,
			FromServiceHint: `status 202 and JSON with "status":"success" (in an error, "status" and "errors")`,
			ParseResponse:   parsePagerDutyResponse,
			FinalStatuses:   []int{http.StatusBadRequest}, // it has no error codes, and otherwise means "invalid event"
			SecretFields:    []string{"routing_key"},
		},
	})
}

func isFromPagerDuty(resp receipt.Response) bool {
	body := decode[struct {
		Status string
		Errors []string
	}](resp.Body)

	if isSuccess(resp) {
		return resp.StatusCode == http.StatusAccepted && body.Status == "success"
	}
	return (body.Status != "" && len(body.Errors) > 0) || refusesRoutingKey(resp)
}

func parsePagerDutyResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	if refusesRoutingKey(resp) {
		return nil, unprocessed(receipt.ReasonAuth, "status 400: the routing_key is missing or invalid")
	}
	return nil, nil
}

// refusesRoutingKey reports whether an error is about the credential. PagerDuty reports a malformed
// key like an invalid event, and an unknown one in plain text.
func refusesRoutingKey(resp receipt.Response) bool {
	failures := strings.Join(decode[struct{ Errors []string }](resp.Body).Errors, " ")
	isAboutKey := containsAny(strings.ToLower(failures), []string{"routing_key", "routing key"})
	return resp.StatusCode == http.StatusBadRequest && (isAboutKey || strings.TrimSpace(string(resp.Body)) == "Invalid routing key")
}
