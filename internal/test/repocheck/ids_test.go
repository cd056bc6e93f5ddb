package repocheck

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// The formulas in docs/other-languages.md agree with intent.ID.
func TestDocsJobID(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "other-languages.md"))
	require.NoError(t, err)
	snippet := func(start string) string {
		_, code, found := strings.Cut(string(page), "\n"+start)
		require.True(t, found)
		code, _, _ = strings.Cut(code, "```")
		return start + code
	}

	text, err := os.ReadFile(filepath.Join(root, "intent", "testdata", "ids.json"))
	require.NoError(t, err)
	var vectors []struct{ Text, ID string }
	require.NoError(t, json.Unmarshal(text, &vectors))

	t.Run("SQL", func(t *testing.T) {
		ctx := t.Context()
		db, err := pgx.Connect(ctx, pgtest.Run(t, nil).URL("postgres"))
		require.NoError(t, err)
		defer db.Close(ctx)
		_, err = db.Exec(ctx, snippet("CREATE FUNCTION job_id"))
		require.NoError(t, err)

		for _, v := range vectors {
			var id string
			require.NoError(t, db.QueryRow(ctx, "SELECT job_id($1)", v.Text).Scan(&id))
			require.Equal(t, v.ID, id, v.Text)
		}
	})

	t.Run("Python", func(t *testing.T) {
		testenv.Feature(t, testenv.Python, exec.CommandContext(t.Context(), "python3", "--version").Run)
		script := "import hashlib, json, re, sys\n" + snippet("def job_id") + "for v in json.load(sys.stdin.buffer): assert job_id(v['text']) == v['id'], v"
		python := exec.CommandContext(t.Context(), "python3", "-c", script)
		python.Stdin = strings.NewReader(string(text))
		out, err := python.CombinedOutput()
		require.NoError(t, err, string(out))
	})
}
