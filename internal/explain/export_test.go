package explain_test

import (
	"bytes"
	"encoding/csv"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestExportRejectionAndGiveUp(t *testing.T) {
	const why = "not on the statement\nand not in the portal"
	w := open(t, memstore.New(nil), intentlog.Target{Send: lose})
	require.NoError(t, w.Resolve(t.Context(), hold(t, w, "pay", nil), intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: why}))
	require.NoError(t, w.GiveUp(t.Context(), "j", intentlog.Cancellation{By: "bob", Why: "it loops"}))

	var out bytes.Buffer
	require.NoError(t, explain.Export(&out, explain.CSV, false, func(fn func(explain.Row) error) error {
		return explain.Search{Decided: time.Now().Add(-time.Hour)}.Each(t.Context(), w.Log(), fn)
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
