package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRun(t *testing.T) {
	t.Setenv("GOOS", "windows")
	for name, c := range map[string]struct{ statement, want string }{
		"sound":        {`fmt.Printf("%d", 1)`, ""},
		"type_error":   {`fmt.Printf(1)`, "cannot use 1"},
		"syntax_error": {`fmt.Printf(`, "p_windows_test.go:3"},
		"diagnostic":   {`fmt.Printf("%d", "one")`, "wrong type"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := filepath.EvalSymlinks(t.TempDir())
			require.NoError(t, err)
			for file, text := range map[string]string{
				"go.mod": "module p\ngo 1.26\n", "p.go": "package p\n",
				"p_windows_test.go": "package p\nimport \"fmt\"\nfunc f() { " + c.statement + " }\n",
			} {
				require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
			}
			var out strings.Builder
			err = run(dir, &out)
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.Error(t, err)
			require.Contains(t, err.Error()+out.String(), c.want)
		})
	}
}
