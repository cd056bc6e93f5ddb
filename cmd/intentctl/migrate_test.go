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
	dir := filepath.Join(t.TempDir(), "new")
	require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--print", "--role", "shop"}, &out, &out))
	require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--dir", dir}, &out, &out))
	for _, m := range pgstore.Migrations(pgstore.DefaultSchema) {
		require.Contains(t, out.String(), m.SQL)
		require.FileExists(t, filepath.Join(dir, m.Name))
	}
	require.Contains(t, out.String(), pgstore.Grants(pgstore.DefaultSchema, "shop", false))
}
