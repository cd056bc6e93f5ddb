package sqlitestore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// unblock lets a call of the SQL function block() return.
var unblock = make(chan struct{})

func init() {
	sqlite.MustRegisterScalarFunction("block", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		<-unblock
		return int64(0), nil
	})
}

// lines is a writer that sends each write to a channel, unless that is full.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default:
	}
	return len(p), nil
}

// Nothing can interrupt a statement that runs without a context. It is still reported, and Close
// returns.
func TestOnOutcomeStatementHangs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	logged := make(lines, 1)
	st, _ := openShared(t, path, &sqlitestore.Options{ // Open's connections don't have block()
		Logger: slog.New(slog.NewTextHandler(logged, nil)),
		OnOutcome: func(_ context.Context, tx *sql.Tx, _ store.Outcome) error {
			_, err := tx.Exec("SELECT block()")
			return err
		},
	})
	sqltest.Confirm(t, st, "order")

	require.Contains(t, <-logged, "OnOutcome did not return")
	require.ErrorContains(t, st.Close(), "pass OnOutcome's context")

	unblock <- struct{}{}
	st = open(t, path, nil)
	add(t, st, "other", 1) // waits for the rollback
	left, err := st.Undelivered(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, left, 1)
}
