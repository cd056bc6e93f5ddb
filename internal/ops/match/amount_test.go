package match

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestParseDecimal(t *testing.T) {
	for want, texts := range map[decimal][]string{
		{"1250", "5"}:   {"1250.5", "1250.500", "€1,250.50", "1.250,50\u00a0€", "1\u202f250,5", "1’250.50", "-$1,250.500", "１２５０．５"},
		{"1250", ""}:    {"1250", "1,250", "1.250", "1,250.00"},
		{"125000", ""}:  {"1,25,000", "125 000"},
		{"0", "125"}:    {"0.125", "0,1250"},
		{"1250000", ""}: {"1.250.000"},
		{}:              {"", "€", "007", "INV 123", "1.250.0", "1,2,3", "12-3", "1e3"},
	} {
		for _, text := range texts {
			assert.Equal(t, want, parseDecimal(text), text)
		}
	}
}
