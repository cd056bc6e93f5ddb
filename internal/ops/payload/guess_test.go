package payload

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/intentlog/intentlog/intent"
)

func fieldsOf(body string) []Field {
	if form, err := url.ParseQuery(body); err == nil && !strings.HasPrefix(body, "{") {
		return RawFields(intent.POST("bank", "/", form))
	}
	return RawFields(intent.Intent{Payload: []byte(body)})
}

func TestAmount(t *testing.T) {
	manyLines := `{"lines":[` + strings.Repeat(`{"price":1},`, 50) + `{}],"total":50}`
	for body, want := range map[string]string{
		`{"items":[{"amount":1}],"total":90}`:                "90",
		`{"application_fee_amount":1,"amount":90}`:           "90",
		`{"total":100,"Amount":90}`:                          "90",
		`{"transfer":{"amount":90,"amount_refunded":0}}`:     "90",
		`{"total_count":3,"payment":{"amount":90}}`:          "90",
		`{"amount":90,"concurrency":"high"}`:                 "90",
		`{"amount_fee":15,"amount_net":9000}`:                "9000",
		`{"totalTaxes":15,"unitPrice":3,"price_id":7}`:       "",
		`{"price":1,"total_cents":90}`:                       "",
		`{"price":90,"total":90.0}`:                          "90",
		`{"total":90,"total_cents":90}`:                      "",
		`{"items":[{"amount":1},{"amount":2}]}`:              "",
		`{"amount":{"currency":"EUR","value":"90.00"}}`:      "90.00 EUR",
		`{"amount":{"value":"90","precision":2},"total":3}`:  "90",
		`{"cents":1799,"currency":"EUR"}`:                    "1799 EUR cents",
		`{"feeCents":1,"amountMinor":1799,"currency":"JPY"}`: "1799 JPY minor units",
		`{"count":1,"currency":"EUR"}`:                       "",
		`{"percents":1,"version":{"minor":2}}`:               "",
		manyLines:                                            "50",

		`{"amount":9,"source_currency":"EUR","target_currency":"USD"}`:        "9",
		`{"amount":9,"fee":{"currency":"USD"},"a":{"currency":"EUR"}}`:        "9 EUR",
		`{"amount":9,"source_currency":"USD","currency":"EUR"}`:               "9 EUR",
		`{"payout":{"amount":9,"currency":"EUR"},"account_currency":"USD"}`:   "9 EUR",
		`{"amount":{"value":9,"currency":"EUR"},"settlement_currency":"USD"}`: "9 EUR",
		`{"purchase_units":[{"amount":{"currency_code":"USD","value":"9"}}]}`: "9 USD",
		`{"amount_minor_units":900,"taxamount":1,"UNITPRICE":3}`:              "900 minor units",
		`{"amount":"1.234,56","exchange":{"price":1.08}}`:                     "",
		`{"amount":"$1,234.56","total_items":3}`:                              "",
		`{"price":"price_1ABC","total":9}`:                                    "9",
		`lines[0][amount]=1&transfer[amount]=7&currency=eur`:                  "7 eur",
	} {
		assert.Equal(t, want, AmountOf(fieldsOf(body)).String(), body)
	}
	assert.InDelta(t, 200, LargestAmount(fieldsOf(`{"items":[{"amount":1},{"amount":-200},{"amount":"1,5"}],"fee_amount":900}`)), 0)
}

func TestParty(t *testing.T) {
	for body, want := range map[string]string{
		`{"debtor":{"name":"Us"},"creditor":{"name":"Nordwind"}}`: "Nordwind",
		`{"bank_name":"DKB","name":"Nordwind"}`:                   "Nordwind",
		`{"payer":{"name":"Us"},"payee":{"name":"Nordwind"}}`:     "",
		`{"customer_id":"c1","email":"ann@example.com"}`:          "ann@example.com",
		`{"from_name":"Us","reply_to":"us@a.b","to":"ann@a.b"}`:   "ann@a.b",
		`{"items":[{"name":"Tea"}],"send_email":true}`:            "",
		`{"attachments":[{"filename":"a.pdf"}],"to":"ann@a.b"}`:   "ann@a.b",
		`{"billing":{"name":"Ann"},"shipping":{"name":"Ann"}}`:    "Ann",
		`fromname=Us&replyto=us@a.b&to=ann`:                       "ann",
		`{"customerIDs":"c1","email":"ann@a.b"}`:                  "ann@a.b",
		`product_data[name]=Tea&mail[to]=ann`:                     "ann",
	} {
		assert.Equal(t, want, PartyOf(fieldsOf(body), nil).Value, body)
	}

	header := http.Header{"Reply-To": {"us"}, "X-App-Name": {"shop"}, "To": {"ann"}}
	assert.Equal(t, Field{"To", "ann"}, PartyOf(nil, header))
	assert.Zero(t, PartyOf(fieldsOf(`{"first_name":"Ann","last_name":"Okafor"}`), header))
}
