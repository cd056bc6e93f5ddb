package sqlitestore

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// fieldError has the shape of the errors of github.com/mattn/go-sqlite3, which needs cgo. The
// tests of New cover the two drivers that have a method.
type fieldError struct{ Code int }

func (fieldError) Error() string { return "database is locked" }

func TestCodeOf(t *testing.T) {
	require.Equal(t, codeBusy, codeOf(fmt.Errorf("begin: %w", fieldError{codeBusy})))
	require.Zero(t, codeOf(errors.New("database is locked")))
	require.Zero(t, codeOf(nil))
}
