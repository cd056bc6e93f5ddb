package main

import (
	"encoding/xml"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPeersUseTheSameLoad(t *testing.T) {
	ours, err := os.ReadFile("load.go")
	require.NoError(t, err)
	theirs, err := os.ReadFile("peers/load.go")
	require.NoError(t, err)
	require.Equal(t, string(ours), string(theirs))
}

func TestFigures(t *testing.T) {
	s := measurements{
		{bareHTTP, slowService}:      {{Median: 51}},
		{onSQLite, slowService}:      {{Median: 52, P99: 55}},
		{onSQLite, oneCaller}:        {{Median: 1}, {Median: 2}, {Median: 4}},
		{dbosFull, oneCaller}:        {{Median: 3}, {Median: 2}, {Median: 5}},
		{outcomeSQLite, manyCallers}: {{Rate: 1000, Delivered: 0.95}},
	}

	var tables strings.Builder
	writeTables(&tables, s.figures())
	text := tables.String()
	require.Contains(t, text, "99th percentile | median | range |\n|---|--:|--:|\n| intentlog, SQLite | 4.00 |")
	require.Contains(t, text, "DBOS, SQLite, FULL | 1.25 | 1.00 to 3.00 |\n")
	require.Contains(t, text, "OnOutcome | 950 |")
	require.Contains(t, text, "| 95.0 | 95.0 to 95.0 |\n")

	chart := drawChart(s)
	require.NoError(t, xml.Unmarshal(chart, new(struct{})))
	require.Contains(t, string(chart), "1.0 / 4.0 ms")
}
