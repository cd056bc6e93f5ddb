package sqlitestore_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A file of settings with Windows line endings adds a CR to the path.
func TestNameEndsInWhiteSpace(t *testing.T) {
	payments := 0
	bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		payments++
		return &receipt.Receipt{}, nil
	}}
	pay := func(path string) error {
		log, err := sqlitestore.Open(t.Context(), path, nil)
		if err != nil {
			return err
		}
		defer log.Close()

		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": bank}})
		require.NoError(t, err)
		defer w.Close()

		_, err = w.Do(t.Context(), "invoice", "pay", intent.POST("bank", "/payouts", 5))
		return err
	}

	path := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, pay(path))
	for _, space := range []string{"\r", "\n", " ", "\t", "\u00a0"} {
		if runtime.GOOS == "windows" && space == " " { // Windows ignores it.
			continue
		}
		err := pay(path + space)
		require.Equal(t, 1, payments)
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, "ends in white space")
	}

	if runtime.GOOS != "windows" {
		require.NoError(t, os.Rename(path, path+"\r"))
		require.NoError(t, os.Rename(path+"-acked", path+"\r-acked"))
		require.NoError(t, pay(path+"\r"), "a log that already has such a name")
		require.Equal(t, 1, payments)
	}
}

func TestPathOnlyResemblesConnectionString(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "key=1")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, open(t, filepath.Join(dir, "log.db"), nil).Close())

	t.Chdir(filepath.Dir(dir))
	require.NoError(t, open(t, "key=1/log.db", nil).Close())
}
