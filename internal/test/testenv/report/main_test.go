package main

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// TestProbes produces the input for TestRun.
func TestProbes(t *testing.T) {
	mode := os.Getenv("REPORT_TEST_MODE")
	if mode == "" {
		t.Skip("run by the test below")
	}
	t.Run("without_root", func(t *testing.T) {
		testenv.Feature(t, testenv.Root, func() error { return errors.New("not permitted") })
	})
	t.Run("sound", func(t *testing.T) { t.Log("output to hide") })
	t.Run("similar_message", func(t *testing.T) { t.Log("missing colon: in a test that passes") })
	t.Run("other_skip", func(t *testing.T) {
		t.Log("missing colon: before a skip")
		t.Skip("malformed header: missing colon: in a skip")
	})
	if mode == "fail" {
		t.Error("output to show")
	}
}

func TestRun(t *testing.T) {
	const pkg = "github.com/intentlog/intentlog/internal/test/testenv/report"
	for _, mode := range []string{"pass", "fail"} {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-json", "-run", "^TestProbes$", pkg)
		cmd.Env = append(os.Environ(), "REPORT_TEST_MODE="+mode, testenv.Variable+"=")
		said, err := cmd.Output()
		require.Equal(t, mode == "pass", err == nil, "%s", said)
		var out strings.Builder
		ok, err := run(strings.NewReader(string(said)), &out)
		require.NoError(t, err)
		require.Equal(t, mode == "pass", ok)
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		require.Equal(t, "skipped tests: 1 for lack of root (not permitted); this runs them or fails: INTENTLOG_REQUIRE=root go test "+pkg,
			lines[len(lines)-1])
		if mode == "pass" {
			require.Len(t, lines, 2, "one line of the package, one at the end")
			require.True(t, strings.HasPrefix(lines[0], "ok  \t"+pkg), lines[0])
		} else {
			require.Contains(t, out.String(), "output to show")
		}
	}
}
