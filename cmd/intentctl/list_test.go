package main

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// A body without named fields is exported as it is.
func TestExportRequest(t *testing.T) {
	f := filled(t, 0)
	ctx := t.Context()
	lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.EOF }
	w, err := intentlog.Open(ctx, f.Store, &intentlog.Options{Targets: intentlog.Targets{"mail": {Send: lose}}})
	require.NoError(t, err)
	defer w.Close()

	for job, c := range map[string]struct{ body, want string }{
		"object": {`{"to": "ada"}`, "to: ada"},
		"text":   {"Dear Ada,\nwelcome", `Dear Ada,\nwelcome`},
		"array":  {`[{"to": "ada"}]`, `[{"to": "ada"}]`},
		"xml":    {"<to>ada</to>", "<to>ada</to>"},
		"binary": {"\x00\xffada", `\x00\xffada`},
		"long":   {strings.Repeat("a", 3000), strings.Repeat("a", 2000) + "…"},
	} {
		_, err := w.Do(ctx, job, "send", intent.POST("mail", "/", []byte(c.body)))
		require.Error(t, err)

		for flags, want := range map[string]string{job: c.want, job + " --hide": ""} {
			var objects []map[string]string
			require.NoError(t, json.Unmarshal([]byte(f.run(ctx, exitAttention, "list --json --job "+flags)), &objects))
			require.Equal(t, want, objects[0]["request"], flags)

			rows, err := csv.NewReader(strings.NewReader(f.run(ctx, exitOK, "find --csv "+flags))).ReadAll()
			require.NoError(t, err)
			require.Equal(t, want, rows[1][slices.Index(rows[0], "request")], flags)
		}
	}
}

// However many holds there are, each group shows some jobs, and how to see the others.
func TestListManyHolds(t *testing.T) {
	f := filled(t, 300)
	out := f.run(t.Context(), exitAttention, "list")
	for _, job := range []string{"invoice-0 ", "notice-1 ", "order-2 ", "parcel-3 ", "entry-4 "} {
		require.Contains(t, out, job)
	}
	require.Equal(t, maxRows, strings.Count(out, "On hold"))

	const flags = "--target bank --reason unsafe_retry"
	require.Contains(t, out, "Showing 10 of 60. To see more, use "+flags+". ")
	require.Contains(t, f.run(t.Context(), exitAttention, "list "+flags), "Showing 50 of 60. Use --csv or --json")
}
