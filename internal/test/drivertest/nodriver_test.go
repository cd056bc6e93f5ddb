//go:build intentlog_nosqlitedriver

package drivertest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOpenWithoutDriver(t *testing.T) {
	dir := t.TempDir()
	for range 2 { // the first attempt must leave nothing behind that looks like a lost log
		_, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), nil)
		require.ErrorContains(t, err, "intentlog_nosqlitedriver")
	}
}
