package search

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/match"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// generator makes jobs and searches from so few numbers and words that many of them nearly match.
type generator struct{ *rand.Rand }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) value() string {
	switch g.IntN(4) {
	case 0:
		return g.pick("", "", "€", "-", "$ ", "US$", "(") + g.pick("0", "19", "200", "1250", "1,250", "1.250", "1\u00a0250", "1990", "125050") +
			g.pick("", "", ".5", ",50", ".00", ".9", ".90", ".500") + g.pick("", "", " €", "EUR")
	case 1:
		return g.pick("", "", "0", "00", "+44", "INV-", "invoice-00") + g.pick("20817", "2081", "208.17", "7700900123", "7700 900123", "550e84", "550e8400")
	case 2:
		return g.pick("Okafor", "Ørsted", "invoice", "no.", "&", "job", "reference", "response", "body", "key", "action", "path", "message", "target")
	}
	return g.value() + g.pick(" ", " ", "\n", "/", ";", ",") + g.value()
}

// body returns a document with two fields, and its type.
func (g generator) body() (body, contentType string) {
	first := g.pick("invoice", "invoiceNo", "Ørsted")
	second := g.pick("amount", "no", "to", "cents")
	object, _ := json.Marshal(map[string]any{first: g.value(), second: []any{g.value(), json.Number(g.pick("19.9", "1250", "1250.50", "200"))}})
	nested, _ := json.Marshal(map[string]string{"doc": string(object)})

	switch g.IntN(5) {
	case 0:
		return url.Values{first: {g.value()}, second: {g.value()}}.Encode(), "application/x-www-form-urlencoded"
	case 1:
		return fmt.Sprintf(`<%s %s="%s">%s</%[1]s>`, first, second, html.EscapeString(g.value()), html.EscapeString(g.value())), "text/xml"
	case 2:
		return g.value(), "text/plain"
	case 3:
		return strings.ReplaceAll(string(nested), "€", `\u20ac`), "application/json"
	}
	return string(object), "application/json"
}

func (g generator) job(t *testing.T) *store.History {
	job := intent.ID(g.pick("j", "invoice-20817", g.value()))
	body, contentType := g.body()
	in := intent.POST("bank", "/pay?no="+url.QueryEscape(g.value()), []byte(body)).WithHeader("Content-Type", contentType)
	in.Action = job + "/pay"
	request, err := history.Request{Intent: in}.Encode()
	require.NoError(t, err)

	body, _ = g.body()
	hold := history.Hold{Message: g.pick("", ":", `a":`) + g.value(), Reference: g.pick("", g.value())}
	hold.SetResponse(receipt.Response{StatusCode: 200, Body: []byte(body)})
	response, err := history.Encode(hold)
	require.NoError(t, err)

	return &store.History{Job: job, Records: []store.Record{
		{Type: store.ActionRequested, ActionID: in.Action, Detail: request},
		{Type: store.HoldUnknown, ActionID: in.Action, Detail: response},
	}}
}

// The scan of raw events skips no job with a result, or with a near miss that would be shown.
func TestRawScanMissesNothing(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(1, 2))}
	counts := map[match.Grade]int{}
	for range 1500 {
		h := g.job(t)
		for range 8 {
			text := cmp.Or(g.pick("", g.value()+" "+g.value()), g.value())
			m := match.New(text, labels)
			m.Reach = match.TooFar
			best := bestOf(Search{}.findingsIn(m, h))
			counts[best.Grade]++

			// The list is full of near misses that this job only just beats.
			m.Reach = 0
			if best.Grade == match.Near {
				m.Reach = best.Distance + 1
			}
			require.True(t, best.Grade == match.None || m.MayMatch(h), "%q in %+v: %+v", text, h, best)
		}
	}

	for kind := match.Near; kind <= match.Exact; kind++ {
		assert.Greater(t, counts[kind], 20, "matches of kind %d", kind)
	}
}
