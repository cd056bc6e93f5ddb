package table_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestExportRejectionAndGiveUp(t *testing.T) {
	const why = "not on the statement\nand not in the portal"
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	require.NoError(t, w.Resolve(t.Context(), opstest.Hold(t, w, "pay", nil), intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: why}))
	require.NoError(t, w.GiveUp(t.Context(), "j", intentlog.Cancellation{By: "bob", Why: "it loops"}))

	var out bytes.Buffer
	require.NoError(t, table.Export(&out, table.CSV, false, func(fn func(table.Row) error) error {
		return search.Search{Decided: time.Now().Add(-time.Hour)}.Each(t.Context(), w.Log(), fn)
	}))
	rows, err := csv.NewReader(&out).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 3)
	cells := func(row int, columns ...string) (values []string) {
		for _, column := range columns {
			values = append(values, rows[row][slices.Index(rows[0], column)])
		}
		return values
	}

	require.Equal(t, []string{"pay", "Rejected", why, why}, cells(1, "action", "state", "why", "message"))
	require.Equal(t, []string{"", "Given up", "it loops"}, cells(2, "action", "state", "why"), "the job was given up, not its action")
}

// Each decision is exported with the request that it was about.
func TestExportDecisions(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	require.NoError(t, w.Resolve(t.Context(), opstest.Hold(t, w, "pay", map[string]int{"amount": 900}), intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "not there"}))
	require.NoError(t, w.Resolve(t.Context(), opstest.Hold(t, w, "fee", map[string]int{"amount": 5}), intentlog.Resolution{Verdict: intentlog.Confirm, By: "bob", Why: "there", Reference: "tx_7"}))
	var out bytes.Buffer
	require.NoError(t, table.Export(&out, table.JSON, false, func(fn func(table.Row) error) error {
		return search.Search{Decided: time.Now().Add(-time.Hour)}.Each(t.Context(), w.Log(), fn)
	}))
	var rows []map[string]string
	require.NoError(t, json.Unmarshal(out.Bytes(), &rows))
	var got []string
	for _, row := range rows {
		got = append(got, strings.Join([]string{row["decided_by"], row["amount"], row["state"], row["reference"]}, ","))
	}
	require.Equal(t, []string{"ada,900,Rejected,", "bob,5,Done,tx_7"}, got)
}
