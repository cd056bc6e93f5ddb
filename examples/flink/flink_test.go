package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/flinktest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

var long = flag.Bool("long", false, "run the cases on every release line of Flink")

// runCases runs the program, and returns the rows of each case.
func runCases(t *testing.T, v flinktest.Version, args ...string) map[string]int64 {
	t.Helper()
	testenv.Long(t)
	flinktest.Require(t, v)
	flusstest.RequireCluster(t)
	t.Parallel() // a run spends about half of its time waiting
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), append(args, "-json"), &out), &out)
	rows := map[string]int64{}
	for line := range strings.Lines(out.String()) {
		var r Result
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		require.True(t, r.OK, line)
		rows[r.Case] = r.Rows
	}
	return rows
}

func TestRun(t *testing.T) {
	t.Run("lake", func(t *testing.T) {
		require.Equal(t, map[string]int64{
			"tiering": 8, "lake": 8, "union": 8, "expiry": 4, "lake-after-expiry": 8, "union-after-expiry": 8,
		}, runCases(t, flinktest.Flink120, "-lake"))
	})

	want := map[string]int64{
		"trace.sql": 8, "import": 34, "fresh-taskmanager": 34, "kv-snapshot": 34, "jobs": 1,
		"open_intents.sql": 4, "held_intents.sql": 3, "effects_per_hour.sql": 1, "contention": 3,
	}
	t.Run("default", func(t *testing.T) { require.Equal(t, want, runCases(t, flinktest.Flink120Fluss1)) })
	for _, name := range []string{"1.20-fluss-0.9", "2.2-fluss-0.9"} {
		t.Run(name, func(t *testing.T) {
			if !*long {
				t.Skip("only with -long")
			}
			require.Equal(t, want, runCases(t, versions[name], "-flink", name))
		})
	}
}

func TestRunUnknownArguments(t *testing.T) {
	for _, args := range [][]string{{"-flink", "1.19"}, {"-lake", "-flink", "1.20"}, {"more"}, {"-x"}} {
		require.Error(t, run(t.Context(), args, &bytes.Buffer{}), args)
	}
}
