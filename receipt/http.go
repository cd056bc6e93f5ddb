package receipt

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
)

// HTTP describes a service's requests and responses. The zero value suits most services
// that accept an Idempotency-Key header.
type HTTP struct {
	// Base is the URL below which the service's paths lie. Target.Base overrides it.
	Base string

	// KeyHeader is the request header for the idempotency key. Defaults to
	// Idempotency-Key. Use "-" for a service that takes no such header.
	KeyHeader string
	// Key converts an action ID to an idempotency key. Different IDs must have different
	// keys. Defaults to the action ID.
	Key func(action string) string

	// Check returns an error for a request that the service would reject. The worker calls
	// it before the first attempt. Defaults to accepting all requests.
	Check func(Request) error
	// ParseResponse determines the outcome from a response. It returns a receipt or an error
	// like a Target's Send, or nil and nil to decide by the status. Defaults to deciding by
	// the status: 2xx means that the request took effect. If it panics or takes more than
	// 30 seconds, the outcome is unknown.
	ParseResponse func(Request, Response) (*Receipt, error)
	// FinalStatuses lists the 4xx statuses with which the service rejects a request
	// permanently and without an effect, such as 402. [Contract.Check] doesn't allow 401,
	// 403, 407, 408, 425 and 429. With a KeyTTL it doesn't allow 409 either, which may mean
	// that the first request is still in progress.
	FinalStatuses []int
	// StreamEnd is the last event of a text/event-stream: the event's name or its complete
	// data, such as "[DONE]". If a stream ends without it, the outcome is unknown. Defaults
	// to accepting any stream that ends without an error. With "-", the response headers
	// already prove the effect.
	StreamEnd string

	// SignificantHeaders lists the headers of an SDK's request that change its meaning, such
	// as Stripe-Account. Requests that differ in one of them are different requests.
	// Content-Type is always significant.
	SignificantHeaders []string
	// KeepHeaders lists response headers to record with the receipt, in addition to common
	// ones such as Location and request IDs.
	KeepHeaders []string
	// SecretFields lists the fields of form or JSON bodies that contain credentials. They are
	// removed before the request is recorded, so Target.Auth must add them. The secrets of
	// OAuth 2.0 are always removed: client_secret, client_assertion and refresh_token.
	SecretFields []string
	// SafePaths lists paths below Base whose requests have no effect, whatever their method,
	// such as /oauth/token or a search by POST. An SDK's requests to them are sent without
	// being recorded. A path that ends with a slash includes all paths below it.
	SafePaths []string
	// IsQuery reports whether an SDK's request has no effect despite its method and path,
	// such as a GraphQL query. Such requests are sent without being recorded.
	IsQuery func(intent.Intent) bool
}

func (h HTTP) check(hasKeyTTL bool) error {
	for _, code := range h.FinalStatuses {
		unproven := []int{
			http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusRequestTimeout,
			http.StatusTooEarly, http.StatusTooManyRequests,
		}
		if code < 400 || code > 499 || slices.Contains(unproven, code) || hasKeyTTL && code == http.StatusConflict {
			return fmt.Errorf("HTTP.FinalStatuses: status %d doesn't prove that a request had no effect", code)
		}
	}
	for _, name := range h.SignificantHeaders {
		if headers.Secret(name) {
			return fmt.Errorf("HTTP.SignificantHeaders: %q may contain a credential, which can't be recorded", name)
		}
	}
	for _, name := range h.KeepHeaders {
		if headers.Secret(name) {
			return fmt.Errorf("HTTP.KeepHeaders: %q may contain a credential, which can't be recorded", name)
		}
	}
	return h.checkKey()
}

// checkKey returns an error if Key maps two sample actions to the same key. The service would
// treat the second action as a repetition of the first.
func (h HTTP) checkKey() (err error) {
	if h.Key == nil {
		return nil
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("HTTP.Key panicked (%T)", p)
		}
	}()
	job, name := strings.Repeat("j", 199), strings.Repeat("n", 99)
	actions := []string{
		"job/name", "job/names", "jobs/name", "Job/name", "job/Name", "job/name~2", "job/name~3",
		job + "1/" + name + "1", job + "2/" + name + "1", job + "1/" + name + "2", // Key may truncate long IDs
	}
	for _, c := range []string{"", "-", "_", ".", ":", "--", "__"} { // Key may replace a slash, or one of these
		actions = append(actions, "a"+c+"b/c", "a/b"+c+"c", "job/name"+c+"2")
	}
	actions = append(actions, "a/b/c", "job/name/2")
	seen := map[string]string{}
	for _, action := range actions {
		key := h.Key(action)
		if other, known := seen[key]; known {
			return fmt.Errorf("HTTP.Key returns the same key for actions %q and %q: use HashKey", other, action)
		}
		seen[key] = action
	}
	return nil
}

// HashKey returns a function for [HTTP.Key] that returns the HMAC-SHA256 of the action ID,
// so that others can't guess the keys. Use it for services that share one key space among
// all their callers. The secret must have at least 16 random bytes, and must never change.
// HashKey panics if it is shorter.
func HashKey(secret []byte) func(action string) string {
	if len(secret) < 16 {
		panic(fmt.Sprintf("receipt.HashKey: secret has %d bytes, want at least 16", len(secret)))
	}
	secret = slices.Clone(secret)
	return func(action string) string {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(action))
		return "act-" + hex.EncodeToString(mac.Sum(nil))
	}
}
