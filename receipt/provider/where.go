package provider

import (
	"net/url"

	"github.com/intentlog/intentlog/receipt"
)

// whereStripe points to the dashboard's search, which finds metadata but not
// idempotency keys.
//
// https://docs.stripe.com/dashboard/search
func whereStripe(r receipt.Request) string {
	form, _ := url.ParseQuery(string(r.Intent.Payload))
	for name := range form {
		if form.Get(name) == r.Key {
			return "Search https://dashboard.stripe.com for " + r.Key + ": the request has it in " + name + "."
		}
	}
	return ""
}

// whereAdyen points to the list of payments, which can be searched by reference.
//
// https://docs.adyen.com/account/manage-payments
func whereAdyen(r receipt.Request) string {
	reference := text(r.Intent.Payload, "reference")
	if reference == "" {
		return ""
	}
	return "Search for the merchant reference " + reference + " in the Customer Area, under Transactions > Payments."
}
