package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store/pgstore"
)

func TestMigrateWithoutServer(t *testing.T) {
	var out strings.Builder
	dir, env := filepath.Join(t.TempDir(), "new"), func(string) string { return "" }
	require.Equal(t, fine, run(t.Context(), []string{"migrate", "-print", "-role", "shop"}, env, &out, &out))
	require.Equal(t, fine, run(t.Context(), []string{"migrate", "-dir", dir}, env, &out, &out))
	for _, m := range pgstore.Migrations(pgstore.DefaultSchema) {
		require.Contains(t, out.String(), m.SQL)
		require.FileExists(t, filepath.Join(dir, m.Name))
	}
	require.Contains(t, out.String(), pgstore.Grants(pgstore.DefaultSchema, "shop", false))
}
