package provider

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// Adyen returns the contract for Adyen's Checkout API. Set Target.Base to your endpoint including
// its version, such as https://checkout-test.adyen.com/v71, so that paths look like /payments. Send
// your API key in the X-API-Key header.
//
// Adyen keeps the idempotency key of a POST for at least 7 days, per company account and region,
// and replays its response. The keys come from [receipt.UUIDKey], so job IDs must be unique not
// only in your log, but across all programs that use the account. A response with another reference
// than the request's is held as a conflict.
//
// A payment that is Refused or Cancelled is rejected, even though its status is 200, and so is a
// request that fails with the errorType "validation". An Authorised or PartiallyAuthorised payment
// has taken effect, so check the amount if you allow partial authorizations.
//
// A payment is pending while it waits for the shopper or the bank. Send /payments/details in a
// separate job, because the pending payment blocks its own. Captures, refunds, reversals, amount
// updates and cancellations of payments or orders are pending at first, except an amount update that
// Adyen answers at once. A capture or refund that fails for a technical reason stays pending,
// because Adyen repeats it. A request to /forward is held unless the third party answers with a 2xx.
//
// A refused payment for which Auto Rescue has scheduled a retry is pending too, without a
// Reference, because each retry gets a new one. Report its AUTHORISATION and AUTORESCUE events. A
// rescue can take 48 days, so raise the contract's PendingLimit above your rescue window.
//
// Adyen has no lookup, so a pending action is completed only by recovery.Report or Worker.Report,
// and is held after 14 days otherwise. Report one element of a webhook's notificationItems, or the
// NotificationRequestItem inside it. For /orders/cancel, report ORDER_CLOSED. Give every payment
// and every modification a unique reference: until Adyen has returned a pspReference, nothing else
// identifies its events.
//
// Sources: https://docs.adyen.com/development-resources/api-idempotency/,
// https://docs.adyen.com/online-payments/payment-result-codes,
// https://docs.adyen.com/online-payments/auto-rescue/cards,
// https://docs.adyen.com/online-payments/capture/failure-reasons and
// https://github.com/Adyen/adyen-openapi.
func Adyen() receipt.Contract {
	return receipt.Contract{
		Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /{path...}"}, KeyTTL: 7 * day, Replays: true}},
		// Reference is unset, because the pspReference in some responses is not the payment's.
		ParseObject:  parseAdyenObject,
		PendingLimit: 14 * day,
		Where:        whereInAdyen,
		HTTP: receipt.HTTP{
			KeyHeader:       "Idempotency-Key",
			Key:             receipt.UUIDKey(nil),
			FromService:     isFromAdyen,
			FromServiceHint: "a pspReference header, or JSON with pspReference, resultCode or id (in an error, errorCode and errorType)",
			ParseResponse:   parseAdyenResponse,
			Stored:          isSuccess, // this includes refused payments; Adyen doesn't document storing errors
			NoEffect: []string{
				"POST /paymentMethods", "POST /paymentMethods/balance", "POST /cardDetails", "POST /donationCampaigns",
				"POST /originKeys", "POST /validateShopperId",
			},
			KeepHeaders: []string{"Pspreference"},
		},
	}
}

// isFromAdyen also checks the body, because Adyen documents no header that all responses have.
func isFromAdyen(resp receipt.Response) bool {
	has := func(name string) bool { return field(resp.Body, name) != "" }
	if !isSuccess(resp) {
		return has("errorCode") && has("errorType")
	}
	return hasHeader("Pspreference", "")(resp) || has("pspReference") || has("resultCode") || has("id")
}

func parseAdyenResponse(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	// Adyen doesn't mark a replay, so only the reference can show that the response is another
	// request's.
	sent := field(r.Intent.Payload, "reference")
	echoed := cmp.Or(field(resp.Body, "merchantReference"), field(resp.Body, "reference"))
	if knownToDiffer(sent, echoed) {
		return nil, outcomef(receipt.ErrConflict, "Adyen's response is for the reference %.80q, "+
			"so the key was used before; check whether another log uses the same job IDs", echoed)
	}
	if isSuccess(resp) {
		return nil, nil
	}

	code := field(resp.Body, "errorCode")
	text := "error " + code + ": " + field(resp.Body, "message")
	isInvalid := resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusUnprocessableEntity
	isUnknownError := strings.Trim(code, "0") == ""

	switch {
	case code == "704":
		return nil, outcomef(receipt.ErrInFlight, "%s", text)
	case strings.EqualFold(resp.Header.Get("Transient-Error"), "true"):
		// Another request with the same key may still be in progress.
		return nil, outcomef(receipt.ReasonTransport, "%s", text)
	case isInvalid && field(resp.Body, "errorType") == "validation" && !isUnknownError:
		// Problems with the account have other types, such as "security" and "configuration".
		return nil, outcomef(receipt.ErrRejected, "%s", text)
	}
	return nil, nil
}

// adyenEvents names the webhook events that report the result of an operation.
type adyenEvents struct {
	result  []string // their "success" field is the result
	failure string   // this one reports a failure, with "success" set to true
}

// adyenOperations is indexed by the last segment of a request's path.
var adyenOperations = map[string]adyenEvents{
	"payments":      {result: []string{"AUTHORISATION", "AUTORESCUE"}, failure: "OFFER_CLOSED"},
	"details":       {result: []string{"AUTHORISATION"}, failure: "OFFER_CLOSED"},
	"captures":      {result: []string{"CAPTURE"}, failure: "CAPTURE_FAILED"},
	"refunds":       {result: []string{"REFUND"}, failure: "REFUND_FAILED"},
	"cancels":       {result: []string{"CANCELLATION", "TECHNICAL_CANCEL"}},
	"reversals":     {result: []string{"CANCEL_OR_REFUND"}},
	"amountUpdates": {result: []string{"AUTHORISATION_ADJUSTMENT"}},
}

func isAdyenPayment(r receipt.Request) bool {
	operation := path.Base(pathOf(r))
	return operation == "payments" || operation == "details"
}

func cancelsAdyenOrder(r receipt.Request) bool { return strings.HasSuffix(pathOf(r), "/orders/cancel") }

func parseAdyenObject(r receipt.Request, object []byte) (string, error) {
	outer := decode[struct{ NotificationItems, NotificationRequestItem, Payment json.RawMessage }](object)
	operation := path.Base(pathOf(r))
	_, hasEvents := adyenOperations[operation]

	switch {
	case outer.NotificationItems != nil:
		return "", errors.New("the object is a whole webhook; report one of its notificationItems instead")
	case outer.NotificationRequestItem != nil:
		return parseAdyenEvent(r, outer.NotificationRequestItem)
	case field(object, "eventCode") != "":
		return parseAdyenEvent(r, object)
	case isAdyenPayment(r):
		// A program may also report the response to /payments/details for the pending payment.
		return parseAdyenPayment(object)
	case r.Reported:
		return "", errors.New("the object is not a webhook event; report a NotificationRequestItem")
	case operation == "donations":
		return parseAdyenPayment(outer.Payment)
	case cancelsAdyenOrder(r):
		// The response has the pspReference of the cancellation, but the webhook has that of the
		// order.
		_, err := receipt.ByField("resultCode", map[string]error{"Received": receipt.ErrPending})(r, object)
		return field(r.Intent.Payload, "order.pspReference"), err
	case operation == "amountUpdates": // Since v72, it can be synchronous.
		outcomes := map[string]error{"received": receipt.ErrPending, "authorised": nil, "refused": receipt.ErrRejected}
		_, err := receipt.ByField("status", outcomes)(r, object)
		return field(object, "pspReference"), err
	case operation == "forward":
		// Only the third party knows whether its error had an effect.
		if status := field(object, "response.status"); !strings.HasPrefix(status, "2") {
			return "", unclear("the third party answered with status %.20q", status)
		}
		return field(object, "pspReference"), nil
	case hasEvents:
		_, err := receipt.ByField("status", map[string]error{"received": receipt.ErrPending})(r, object)
		return field(object, "pspReference"), err
	case field(object, "resultCode") != "":
		return parseAdyenPayment(object)
	case field(object, "status") == "error": // as from /paypal/updateOrder
		return "", unclear("status is error")
	}
	return cmp.Or(field(object, "pspReference"), field(object, "id")), nil
}

// parseAdyenPayment judges an object by its resultCode.
func parseAdyenPayment(object []byte) (string, error) {
	reference := field(object, "pspReference")
	result := field(object, "resultCode")
	if (result == "Refused" || result == "Error") && rescueScheduled(object) == "true" {
		return "", errRescuing
	}

	switch result {
	case "Authorised", "PartiallyAuthorised", "Success", "AuthenticationFinished", "AuthenticationNotRequired":
		return reference, nil
	case "Received", "Pending", "PresentToShopper":
		return reference, receipt.ErrPending
	case "RedirectShopper", "IdentifyShopper", "ChallengeShopper":
		// The payment gets its pspReference only when the shopper returns.
		return "", receipt.ErrPending
	case "Refused", "Cancelled":
		return reference, outcomef(receipt.ErrRejected, "%s", cmp.Or(field(object, "refusalReason"), result))
	case "Error":
		// Adyen documents this result as final, but not as having no effect. The webhook decides.
		return "", unclear("resultCode is Error: %s", field(object, "refusalReason"))
	default:
		return "", fmt.Errorf("unknown resultCode %.80q", result)
	}
}

// parseAdyenEvent judges a NotificationRequestItem.
func parseAdyenEvent(r receipt.Request, item []byte) (string, error) {
	if cancelsAdyenOrder(r) {
		return parseAdyenOrderClosed(r, item)
	}

	events, hasEvents := adyenOperations[path.Base(pathOf(r))]
	if !hasEvents {
		return "", errUnjudgedReport
	}

	event := field(item, "eventCode")
	isResult := slices.Contains(events.result, event)
	if !isResult && (event == "" || event != events.failure) {
		return "", fmt.Errorf("the event %.80q is not the result of this request; report %s", event, events.result[0])
	}
	if err := checkAdyenReferences(r, item); err != nil {
		return "", err
	}

	reference := field(item, "pspReference")
	if event == "AUTORESCUE" {
		reference = "" // It identifies the event, and not the payment that succeeded.
	}

	switch success := field(item, "success"); {
	case isResult && success == "true":
		return reference, nil
	case event == "AUTHORISATION" && success == "false" && isBeingRescued(r, item):
		return "", errRescuing
	case !isResult && success == "true" && strings.Contains(strings.ToLower(field(item, "reason")), "technical"):
		return reference, outcomef(receipt.ErrPending, "Adyen repeats it after a technical failure")
	case isResult && success == "false", !isResult && success == "true":
		return reference, outcomef(receipt.ErrRejected, "%s", cmp.Or(field(item, "reason"), event))
	default:
		return "", fmt.Errorf("the event %s has an unexpected success field, %.80q", event, success)
	}
}

var errRescuing = outcomef(receipt.ErrPending, "the payment was refused, but Auto Rescue will try it again")

// rescueScheduled returns "true" or "false" if a response or an event says whether Auto Rescue will
// retry the payment, and otherwise "".
func rescueScheduled(object []byte) string {
	if item := httpbody.Value(object, "NotificationRequestItem"); item != nil {
		object = item
	}
	data := decode[struct{ AdditionalData map[string]json.RawMessage }](object).AdditionalData
	return strings.ToLower(strings.Trim(string(data["retry.rescueScheduled"]), `"`))
}

// isBeingRescued reports whether a failed payment may be tried again. Once a rescue has begun, an
// event that doesn't mention it doesn't end it, because a webhook's additional data is optional.
func isBeingRescued(r receipt.Request, item []byte) bool {
	return cmp.Or(rescueScheduled(item), rescueScheduled(pendingObject(r))) == "true"
}

// checkAdyenReferences returns an error unless an event belongs to the request.
func checkAdyenReferences(r receipt.Request, item []byte) error {
	merchantReference := field(item, "merchantReference")
	ownReference := field(r.Intent.Payload, "reference")

	if isAdyenPayment(r) {
		// A request for /payments/details has no reference to compare.
		if path.Base(pathOf(r)) == "payments" && merchantReference != ownReference {
			return fmt.Errorf("the event is about another payment, with merchantReference %.80q", merchantReference)
		}
		return nil
	}

	namesPayment := path.Base(path.Dir(path.Dir(pathOf(r)))) == "payments" // as in /payments/{id}/captures
	if original := field(item, "originalReference"); namesPayment && original != parentID(r) {
		return fmt.Errorf("the event is about another payment, %.80q", original)
	}

	// A payment can be captured or refunded in several parts, so it isn't enough that it matches.
	if r.Pending != nil {
		if reference := field(item, "pspReference"); reference != r.Pending.Reference {
			return fmt.Errorf("the event is about another modification of the payment, %.80q", reference)
		}
		return nil
	}
	isOwn := merchantReference == ownReference || merchantReference == field(r.Intent.Payload, "paymentReference")
	if merchantReference == "" || !isOwn {
		return errors.New("the event may be about another modification of the payment, because it lacks the request's reference; " +
			"report it again once the action is pending")
	}
	return nil
}

// parseAdyenOrderClosed judges an event for a request to cancel an order. The event's "success"
// field says whether the order was paid, so the cancellation has succeeded if it is false.
func parseAdyenOrderClosed(r receipt.Request, item []byte) (string, error) {
	order := field(item, "pspReference")

	switch event, success := field(item, "eventCode"), field(item, "success"); {
	case event != "ORDER_CLOSED":
		return "", fmt.Errorf("the event %.80q is not the result of this request; report ORDER_CLOSED", event)
	case order != field(r.Intent.Payload, "order.pspReference"):
		return "", fmt.Errorf("the event is about another order, %.80q", order)
	case success == "false":
		return order, nil
	case success == "true":
		return order, outcomef(receipt.ErrRejected, "the order was paid in full before it could be canceled")
	default:
		return "", fmt.Errorf("the event ORDER_CLOSED has an unexpected success field, %.80q", success)
	}
}

// whereInAdyen points to the list of payments, which can be searched by reference.
func whereInAdyen(r receipt.Request) string {
	reference := field(r.Intent.Payload, "reference")
	if reference == "" {
		return ""
	}
	return "Search for the merchant reference " + reference + " in the Customer Area, under Transactions > Payments."
}
