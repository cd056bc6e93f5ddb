package intentlog_test

import (
	"strings"
	"testing"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
)

func TestExampleLookup(t *testing.T) {
	const paid = `{"id":"ch_1","status":"paid","key":"order-1729/charge","amount":1799}`
	lookuptest.Check(t, lookuptest.Example{
		Contract:     receipt.Contract{Reference: "id"},
		Lookup:       lookup,
		Intent:       intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge"),
		Absent:       lookuptest.Answer{Status: 404, Body: `{"error":"no_such_charge"}`},
		Own:          paid,
		OtherAction:  strings.Replace(paid, "1729", "1730", 1),
		OtherContent: strings.Replace(paid, "1799", "2500", 1),
	})
}
