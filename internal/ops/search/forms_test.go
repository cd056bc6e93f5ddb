package search_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/memstore"
)

type payment struct {
	job, reference string
	cents, invoice int
}

// body returns the payment as one of several programs would send it.
func (p payment) body(style int) string {
	units := float64(p.cents) / 100
	amount := []string{
		fmt.Sprint(`"amount":`, units), fmt.Sprintf(`"amount":"%.2f"`, units), fmt.Sprintf(`"amount":"EUR %.2f"`, units),
		fmt.Sprint(`"amount":`, p.cents), fmt.Sprint(`"amountCents":`, p.cents),
	}[style%5]
	invoice := fmt.Sprintf([]string{`%d`, `"RE%d"`, `"2027/%d"`}[style%3], p.invoice)
	return fmt.Sprintf(`{%s,"invoice":%s,"ref":%q,"at":"00:%02d:%02d","fee":%d.%02d}`, amount, invoice, p.reference, style%60, p.cents%60, style%3, p.invoice%100)
}

// forms returns the ways in which a customer or a statement may quote a payment.
func (p payment) forms(locale language.Tag) []string {
	amount := message.NewPrinter(locale).Sprintf("%.2f", float64(p.cents)/100)
	typed := strings.NewReplacer("\u00a0", " ", "\u202f", " ").Replace(amount)
	return []string{
		typed + " EUR", "US$" + amount, "(" + amount + ")", amount + "\u00a0€", "CHF" + typed + "-",
		fmt.Sprint("INV-", p.invoice), fmt.Sprint("Rechnung Nr. ", p.invoice), "Ref:" + p.reference,
		"03.01.2027 SEPA Gutschrift " + p.reference + " Danke", "9 Jan 2027 transfer to supplier " + typed + " DR",
		"03.01.2027;Okafor;-" + amount + ";EUR", fmt.Sprintf("2027-01-03,%d,1250.50", p.invoice),
	}
}

func TestFormsOfNumbers(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	var payments []payment
	for i, unique := range random.Perm(2000) {
		p := payment{job: fmt.Sprint("payout-", i), cents: 10_000 + unique*997, invoice: 20_000 + i*7, reference: "FT"}
		for range 10 {
			p.reference += string("0123456789KQZX"[random.IntN(14)])
		}
		payments = append(payments, p)
		require.NoError(t, w.Enqueue(t.Context(), p.job, "pay", intent.POST("bank", "/", []byte(p.body(i)))))
	}

	var forms, first, strangers int
	for i, locale := range strings.Fields("en-US de-DE fr-FR de-CH en-IN sv-SE pt-BR pl-PL ja-JP es-ES nb-NO en-ZA it-IT cs-CZ nl-NL") {
		p := payments[i*131] // Each has another style.
		for _, text := range p.forms(language.MustParse(locale)) {
			found := run(t, w.Log(), search.Search{Text: text})
			isRight := func(r table.Row) bool { return r.Timeline.ID == p.job }
			place := slices.IndexFunc(slices.Concat(found.Rows, found.Near), isRight)
			assert.GreaterOrEqual(t, place, 0, "%q hides %s", text, p.body(i*131))

			forms++
			strangers += len(slices.DeleteFunc(found.Rows, isRight))
			if place == 0 {
				first++
			}
		}
	}

	t.Logf("%d of %d forms came first, with %d strangers", first, forms, strangers)
	assert.GreaterOrEqual(t, first, forms*95/100)
	assert.LessOrEqual(t, strangers, forms/20)
}
