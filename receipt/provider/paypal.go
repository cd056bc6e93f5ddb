package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// PayPal returns the contract for PayPal's REST APIs for orders (v2), payments (v2) and payouts
// (v1). Its base URL is https://api-m.paypal.com, so paths look like /v2/checkout/orders. For the
// sandbox, set Target.Base to https://api-m.sandbox.paypal.com. Target.Auth must send an OAuth
// access token; see intentlog.TokenSource.
//
// PayPal keeps the PayPal-Request-Id for 6 hours if the request creates, authorizes or captures an
// order, and for 45 days if it captures, reauthorizes or refunds a payment. The keys come from
// [receipt.UUIDKey]. A payout must have exactly one item, and its sender_batch_id must be what
// Contract.Key returns for the action; PayPal keeps that for 30 days. Other requests are not
// deduplicated, and have taken effect once PayPal accepts them.
//
// Declines and validation errors reject the action. An error such as ORDER_ALREADY_CAPTURED, which
// says that the work is already done, holds it as a conflict. A payout is rejected for good if your
// own balance is too low, so after a top-up, send it again under a new name.
//
// Creating an order takes effect even though the order is not paid yet. Once an order has a
// payment, the contract judges that payment rather than the order, and it judges a payout by its
// item rather than its batch. An action is pending while its object is PENDING, or its payout is
// UNCLAIMED or ONHOLD. It is held for manual review if its payout is BLOCKED or REVERSED, its
// capture has FAILED, its authorization is VOIDED, or only some of its purchase units are paid. The
// receipt's Reference is the ID of the order, payout batch, capture, authorization or refund.
//
// The lookup polls a pending object, and an action that is still pending after 35 days is held. You
// can also pass the resource of a webhook event to recovery.Report or Worker.Report, but only for
// the requests that PayPal deduplicates. For a request about an order, the resource may be its
// capture or authorization. If the order has several purchase units, fetch the order and report
// that instead.
//
// Sources: https://developer.paypal.com/api/rest/reference/idempotency/ and
// https://github.com/paypal/paypal-rest-api-specifications.
func PayPal() receipt.Contract {
	return receipt.Contract{
		Endpoints: []receipt.Endpoint{
			{Patterns: []string{createOrder, authorizeOrder, captureOrder}, KeyTTL: 6 * time.Hour, Replays: true},
			{Patterns: []string{captureAuthorization, reauthorize, refundCapture}, KeyTTL: 45 * day, Replays: true},
			{Patterns: []string{createPayout}, KeyTTL: 30 * day},
		},
		Lookup:       pollPayPal,
		Reference:    "id",
		ParseObject:  parsePayPalObject,
		PendingLimit: 35 * day, // PayPal returns an unclaimed payout after 30 days
		HTTP: receipt.HTTP{
			Base:             "https://api-m.paypal.com",
			KeyHeader:        "PayPal-Request-Id",
			Key:              receipt.UUIDKey(nil),
			Check:            checkPayPal,
			FromService:      hasHeader("Paypal-Debug-Id", ""),
			FromServiceHint:  "a Paypal-Debug-Id header",
			ParseResponse:    parsePayPalResponse,
			ObjectIsResponse: isPayPalResponse,
			Stored:           isSuccess, // a retry returns the object's latest state; PayPal doesn't document storing errors
			NoEffect: []string{
				"POST /v1/oauth2/token", "POST /v1/identity/generate-token", "POST /v1/notifications/verify-webhook-signature",
				"POST /v2/invoicing/search-invoices",
			},
		},
	}
}

// The requests whose objects the contract judges.
const (
	createOrder          = "POST /v2/checkout/orders"
	authorizeOrder       = "POST /v2/checkout/orders/{id}/authorize"
	captureOrder         = "POST /v2/checkout/orders/{id}/capture"
	captureAuthorization = "POST /v2/payments/authorizations/{id}/capture"
	reauthorize          = "POST /v2/payments/authorizations/{id}/reauthorize"
	refundCapture        = "POST /v2/payments/captures/{id}/refund"
	createPayout         = "POST /v1/payments/payouts"
)

// The kinds of PayPal objects, identified by the paths of their collections.
const (
	orders         = "/v2/checkout/orders"
	authorizations = "/v2/payments/authorizations"
	captures       = "/v2/payments/captures"
	refunds        = "/v2/payments/refunds"
	payouts        = "/v1/payments/payouts"
)

// payPalOutcomes maps each status to its meaning, by kind. For payouts it is the status of the
// item.
var payPalOutcomes = map[string]map[string]error{
	authorizations: {
		"CREATED": nil, "CAPTURED": nil, "PARTIALLY_CAPTURED": nil, "PENDING": receipt.ErrPending, "DENIED": receipt.ErrRejected,
		"VOIDED": receipt.ReasonUnclearRefusal, // it may have been valid in between
	},
	captures: {
		"COMPLETED": nil, "PARTIALLY_REFUNDED": nil, "REFUNDED": nil, "PENDING": receipt.ErrPending, "DECLINED": receipt.ErrRejected,
		"FAILED": receipt.ReasonUnclearRefusal, // documented only as "an error while capturing"
	},
	refunds: {
		"COMPLETED": nil, "PENDING": receipt.ErrPending, "FAILED": receipt.ErrRejected, "CANCELLED": receipt.ErrRejected,
	},
	payouts: {
		"SUCCESS": nil, "REFUNDED": nil, "PENDING": receipt.ErrPending, "UNCLAIMED": receipt.ErrPending, "ONHOLD": receipt.ErrPending,
		"FAILED": receipt.ErrRejected, "RETURNED": receipt.ErrRejected,
		"BLOCKED": receipt.ReasonUnclearRefusal, "REVERSED": receipt.ReasonUnclearRefusal, // neither says where the money is
	},
}

// payPalErrors classifies the names of errors and the issues in their details. It omits issues with
// the merchant's own account, such as PAYEE_ACCOUNT_RESTRICTED, which need manual review.
var payPalErrors = errorCodes{
	final: []string{
		// The names of errors whose details only say which field is wrong.
		"INVALID_REQUEST", "MALFORMED_REQUEST", "VALIDATION_ERROR", "RESOURCE_NOT_FOUND",

		// The payment was declined, or needs the payer.
		"INSTRUMENT_DECLINED", "TRANSACTION_REFUSED", "PAYER_CANNOT_PAY", "PAYER_ACTION_REQUIRED", "ORDER_NOT_APPROVED",
		"REDIRECT_PAYER_FOR_ALTERNATE_FUNDING", "PAYER_ACCOUNT_LOCKED_OR_CLOSED", "PAYER_ACCOUNT_RESTRICTED", "CARD_EXPIRED",
		"REFERENCED_CARD_EXPIRED", "CARD_BRAND_NOT_SUPPORTED", "CARD_TYPE_NOT_SUPPORTED", "PAYMENT_SOURCE_CANNOT_BE_USED",
		"PAYMENT_SOURCE_DECLINED_BY_PROCESSOR", "PAYMENT_SOURCE_INFO_CANNOT_BE_VERIFIED", "DECLINED_DUE_TO_RELATED_TXN",
		"MAX_NUMBER_OF_PAYMENT_ATTEMPTS_EXCEEDED", "TRANSACTION_BLOCKED_BY_PAYEE", "TRANSACTION_LIMIT_EXCEEDED", "COMPLIANCE_VIOLATION",
		"AGREEMENT_ALREADY_CANCELLED", "BILLING_AGREEMENT_NOT_FOUND", "TOKEN_ID_NOT_FOUND", "INSUFFICIENT_FUNDS",

		// The request is invalid.
		"INVALID_PARAMETER_VALUE", "INVALID_PARAMETER_SYNTAX", "MISSING_REQUIRED_PARAMETER", "INVALID_RESOURCE_ID",
		"ACTION_DOES_NOT_MATCH_INTENT", "AMOUNT_MISMATCH", "ITEM_TOTAL_MISMATCH", "ITEM_TOTAL_REQUIRED", "TAX_TOTAL_MISMATCH",
		"TAX_TOTAL_REQUIRED", "CANNOT_BE_NEGATIVE", "CANNOT_BE_ZERO_OR_NEGATIVE", "DECIMAL_PRECISION", "DECIMALS_NOT_SUPPORTED",
		"MAX_VALUE_EXCEEDED", "CURRENCY_NOT_SUPPORTED", "INVALID_CURRENCY_CODE", "CURRENCY_MISMATCH", "MULTI_CURRENCY_ORDER",
		"AUTH_CAPTURE_CURRENCY_MISMATCH", "REFUND_CAPTURE_CURRENCY_MISMATCH", "BILLING_ADDRESS_INVALID", "SHIPPING_ADDRESS_INVALID",
		"CITY_REQUIRED", "POSTAL_CODE_REQUIRED", "INVALID_COUNTRY_CODE", "INVALID_EXPIRY_DATE", "INVALID_SECURITY_CODE_LENGTH",
		"DUPLICATE_REFERENCE_ID", "REFERENCE_ID_REQUIRED",

		// The object's state doesn't allow the operation.
		"ORDER_EXPIRED", "AUTHORIZATION_DENIED", "AUTHORIZATION_EXPIRED", "AUTHORIZATION_VOIDED", "CANNOT_BE_VOIDED",
		"PREVIOUSLY_CAPTURED", "REAUTHORIZATION_NOT_SUPPORTED", "MAX_CAPTURE_AMOUNT_EXCEEDED", "MAX_CAPTURE_COUNT_EXCEEDED",
		"MAX_NUMBER_OF_REFUNDS_EXCEEDED", "PARTIAL_REFUND_NOT_ALLOWED", "REFUND_AMOUNT_EXCEEDED", "REFUND_AMOUNT_TOO_LOW",
		"REFUND_NOT_ALLOWED", "REFUND_NOT_PERMITTED_DUE_TO_CHARGEBACK", "REFUND_TIME_LIMIT_EXCEEDED", "TRANSACTION_DISPUTED",
	},
	alreadyDone: []string{
		"ORDER_ALREADY_CAPTURED", "ORDER_ALREADY_AUTHORIZED", "ORDER_COMPLETED_OR_VOIDED", "AUTHORIZATION_ALREADY_CAPTURED",
		"CAPTURE_FULLY_REFUNDED", "PREVIOUSLY_VOIDED", "DUPLICATE_INVOICE_ID", "DUPLICATE_REQUEST_ID",
	},
	throttled: []string{"ORDER_IS_PENDING_APPROVAL"},
}

// payPalKindMadeBy returns the kind of object that a request is judged by, or "" if there is none.
func payPalKindMadeBy(r receipt.Request) string {
	switch {
	case matches(r, createOrder, authorizeOrder, captureOrder):
		return orders
	case matches(r, captureAuthorization):
		return captures
	case matches(r, reauthorize):
		return authorizations
	case matches(r, refundCapture):
		return refunds
	case matches(r, createPayout):
		return payouts
	}
	return ""
}

// payPalLink returns the kind and ID of the object that a link with the given relation points to,
// or empty strings. An object's "self" link is the only thing that shows its kind.
func payPalLink(object []byte, rel string) (kind, id string) {
	for _, link := range decode[struct{ Links []struct{ Rel, Href string } }](object).Links {
		for _, kind := range []string{orders, authorizations, captures, refunds, payouts} {
			if link.Rel == rel && strings.Contains(link.Href, kind+"/") {
				return kind, path.Base(link.Href)
			}
		}
	}
	return "", ""
}

func checkPayPal(r receipt.Request) error {
	if !matches(r, createPayout) {
		return nil
	}

	// PayPal-Request-Id is documented for payouts too, but users have seen it ignored.
	if field(r.Intent.Payload, "sender_batch_header.sender_batch_id") != r.Key {
		return fmt.Errorf("PayPal deduplicates payouts by sender_batch_id; set it to %q, which Contract.Key returns for the action", r.Key)
	}

	items := decode[struct{ Items []json.RawMessage }](r.Intent.Payload).Items
	if len(items) != 1 {
		return fmt.Errorf("the payout has %d items, which can fail separately; use one action per item", len(items))
	}
	return nil
}

// batchLink matches a link to a payout batch. PayPal doesn't document where an error contains it.
var batchLink = regexp.MustCompile(payouts + `/(\w+)`)

func parsePayPalResponse(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	if isSuccess(resp) {
		return nil, nil
	}

	failure := decode[struct {
		Name    string
		Details []struct{ Field, Issue string }
	}](resp.Body)

	var codes []string
	for _, detail := range failure.Details {
		if strings.EqualFold(detail.Field, "sender_batch_id") && strings.Contains(detail.Issue, "already exists") {
			return parseDuplicatePayout(r, resp)
		}
		codes = append(codes, detail.Issue)
	}
	codes = append(codes, failure.Name)

	// An error may list several issues. It is a rejection only if none of them says otherwise.
	var rejection error
	for _, code := range codes {
		if code == "PREVIOUS_REQUEST_IN_PROGRESS" || code == "ORDER_COMPLETION_IN_PROGRESS" {
			return nil, outcomef(receipt.ErrInFlight, "%s", code)
		}

		err := payPalErrors.judge(resp, code)
		if err != nil && !errors.Is(err, receipt.ErrRejected) {
			return nil, err
		}
		rejection = cmp.Or(rejection, err)
	}

	// The message of a 422 is the same for all issues, so name them for the operator.
	if rejection == nil && resp.StatusCode == 422 {
		return nil, unclear("status 422: %s, which provider.PayPal doesn't list as final", strings.Join(codes, ", "))
	}
	return nil, rejection
}

// parseDuplicatePayout judges the error for a sender_batch_id that PayPal has seen before.
func parseDuplicatePayout(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	batch := batchLink.FindSubmatch(resp.Body)
	switch {
	case !r.MayHaveArrived:
		return nil, outcomef(receipt.ErrConflict, "the sender_batch_id was used before the action's first request; "+
			"check whether another log uses the same job IDs")
	case batch == nil:
		return nil, unclear("an earlier request has created the payout, but PayPal's error doesn't link to it")
	}

	// An earlier request of this action has created the batch, and polling will find its result.
	got := found(fmt.Appendf(nil, `{"batch_header":{"payout_batch_id":%q,"batch_status":"PENDING"}}`, batch[1]))
	got.Reference = string(batch[1])
	return got, receipt.ErrPending
}

func parsePayPalObject(r receipt.Request, object []byte) (string, error) {
	want := payPalKindMadeBy(r)
	switch {
	case want == "" && r.Reported:
		return "", errUnjudgedReport
	case want == "":
		return "", nil
	case field(object, "event_type") != "":
		return "", errors.New("the object is a whole event; report its resource instead")
	case want == orders:
		return parseOrder(r, object)
	case want == payouts:
		return parsePayout(r, object)
	}

	// The request acts on an authorization or a capture. A minimal response may have no links, but
	// the resource of an event always does.
	kind, _ := payPalLink(object, "self")
	parentKind, parent := payPalLink(object, "up")
	switch {
	case kind != want && (kind != "" || r.Reported):
		return "", fmt.Errorf("the object has no self link to %s, so it is not what the request creates", want)
	case field(object, "id") == parentID(r):
		return "", errors.New("the object is the original authorization; report the new one instead")
	case r.Reported && parentKind != "" && strings.HasPrefix(pathOf(r), parentKind) && parent != parentID(r):
		return "", fmt.Errorf("the object belongs to another payment, %.80q", parent)
	}
	return receipt.ByField("status", payPalOutcomes[want])(r, object)
}

// isPayPalResponse reports whether an object can stand in for the response. A webhook may report an
// order by its capture or authorization, and a payout by its item, and an SDK would decode either
// of those into a wrong result without an error.
func isPayPalResponse(r receipt.Request, object []byte) bool {
	switch want := payPalKindMadeBy(r); want {
	case "":
		return false
	case payouts:
		return field(object, "batch_header.payout_batch_id") != ""
	default:
		kind, _ := payPalLink(object, "self")
		return kind == want
	}
}

// parseOrder judges an order, or one of its payments. The reference is always the order's ID.
func parseOrder(r receipt.Request, object []byte) (string, error) {
	kind, _ := payPalLink(object, "self")
	id := field(object, "id")
	payments := paymentsOf(r, object)

	isPayment := kind == captures || kind == authorizations
	if isPayment {
		id = field(object, "supplementary_data.related_ids.order_id")
		payments = []json.RawMessage{object}
	}

	switch status := field(object, "status"); {
	case id == "" || kind == refunds || kind == payouts:
		return "", errors.New("the object is neither an order nor a payment for one")
	case !matches(r, createOrder) && id != parentID(r):
		return "", fmt.Errorf("the object belongs to another order, %.80q", id)
	case isPayment && kind != paymentKindOf(r):
		return "", fmt.Errorf("the object is from %s, but the request creates one in %s", kind, paymentKindOf(r))
	case isPayment && hasSeveralPayments(r):
		return "", errors.New("the order has several payments; fetch the order and report that instead")
	case len(payments) > 0:
		err := judgePayments(r, payments)
		if err == nil && isPartlyPaid(r, object) {
			err = unclear("only some of the order's purchase units have a payment")
		}
		return id, err
	case status == "COMPLETED":
		// A minimal response omits the payments. The lookup fetches them.
		return id, receipt.ErrPending
	case matches(r, createOrder) && status != "" && r.Pending == nil:
		// If the action were pending, this would be an old state from before the payment.
		return id, nil
	default:
		return "", fmt.Errorf("the order has the status %.80q and no payment", status)
	}
}

// paymentKindOf returns the kind of payment that a request about an order creates.
func paymentKindOf(r receipt.Request) string {
	if matches(r, authorizeOrder) || (matches(r, createOrder) && field(r.Intent.Payload, "intent") == "AUTHORIZE") {
		return authorizations
	}
	return captures
}

// paymentsOf returns the payments in an order that the request may have created.
func paymentsOf(r receipt.Request, order []byte) []json.RawMessage {
	return slices.Concat(paymentsByUnit(r, order)...)
}

// paymentsByUnit is like paymentsOf, but returns a list for each purchase unit.
func paymentsByUnit(r receipt.Request, order []byte) (payments [][]json.RawMessage) {
	units := decode[struct {
		Units []struct {
			Payments struct{ Authorizations, Captures []json.RawMessage }
		} `json:"purchase_units"`
	}](order).Units

	for _, unit := range units {
		if paymentKindOf(r) == captures {
			payments = append(payments, unit.Payments.Captures)
		} else {
			payments = append(payments, unit.Payments.Authorizations)
		}
	}
	return payments
}

// hasSeveralPayments reports whether the request or its pending object shows that one payment isn't
// all of the order.
func hasSeveralPayments(r receipt.Request) bool {
	pending := pendingObject(r)
	return max(len(paymentsOf(r, pending)), len(paymentsByUnit(r, pending)), len(paymentsByUnit(r, r.Intent.Payload))) > 1
}

// isPartlyPaid reports whether an order that has a payment lacks another.
func isPartlyPaid(r receipt.Request, order []byte) bool {
	isUnpaid := func(payments []json.RawMessage) bool { return len(payments) == 0 }
	return field(order, "status") == "PARTIALLY_COMPLETED" || slices.ContainsFunc(paymentsByUnit(r, order), isUnpaid)
}

// judgePayments returns the outcome that all payments of an order share.
func judgePayments(r receipt.Request, payments []json.RawMessage) error {
	var firstFailure, pending error
	declined := 0
	for _, payment := range payments {
		_, err := receipt.ByField("status", payPalOutcomes[paymentKindOf(r)])(r, payment)
		isDeclined := errors.Is(err, receipt.ErrRejected)

		if r.Reported {
			if err := checkReportedPayment(r, payment, isDeclined); err != nil {
				return err
			}
		}

		switch {
		case errors.Is(err, receipt.ErrPending):
			pending = err
		case isDeclined:
			declined++
		}
		firstFailure = cmp.Or(firstFailure, err)
	}

	switch {
	case pending != nil:
		return pending
	case declined > 0 && declined < len(payments):
		return unclear("%d of the order's %d payments were declined", declined, len(payments))
	}
	return firstFailure
}

// checkReportedPayment returns an error if a reported payment may belong to another attempt to pay
// the same order. An order can be declined many times but paid only once, so a decline counts only
// if PayPal has already named the payment as this request's.
func checkReportedPayment(r receipt.Request, payment []byte, isDeclined bool) error {
	id := field(payment, "id")
	own := paymentsOf(r, pendingObject(r))
	isOwn := slices.ContainsFunc(own, func(p json.RawMessage) bool { return field(p, "id") == id })

	switch {
	case isOwn:
		return nil
	case len(own) > 0:
		return fmt.Errorf("the payment %.80q belongs to another attempt to pay the order", id)
	case isDeclined && !matches(r, createOrder):
		return fmt.Errorf("the declined payment %.80q may belong to another attempt to pay the order; recovery determines the result", id)
	}
	return nil
}

// parsePayout judges a batch with one item, or that item. The reference is always the batch's ID.
func parsePayout(r receipt.Request, object []byte) (string, error) {
	id := cmp.Or(field(object, "batch_header.payout_batch_id"), field(object, "payout_batch_id"))
	senderID := cmp.Or(field(object, "batch_header.sender_batch_header.sender_batch_id"), field(object, "sender_batch_id"))
	items := decode[struct{ Items []json.RawMessage }](object).Items

	item := object
	switch status := field(object, "batch_header.batch_status"); {
	case id == "":
		return "", errors.New("the object is neither a payout batch nor a payout item")
	case senderID != "" && senderID != r.Key:
		return "", fmt.Errorf("the object is another payout, with sender_batch_id %.80q", senderID)
	case status == "DENIED" || status == "CANCELED":
		return id, outcomef(receipt.ErrRejected, "batch_status is %s", status)
	case len(items) > 0:
		item = items[0]
	case status != "":
		// Only the lookup returns a batch together with its item.
		return id, receipt.ErrPending
	}

	_, err := receipt.ByField("transaction_status", payPalOutcomes[payouts])(r, item)
	return id, err
}

// pollPayPal fetches a pending object. It can't help after a lost response: PayPal has no search by
// key, and the state of an order doesn't show which request has captured it.
func pollPayPal(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	kind := payPalKindMadeBy(r)
	if r.Pending == nil || kind == "" {
		return nil, receipt.ReasonNoLookup
	}

	var object json.RawMessage
	if err := getJSON(ctx, r, kind+"/"+url.PathEscape(r.Pending.Reference), &object); err != nil {
		return nil, err
	}
	return found(object), nil
}
