package match

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/intentlog/intentlog/internal/ops/payload"
)

// expectGrade checks how each text matches a request with any one of the fields, and Okafor's name.
func expectGrade(t *testing.T, isFound bool, texts []string, fields ...[2]string) {
	t.Helper()
	for _, text := range texts {
		for _, f := range fields {
			m := New(text, "")
			m.Reach = TooFar
			got := m.Find(nil, slices.Values([]payload.Field{{Name: "to", Value: "Okafor EUR"}, {Name: f[0], Value: f[1]}}))
			assert.Equal(t, isFound, got.IsFound(), "%q in %q", text, f)
			assert.NotEqual(t, None, got.Grade, "%q in %q", text, f)

			m.forget()
			assert.True(t, !got.IsFound() || m.isInRaw("Okafor EUR "+f[1]), "%q in the raw %q", text, f)
		}
	}
}

func TestAmountIsNotItsDigits(t *testing.T) {
	typed := []string{"€215.00", "215.00", "215,00 €", "215,00\u00a0€", "$215.00", "EUR 215.00", "-215.00", "Okafor 215.00", "２１５．００"}
	expectGrade(t, false, typed, [][2]string{
		{"invoice", "21500"},
		{"job", "invoice-21500"},
		{"path", "/invoices/21500/pay"},
		{"note", "Okafor 21500"},
		{"iban", "DE89370400440532021500"},
		{"ref", "215-00"},
		{"note", "Paid 1,215.00"},
		{"price_id", "price_21500"},
	}...)
	expectGrade(t, true, typed, [][2]string{
		{"amount", "21500"},
		{"amount_cents", "21500"},
		{"grand_total", "21500"},
		{"lines.0.unitPrice", "21500"},
		{"subtotal", "21500"},
		{"amount.value", "21500"},
		{"cents", "21500"},
		{"fee", "215"},
		{"fee", "215.0"},
		{"note", "Paid EUR 215,00 to Ann"},
		{"body", "7;215,00;3"},
		{"body", "7,215.00,3"},
		{"path", "/v1/pay/215.00"},
	}...)

	typed = []string{"1.215,00", "1,215.00", "1 215,00 €", "1\u202f215,00\u00a0€", "EUR 1'215.00"}
	expectGrade(t, false, typed, [][2]string{{"invoice", "121500"}, {"job", "invoice-121500"}}...)
	expectGrade(t, true, typed, [][2]string{{"total", "121500"}, {"fee", "1215"}, {"note", "Paid 1 215,00 to Ann"}}...)

	typed = []string{"€215", "215 €", "€ 215", "Okafor 215\u00a0€"}
	expectGrade(t, false, typed, [][2]string{{"job", "invoice-215"}, {"path", "/invoices/215"}}...)
	expectGrade(t, true, typed, [][2]string{{"fee", "215"}, {"note", "Paid €215."}, {"note", "Paid 215 EUR"}}...)

	expectGrade(t, false, []string{"US$215.00"}, [2]string{"note", "status 21500"})
}

func TestDottedNumberIsFoundAsStored(t *testing.T) {
	for text, value := range map[string]string{
		"12.10": "v12.10.3", "v2.10": "v2.10", "10.01": "10.01.2027", "10.01.2027": "on 10.01.2027", "192.168.10.20": "192.168.10.20:80",
		"10.20": "192.168.10.20", "2027.15": "RE-2027.15", "RE-2027.15": "RE202715", "21500": "invoice-21500",
	} {
		expectGrade(t, true, []string{text}, [2]string{"ref", value})
	}
}
