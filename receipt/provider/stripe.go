package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Stripe returns the contract for Stripe's API v1. Its base URL is https://api.stripe.com, and
// paths must begin with /v1/. Set Target.Auth to intentlog.Bearer with your secret key.
//
// Stripe keeps the idempotency key of a POST for 24 hours and replays its response, even a decline.
// DELETE requests are not deduplicated. If an action's first request gets a replayed response,
// something else has used its key, and the action is held as a conflict. Through Worker.Wrap, the
// key is the program's own, so the replay is the answer.
//
// Stripe replays a 500 too. Such an action stays on hold, without asking for a review, until its
// key is about to expire. To settle it sooner, report the payment's webhook, or check with Stripe
// and resolve the hold.
//
// Pass url.Values as the intent's body. A response counts as Stripe's only if its Request-Id header
// begins with req_, which a fake in a test must imitate.
//
// A 402 rejects the action, as do common validation errors. Trying to capture or confirm a payment
// that has already succeeded, or to refund one that is already refunded, is a conflict. A request
// that names a live object with a test key is held with [receipt.ReasonForbidden].
//
// # Pending payments
//
// The following requests are judged by the status of their object, and can be pending:
//
//   - confirming a PaymentIntent or SetupIntent, including with confirm=true when creating it
//   - capturing a PaymentIntent or a charge, and paying an invoice
//   - creating a charge, refund, payout or top-up, or a Treasury payment, transfer or reversal
//
// Any other request has taken effect once Stripe accepts it.
//
// A payment is pending while it waits for the customer (requires_action) or the bank (processing).
// Once a PaymentIntent created with confirm=true has required action, it stays pending until it
// succeeds or is canceled, even if the customer fails 3-D Secure, because they can still pass on a
// second try. Cancel such an [abandoned payment] before you charge another card.
//
// A decline without such a step rejects the action, even for a [card that needs authentication], so
// don't give that PaymentIntent's client secret to the customer.
//
// Each request to /confirm or /v1/invoices/{id}/pay is one attempt to pay. The action is rejected
// when that attempt fails or is replaced by another. If another attempt succeeds first, the action
// is held as a conflict. Attempts are told apart by their payment method, so name it in the request
// when you pay an invoice. Stripe may try an open invoice again by itself, so void it before you
// collect the money in another way.
//
// # A nil error doesn't always mean "paid"
//
// In these states the money hasn't been fully collected, so check the object's status before you
// ship:
//
//   - a PaymentIntent that was created without confirm=true, whatever its status
//   - a PaymentIntent in requires_capture, and a charge with capture=false
//   - a PaymentIntent in requires_confirmation with confirmation_method=manual, which you must
//     confirm again in a new action
//   - a new invoice, Checkout Session or subscription, which may be a draft, open or incomplete
//
// # Lookups and webhooks
//
// The lookup polls a pending object, and an action that is still pending after 21 days is held. If
// a response was lost and the key or the intent has expired, the lookup searches for a charge,
// customer, invoice, PaymentIntent, price, product or subscription, provided that one of the
// request's metadata values is the action's ID. If the search finds a PaymentIntent that was
// declined, the action is rejected. After a failed or missing authentication, it is pending.
//
// Pass an event's data.object to recovery.Report or Worker.Report. Reports are accepted for the
// requests listed above and for those that create a searchable object. Report returns an error for
// an event that can't be attributed to the request, such as payment_intent.created, invoice.paid or
// some payment_intent.payment_failed events. The action then needs manual review, unless the
// response, a retry or a lookup determines its outcome.
//
// Sources: https://docs.stripe.com/api/idempotent_requests,
// https://docs.stripe.com/error-low-level, https://docs.stripe.com/error-codes,
// https://docs.stripe.com/payments/paymentintents/lifecycle, https://docs.stripe.com/search and
// https://github.com/stripe/openapi.
//
// [abandoned payment]: https://github.com/intentlog/intentlog/blob/main/docs/recipes.md#an-abandoned-card-payment
// [card that needs authentication]: https://github.com/intentlog/intentlog/blob/main/docs/recipes.md#a-saved-card-that-needs-authentication
func Stripe() receipt.Contract {
	return receipt.Contract{
		Endpoints:    []receipt.Endpoint{{Patterns: []string{"POST /v1/{path...}"}, KeyTTL: day, Replays: true}},
		Lookup:       lookUpStripe,
		Reference:    "id",
		ParseObject:  parseStripeObject,
		PendingLimit: 21 * day, // a SEPA debit can take 14 business days
		Where:        whereInStripe,
		HTTP: receipt.HTTP{
			Base:               "https://api.stripe.com",
			KeyHeader:          "Idempotency-Key",
			Check:              checkStripe,
			FromService:        hasHeader("Request-Id", "req_"),
			FromServiceHint:    "a Request-Id header that begins with req_",
			ParseResponse:      parseStripeResponse,
			ObjectIsResponse:   isStripeResponse,
			FinalStatuses:      []int{http.StatusPaymentRequired},
			Stored:             isStoredByStripe,
			NoEffect:           []string{"POST /v1/invoices/create_preview"},
			SignificantHeaders: []string{"Stripe-Account", "Stripe-Context"},
			KeepHeaders:        []string{"Stripe-Version", "Idempotent-Replayed", "Stripe-Should-Retry"},
		},
	}
}

func checkStripe(r receipt.Request) error {
	if !strings.HasPrefix(r.Intent.Path, "/v1/") {
		return errors.New("provider.Stripe covers only paths that begin with /v1/; " +
			"leave /v1 out of Target.Base, and use a separate target for other APIs")
	}
	return checkKeyLength(r, 255)
}

// isStoredByStripe reports whether Stripe has stored a response under the request's key. It does so
// once a request has passed validation, and a 400 or 404 may come from before or after that point.
func isStoredByStripe(resp receipt.Response) bool {
	return isSuccess(resp) || resp.StatusCode == http.StatusPaymentRequired || isReplayed(resp)
}

func isReplayed(resp receipt.Response) bool { return resp.Header.Get("Idempotent-Replayed") == "true" }

// stripeInvalidParameter stands in for the code of an error that has none, but names a parameter.
const stripeInvalidParameter = "invalid parameter"

// stripeErrors omits codes about the account, such as payouts_not_allowed. Stripe may have stored
// such an error under the key, so a retry wouldn't help, and the action needs manual review.
var stripeErrors = errorCodes{
	final: []string{
		// The request is malformed, or refers to something that doesn't exist.
		stripeInvalidParameter, "parameter_invalid_empty", "parameter_invalid_integer", "parameter_invalid_string_blank",
		"parameter_invalid_string_empty", "parameter_missing", "parameter_unknown", "parameters_exclusive",
		"resource_already_exists", "resource_missing", "missing", "invalid_characters", "email_invalid", "url_invalid",
		"postal_code_invalid", "country_code_invalid", "country_unsupported", "state_unsupported", "tax_id_invalid",
		"shipping_address_invalid", "customer_tax_location_invalid", "account_number_invalid", "routing_number_invalid",

		// The payment can't be made with this amount or payment method.
		"amount_too_large", "amount_too_small", "invalid_charge_amount", "balance_insufficient", "insufficient_funds",
		"card_declined", "expired_card", "incorrect_cvc", "incorrect_number", "bank_account_declined", "bank_account_unusable",
		"bank_account_unverified", "charge_invalid_parameter", "charge_exceeds_source_limit", "charge_exceeds_transaction_limit",
		"payment_intent_incompatible_payment_method", "payment_intent_invalid_parameter", "payment_intent_mandate_invalid",
		"payment_method_currency_mismatch", "payment_method_invalid_parameter", "payment_method_unexpected_state",
		"payment_method_unsupported_type", "setup_intent_invalid_parameter", "setup_intent_mandate_invalid",

		// The object's state doesn't allow the operation. See also isAlreadyPaid.
		"payment_intent_unexpected_state", "setup_intent_unexpected_state", "charge_disputed", "charge_expired_for_capture",
		"capture_charge_authorization_expired", "charge_not_refundable", "refund_disputed_payment", "coupon_expired",
		"product_inactive", "invoice_not_editable", "invoice_no_customer_line_items", "invoice_no_subscription_line_items",
		"customer_max_payment_methods", "customer_max_subscriptions",
	},
	alreadyDone: []string{"charge_already_captured", "charge_already_refunded", "token_already_used"},

	// Stripe keeps the keys of test mode apart, so a retry with the live key isn't answered with this.
	accessMessages: []string{"but a test mode key was used"},
}

func parseStripeResponse(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	if isReplayed(resp) && !r.MayHaveArrived {
		return nil, outcomef(receipt.ErrConflict, "Stripe replayed a response to the action's first request, "+
			"so its key was used before; check whether another log uses the same job IDs")
	}
	if isSuccess(resp) {
		return nil, nil
	}

	code := field(resp.Body, "error.code")
	errorType := field(resp.Body, "error.type")
	switch {
	case code == "idempotency_key_in_use":
		return nil, outcomef(receipt.ErrInFlight, "%s", code)
	case errorType == "idempotency_error", isAlreadyPaid(r, resp):
		return nil, outcomef(receipt.ErrConflict, "%s", cmp.Or(field(resp.Body, "error.message"), code))
	case code == "invoice_payment_intent_requires_action" && matches(r, payInvoice):
		// Unlike a PaymentIntent, an invoice uses an error to say that it is waiting for the
		// customer.
		return &receipt.Receipt{Reference: parentID(r)}, receipt.ErrPending
	case code == "" && errorType == "invalid_request_error" && field(resp.Body, "error.param") != "":
		code = stripeInvalidParameter
	}
	return nil, stripeErrors.judge(resp, code)
}

// isAlreadyPaid reports whether Stripe refused to confirm or capture an intent that is, or may be,
// paid already. Calling that a decline would tell the program to ask the customer for another card.
func isAlreadyPaid(r receipt.Request, resp receipt.Response) bool {
	kind, isAboutState := strings.CutSuffix(field(resp.Body, "error.code"), "_intent_unexpected_state")
	if !isAboutState || !matches(r, "POST /v1/{kind}/{id}/confirm", "POST /v1/{kind}/{id}/capture") {
		return false
	}

	unpaid := []string{"canceled", "requires_payment_method", "requires_confirmation", "requires_action"}
	return !slices.Contains(unpaid, field(resp.Body, "error."+kind+"_intent.status"))
}

// stripeKind describes one kind of Stripe object.
type stripeKind struct {
	name       string   // the value of the object's "object" field
	requests   []string // patterns for the requests that create or advance one
	searchable bool

	// outcomes maps each status to its meaning. If it is nil, the effect is that the object exists.
	outcomes map[string]error
}

// path returns the path of the collection, such as /v1/payment_intents.
func (k stripeKind) path() string { return "/v1/" + strings.ReplaceAll(k.name, ".", "/") + "s" }

// isIntent reports whether the kind is PaymentIntent or SetupIntent.
func (k stripeKind) isIntent() bool { return strings.HasSuffix(k.name, "_intent") }

var (
	stripeIntentOutcomes = map[string]error{
		"succeeded": nil, "requires_capture": nil,
		"processing": receipt.ErrPending, "requires_action": receipt.ErrPending,
		"canceled": receipt.ErrRejected,
	}
	stripeTreasuryOutcomes = map[string]error{
		"posted": nil, "succeeded": nil, "processing": receipt.ErrPending,
		"failed": receipt.ErrRejected, "canceled": receipt.ErrRejected, "returned": receipt.ErrRejected,
	}
)

const (
	payInvoice    = "POST /v1/invoices/{id}/pay"
	captureCharge = "POST /v1/charges/{id}/capture"
	reversePayout = "POST /v1/payouts/{id}/reverse"
)

var stripeKinds = []stripeKind{
	{
		name: "payment_intent", searchable: true, outcomes: stripeIntentOutcomes,
		requests: []string{"POST /v1/payment_intents", "POST /v1/payment_intents/{id}/confirm", "POST /v1/payment_intents/{id}/capture"},
	},
	{
		name: "setup_intent", outcomes: stripeIntentOutcomes,
		requests: []string{"POST /v1/setup_intents", "POST /v1/setup_intents/{id}/confirm"},
	},
	{
		name: "charge", searchable: true, requests: []string{"POST /v1/charges", captureCharge},
		outcomes: map[string]error{"succeeded": nil, "pending": receipt.ErrPending, "failed": receipt.ErrRejected},
	},
	{
		name: "refund", requests: []string{"POST /v1/refunds", "POST /v1/charges/{id}/refunds"},
		outcomes: map[string]error{
			"succeeded": nil, "pending": receipt.ErrPending, "requires_action": receipt.ErrPending,
			"failed": receipt.ErrRejected, "canceled": receipt.ErrRejected,
		},
	},
	{
		name: "payout", requests: []string{"POST /v1/payouts", reversePayout},
		outcomes: map[string]error{
			"paid": nil, "pending": receipt.ErrPending, "in_transit": receipt.ErrPending,
			"failed": receipt.ErrRejected, "canceled": receipt.ErrRejected,
		},
	},
	{
		name: "topup", requests: []string{"POST /v1/topups"},
		outcomes: map[string]error{
			"succeeded": nil, "pending": receipt.ErrPending,
			"failed": receipt.ErrRejected, "canceled": receipt.ErrRejected, "reversed": receipt.ErrRejected,
		},
	},
	{name: "treasury.outbound_payment", requests: []string{"POST /v1/treasury/outbound_payments"}, outcomes: stripeTreasuryOutcomes},
	{name: "treasury.outbound_transfer", requests: []string{"POST /v1/treasury/outbound_transfers"}, outcomes: stripeTreasuryOutcomes},
	{name: "treasury.inbound_transfer", requests: []string{"POST /v1/treasury/inbound_transfers"}, outcomes: stripeTreasuryOutcomes},
	{name: "treasury.credit_reversal", requests: []string{"POST /v1/treasury/credit_reversals"}, outcomes: stripeTreasuryOutcomes},
	{name: "treasury.debit_reversal", requests: []string{"POST /v1/treasury/debit_reversals"}, outcomes: stripeTreasuryOutcomes},
	{
		name: "invoice", requests: []string{payInvoice},
		outcomes: map[string]error{
			"paid": nil, "open": receipt.ErrPending, "uncollectible": receipt.ErrPending, "void": receipt.ErrRejected,
		},
	},
	{name: "invoice", searchable: true, requests: []string{"POST /v1/invoices"}},
	{name: "customer", searchable: true, requests: []string{"POST /v1/customers"}},
	{name: "price", searchable: true, requests: []string{"POST /v1/prices"}},
	{name: "product", searchable: true, requests: []string{"POST /v1/products"}},
	{name: "subscription", searchable: true, requests: []string{"POST /v1/subscriptions"}},
}

// stripeKindOf returns the kind of object that a request creates or advances, if it is listed.
func stripeKindOf(r receipt.Request) (_ stripeKind, listed bool) {
	for _, kind := range stripeKinds {
		if matches(r, kind.requests...) {
			return kind, true
		}
	}
	return stripeKind{}, false
}

// stripeParams returns the parameters of a request. Stripe reads them from the query as well as
// from the body.
func stripeParams(r receipt.Request) url.Values {
	_, query, _ := strings.Cut(r.Intent.Path, "?")
	params, _ := url.ParseQuery(string(r.Intent.Payload) + "&" + query) // Stripe refuses a malformed request
	return params
}

func parseStripeObject(r receipt.Request, object []byte) (string, error) {
	name := field(object, "object")
	kind, listed := stripeKindOf(r)
	switch {
	case !listed && r.Reported:
		return "", errUnjudgedReport
	case name == "event":
		return "", errors.New("the object is a whole event; report its data.object instead")
	case name == "":
		return "", errors.New(`the body is not a Stripe object: it has no "object" field`)
	case !listed:
		return "", nil
	case name != kind.name:
		return "", fmt.Errorf("the object is of kind %.80q, but the request is for a %s", name, kind.name)
	}

	if err := checkStripeID(r, kind, field(object, "id")); err != nil {
		return "", err
	}

	switch {
	case kind.outcomes == nil:
		return "", nil
	case kind.isIntent():
		return "", judgeStripeIntent(r, object)
	case matches(r, payInvoice) && r.Reported && field(object, "status") != "void":
		return "", errors.New("the invoice doesn't show which payment attempt the event is about; a retry, a lookup or a manual review will decide")
	}

	_, err := receipt.ByField("status", kind.outcomes)(r, object)

	// A charge that is merely authorized has the same statuses as one that is captured.
	isCaptured := decode[struct{ Captured bool }](object).Captured
	if matches(r, captureCharge) && !isCaptured && (err == nil || (r.Reported && errors.Is(err, receipt.ErrPending))) {
		return "", errors.New("the object shows the charge before its capture")
	}
	return "", err
}

// checkStripeID returns an error if an object's ID doesn't fit the ID in the request's path.
func checkStripeID(r receipt.Request, kind stripeKind, id string) error {
	actsOnObject := strings.HasPrefix(pathOf(r), kind.path()+"/")
	isReversal := matches(r, reversePayout)
	switch {
	case isReversal && id == parentID(r):
		return errors.New("the object is the original payout; report the payout that reverses it instead")
	case actsOnObject && !isReversal && id != parentID(r):
		return fmt.Errorf("the object is %.80q, but the request is for %s", id, parentID(r))
	}
	return nil
}

func lookUpStripe(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	kind, listed := stripeKindOf(r)
	isExpired := !r.Intent.Expires.IsZero() && !time.Now().Before(r.Intent.Expires)
	switch {
	case listed && r.Pending != nil:
		return pollStripe(ctx, r, kind)
	case time.Now().Before(r.Deadline) && !isExpired:
		// While a retry is possible, it is better evidence, because it returns the original
		// response.
		return nil, receipt.ReasonNoLookup
	case kind.searchable && pathOf(r) == kind.path():
		return searchStripe(ctx, r)
	}
	return nil, receipt.ReasonNoLookup
}

// pollStripe fetches the current state of a pending object.
func pollStripe(ctx context.Context, r receipt.Request, kind stripeKind) (*receipt.Receipt, error) {
	var object json.RawMessage
	if err := getJSON(ctx, r, kind.path()+"/"+url.PathEscape(r.Pending.Reference), &object); err != nil {
		return nil, err
	}

	var err error
	switch {
	case matches(r, payInvoice):
		err = pollInvoiceAttempt(ctx, r, object)
	case matches(r, confirmIntent):
		err = judgeCurrentAttempt(ownAttempt(r), object)
	}

	got := found(object)
	got.Reference = field(object, "id")
	if err != nil && !errors.Is(err, receipt.ErrRejected) {
		return nil, err
	}
	return got, err
}

// searchStripe finds the object that a request has created, by the action's ID in its metadata.
func searchStripe(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	params := stripeParams(r)
	name := metadataWith(params, r.Intent.Action)
	if name == "" || strings.ContainsAny(name, `'\`) {
		return nil, receipt.ReasonNoLookup
	}

	var result struct{ Data []json.RawMessage }
	query := url.Values{"query": {fmt.Sprintf("metadata['%s']:'%s'", name, r.Intent.Action)}, "limit": {"100"}}
	if err := getJSON(ctx, r, pathOf(r)+"/search?"+query.Encode(), &result); err != nil {
		return nil, err
	}

	// The search ignores case, and programs may copy metadata to other objects, so check each
	// result.
	ours := slices.DeleteFunc(result.Data, func(object json.RawMessage) bool {
		metadata := decode[struct{ Metadata map[string]string }](object).Metadata
		differs := func(param string) bool {
			return params.Has(param) && !strings.EqualFold(params.Get(param), field(object, param))
		}
		return metadata[name] != r.Intent.Action || slices.ContainsFunc([]string{"amount", "currency", "customer"}, differs)
	})
	switch len(ours) {
	case 0:
		return nil, receipt.ReasonNoLookup
	case 1:
		return found(ours[0]), nil
	}
	return nil, outcomef(receipt.ReasonUnexpectedResponse, "%d objects have the action's ID in their metadata", len(ours))
}

// metadataWith returns the name of the metadata parameter that has the given value, or "".
func metadataWith(params url.Values, value string) string {
	for _, param := range slices.Sorted(maps.Keys(params)) {
		if name, ok := strings.CutPrefix(param, "metadata["); ok && params.Get(param) == value {
			return strings.TrimSuffix(name, "]")
		}
	}
	return ""
}

// whereInStripe points to the dashboard's search, which finds metadata but not idempotency keys.
func whereInStripe(r receipt.Request) string {
	name := metadataWith(stripeParams(r), r.Intent.Action)
	if name == "" {
		return ""
	}
	return "Search https://dashboard.stripe.com for " + r.Intent.Action + ", which the request sets as metadata[" + name + "]."
}

// isStripeResponse reports whether an object can stand in for the response. Stripe uses the same
// objects in responses, events and searches, but only a response has the fields that the request
// asked to expand. For a request that isn't listed, it is unknown which kind of object it returns.
func isStripeResponse(r receipt.Request, object []byte) bool {
	for name := range stripeParams(r) {
		if strings.HasPrefix(name, "expand") {
			return false
		}
	}
	kind, listed := stripeKindOf(r)
	return listed && field(object, "object") == kind.name
}
