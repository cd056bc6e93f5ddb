package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// This file judges PaymentIntents and SetupIntents. Unlike Stripe's other objects, one intent
// serves several requests in turn: it is created, confirmed with one card, confirmed again with
// another, and captured. The same status means something different for each of those requests, and
// a late webhook may show the state that an earlier one left behind.

const (
	confirmIntent = "POST /v1/{kind}_intents/{id}/confirm"
	captureIntent = "POST /v1/payment_intents/{id}/capture"
)

// judgeStripeIntent returns what the state of an intent means for the request.
func judgeStripeIntent(r receipt.Request, intent []byte) error {
	params := stripeParams(r)
	status := field(intent, "status")

	isConfirm := matches(r, confirmIntent)
	isCapture := matches(r, captureIntent)
	isCreate := !isConfirm && !isCapture
	isPartialCapture := isCapture && strings.EqualFold(params.Get("final_capture"), "false")

	if isCreate && (!params.Has("confirm") || strings.EqualFold(params.Get("confirm"), "false")) {
		return nil // the effect is that the intent exists
	}

	if r.Reported {
		var err error
		switch {
		case isPartialCapture:
			err = errors.New("a PaymentIntent doesn't show which of several partial captures an event is about")
		case status == "canceled":
			// A canceled intent is the end of every attempt.
		case isCapture && status != "succeeded":
			err = errors.New("the object may show the PaymentIntent before its capture")
		case status == "requires_payment_method" && failureOf(intent) == "", status == "requires_confirmation":
			// Every intent begins in one of these states, even with confirm=true.
			err = errors.New("the object may show the intent before any attempt, as in payment_intent.created")
		case status == "requires_payment_method" && isCreate && r.Pending == nil:
			// Making the action pending would stop the retry, whose response may be a final 402.
			err = errors.New("the failure doesn't show whether the customer can try again; the response to the request determines the result")
		case isConfirm:
			err = checkReportedAttempt(ownAttempt(r), intent)
		}
		if err != nil {
			return err
		}
	}

	switch {
	case status == "requires_capture" && isCapture && !isPartialCapture:
		return errors.New("the PaymentIntent is not captured")
	case status == "requires_confirmation" && field(intent, "confirmation_method") == "manual":
		return nil // the customer has authenticated, and the intent is waiting for our next request
	case status == "requires_confirmation" && isCreate && r.Pending != nil:
		return outcomef(receipt.ErrPending, "the intent has a new payment method, and can be confirmed again")
	case status != "requires_payment_method":
		_, err := receipt.ByField("status", stripeIntentOutcomes)(r, intent)
		return err
	}

	// An attempt has failed. If the request created the intent, then sending it again would create
	// a second one, so the failure is final only if the customer can't pay the first.
	if isCreate && customerCanRetry(r, intent) {
		return outcomef(receipt.ErrPending, "an attempt has failed, but the customer can try again until the intent is canceled")
	}
	return outcomef(receipt.ErrRejected, "%s", cmp.Or(failureOf(intent), "status is "+status))
}

// customerCanRetry reports whether the customer may still pay an intent that the request has
// created, and whose attempt has failed.
//
// They need its client secret for that, which the program gives them when they have to
// authenticate. If the action was never pending, the program got no such response or report, so a
// decline is as final as a 402. So is the failure of a payment that went straight to processing, as
// a bank debit does.
func customerCanRetry(r receipt.Request, intent []byte) bool {
	if r.Pending != nil {
		return field(r.Pending.Body, "status") != "processing"
	}

	for _, name := range []string{"last_payment_error", "last_setup_error"} {
		// The codes that end in attempt_failed are for payment methods that redirect the customer.
		codes := field(intent, name+".code") + " " + field(intent, name+".decline_code")
		if containsAny(codes, []string{"authentication", "attempt_failed"}) {
			return true
		}
	}
	return failureOf(intent) == ""
}

// failureOf describes the intent's last failure, or returns "" if it shows none. Stripe clears the
// failure whenever the intent is updated.
func failureOf(intent []byte) string {
	for _, name := range []string{"last_payment_error", "last_setup_error"} {
		text := cmp.Or(field(intent, name+".message"), field(intent, name+".code"), field(intent, name+".type"))
		if text != "" {
			return text
		}
	}
	return ""
}

// stripeAttempt identifies one attempt to pay an intent. Either field is empty if it is unknown.
type stripeAttempt struct {
	method string // the ID of the payment method
	charge string // the ID of the charge or SetupAttempt
}

// attemptOf returns the attempt that a state of an intent shows.
func attemptOf(intent []byte) stripeAttempt {
	status := field(intent, "status")
	if status == "requires_payment_method" {
		return stripeAttempt{
			method: stripeID(intent, "last_payment_error.payment_method", "last_setup_error.payment_method", "last_payment_error.source"),
			charge: stripeID(intent, "last_payment_error.charge", "latest_attempt"),
		}
	}

	attempt := stripeAttempt{method: stripeID(intent, "payment_method", "source"), charge: stripeID(intent, "latest_attempt")}

	// Until the customer has authenticated, latest_charge may still belong to an earlier attempt.
	if status != "requires_action" && status != "requires_confirmation" {
		attempt.charge = stripeID(intent, "latest_charge", "latest_attempt")
	}
	return attempt
}

// ownAttempt returns the attempt that a request to confirm an intent has started. Stripe's answer
// takes precedence over the request, which may contain a token in place of the payment method's ID.
func ownAttempt(r receipt.Request) stripeAttempt {
	attempt := attemptOf(pendingObject(r))
	attempt.method = cmp.Or(attempt.method, requestedMethod(r))
	return attempt
}

func requestedMethod(r receipt.Request) string {
	params := stripeParams(r)
	return cmp.Or(params.Get("payment_method"), params.Get("source"))
}

// differsFrom reports whether two attempts are known to be different.
func (a stripeAttempt) differsFrom(b stripeAttempt) bool {
	return knownToDiffer(a.method, b.method) || knownToDiffer(a.charge, b.charge)
}

func knownToDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// stripeID returns the ID in the first of the fields that has one, whether or not it is expanded.
func stripeID(object []byte, paths ...string) string {
	for _, path := range paths {
		if id := cmp.Or(field(object, path), field(object, path+".id")); id != "" {
			return id
		}
	}
	return ""
}

// checkReportedAttempt returns an error unless a reported intent shows the action's own attempt.
// For example, the webhook for card 1's decline may arrive while card 2 is processing.
func checkReportedAttempt(own stripeAttempt, intent []byte) error {
	reported := attemptOf(intent)
	sameCharge := own.charge != "" && own.charge == reported.charge
	sameMethod := own.method != "" && own.method == reported.method

	// A customer's saved card can be tried twice, so its failure may be that of the earlier try.
	mayBeEarlierTry := field(intent, "status") == "requires_payment_method" && stripeID(intent, "customer") != ""

	switch {
	case own.differsFrom(reported):
		return fmt.Errorf("the object shows another attempt, with payment method %.80q; report it for that attempt's action", reported.method)
	case sameCharge, sameMethod && !mayBeEarlierTry:
		return nil
	}
	return errors.New("the object may show another attempt on the same intent; recovery determines the result")
}

// judgeCurrentAttempt judges the current state of an intent for a pending attempt. It returns nil
// if the state is that attempt's own, which leaves the outcome to the status.
//
// Unlike a webhook, a poll can't be out of date, and an intent runs one attempt at a time. If it
// shows a different attempt, or none, then ours has ended without paying.
func judgeCurrentAttempt(own stripeAttempt, intent []byte) error {
	status := field(intent, "status")
	isPaid := status == "succeeded" || status == "requires_capture"
	current := attemptOf(intent)

	switch {
	case status == "requires_payment_method" || status == "canceled":
		return outcomef(receipt.ErrRejected, "%s", cmp.Or(failureOf(intent), "the intent's status is "+status))
	case isPaid && own.differsFrom(current):
		return outcomef(receipt.ErrConflict, "another attempt has paid %s, with payment method %s", field(intent, "id"), current.method)
	case knownToDiffer(own.method, current.method):
		return outcomef(receipt.ErrRejected, "another attempt has replaced this one")
	}
	return nil
}

// pollInvoiceAttempt is like judgeCurrentAttempt for an attempt to pay an invoice. An invoice stays
// open when a debit bounces, so only its PaymentIntent shows the failure.
func pollInvoiceAttempt(ctx context.Context, r receipt.Request, invoice []byte) error {
	if field(invoice, "status") == "void" {
		return nil
	}

	intent, err := intentOfInvoice(ctx, r, invoice)
	if err != nil {
		return err
	}
	if field(invoice, "status") == "paid" && field(intent, "status") != "succeeded" {
		return outcomef(receipt.ErrConflict, "the invoice was paid by other means, and its PaymentIntent is %.80q", field(intent, "status"))
	}
	return judgeCurrentAttempt(stripeAttempt{method: requestedMethod(r)}, intent)
}

// intentOfInvoice fetches the PaymentIntent with which Stripe collects an invoice.
func intentOfInvoice(ctx context.Context, r receipt.Request, invoice []byte) (json.RawMessage, error) {
	// Since API version 2025-03-31, the PaymentIntent is no longer a field of the invoice.
	id := stripeID(invoice, "payment_intent")
	if id == "" {
		var payments struct{ Data []json.RawMessage }
		query := url.Values{"invoice": {parentID(r)}, "limit": {"100"}}
		if err := getJSON(ctx, r, "/v1/invoice_payments?"+query.Encode(), &payments); err != nil {
			return nil, err
		}

		for _, payment := range payments.Data {
			flags := decode[struct {
				IsDefault bool `json:"is_default"`
			}](payment)
			if flags.IsDefault {
				id = stripeID(payment, "payment.payment_intent")
				break
			}
		}
	}
	if id == "" {
		return nil, outcomef(receipt.ReasonUnexpectedResponse, "the invoice has no default PaymentIntent")
	}

	var intent json.RawMessage
	err := getJSON(ctx, r, "/v1/payment_intents/"+url.PathEscape(id), &intent)
	return intent, err
}
