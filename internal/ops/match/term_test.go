package match

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/payload"
)

func TestTerm(t *testing.T) {
	for _, row := range []struct {
		text, value string
		want        Grade
	}{
		{"tr_11", "TR_11", Exact},
		{"tr_11", "tr_110", Near},
		{"tr_11", "tr_211", None},
		{"tr 11", "tr_11", Whole},
		{"17.99", "1799", Near},
		{"17.99", "1799123456", Buried},
		{"123", "INV-000123", Part},
		{"123", "INV-100123", Near},
		{"123", "000123", Whole},
		{"75", "K4Q75ZT", Near},
		{"75", "2.75", Near},
		{"28", "00:28:46", Near},
		{"75", "/v1/invoices/75/pay", Part},
		{"75", "7500", Near},
		{"75.00", "invoice-75", Near},
		{"1250.5", "Paid EUR 1 250,50 to Ann", Digits},
		{"(1,250.50)", "1250.5", SameAmount},
		{"3957", "DE89370400440532013957", Digits},
		{"3957", "DE89 3704 0044 0532 0139 57", Digits},
		{"957", "DE89370400440532013957", Near},
		{"INV-123", "invoice-000123", Whole},
		{"INV-0123", "acme/invoice-000123/pay", Part},
		{"INV-123", "invoice-1230", Near},
		{"INV-123", "reinvoice-123", None},
		{"INV-123", "invoice-paid-123", None},
		{"invoice-2081", "invoice-20817", Near},
		{"voice-595", "invoice-595", Part},
		{"DE89370400440532013000", "Pay to DE89 3704 0044 0532 0130 00, please", Digits},
		{"DE89 3704 0044 0532 0130 00", "Pay to DE89370400440532013000.", Digits},
		{"151 1234 5678", "+4915112345678", Digits},
		{"01234567", "01234567-89ab-4def-8123-456789abcdef", Part},
		{"a1b2c3d4", "a1b2c3d489ab4def8123456789abcdef", Digits},
		{"a1b2c34", "a1b2c34489ab4def8123456789abcdef", Near},
		{"山田太郎", "山田 太郎 様", Part},
		{"Sondergaard", "SØNDERGAARD", Whole},
		{"Jose\u0301", "JOSÉ", Exact},
		{"１２３", "123", SameAmount},
		{"€", "5 €", Part},
		{"token1", "https://a.example/?api_key=token1", None},
	} {
		m := New(row.text, "")
		got, _ := m.rate(m.phrase, payload.Field{Value: row.value}, false)
		assert.Equal(t, row.want, got.Grade, "%q in %q", row.text, row.value)
	}
}

// The search skips a job whose raw events lack the text, however a value is escaped there.
func FuzzRawTextHasMatch(f *testing.F) {
	f.Add("INV-123", "line\ninvoice-000123")
	f.Add("DE8937040044", "DE89\n3704\t0044")
	f.Add("123", "a 123")
	f.Add("Ørsted & 😀", "<Ørsted & 😀>")
	f.Fuzz(func(t *testing.T, text, value string) {
		m := New(text, "")
		quoted, _ := json.Marshal(value)
		if m == nil || len(m.phrase.variants) == 0 || unescape(value) != value || json.Unmarshal(quoted, &value) != nil {
			return
		}

		twice, _ := json.Marshal(string(quoted))
		found, _ := m.rate(m.phrase, payload.Field{Value: value}, false)
		for _, raw := range []string{string(quoted), string(twice), "a=" + url.QueryEscape(value)} {
			m.forget()
			require.True(t, !found.IsFound() || m.isInRaw(raw), raw)
		}
	})
}
