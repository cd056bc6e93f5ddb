package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A plain copy of the main file is all that is left of a log. It has a damaged job, and a charge
// that was sent after the copy was made.
func TestRestoreCopyOfMainFile(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	live := filled(t, 0)
	charges := 0
	bank := func(receipt.Request) error {
		charges++
		return nil
	}
	w := workerSending(t, live, bank)
	require.NoError(t, w.Enqueue(ctx, "order", "charge", orderCharge))
	require.NoError(t, w.Close())
	damaged := store.Event{JobID: "broken", Attempt: 1, Step: 1, Type: store.Started, Detail: "{"}
	damaged.EventID = ids.Event("broken", 1, "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01", 1)
	_, err := live.Append(ctx, "broken", store.Head{}, []store.Event{damaged}, store.Index{})
	require.NoError(t, err)
	require.NoError(t, live.Close())

	data, err := os.ReadFile(live.path)
	require.NoError(t, err)
	f := file{t: t, path: filepath.Join(t.TempDir(), "intents.db")}
	require.NoError(t, os.WriteFile(f.path, data, 0o600))

	runProgram := func(path string) error {
		log, err := sqlitestore.Open(ctx, path, nil)
		if err != nil {
			return err
		}
		defer log.Close()
		if _, err := log.Heartbeat(ctx, store.Incarnation{Worker: "shop", ID: "1"}); err != nil {
			return err
		}

		w := workerSending(t, file{t, path, log}, bank)
		defer w.Close()
		_, err = w.RunOnce(ctx, "order")
		return err
	}
	require.NoError(t, runProgram(live.path))
	requireRefused := func(after string) {
		t.Helper()
		err := runProgram(f.path)
		require.Equal(t, 1, charges, after)
		require.ErrorIs(t, err, store.ErrLogRegressed, after)
	}
	requireRefused("the copy")

	for _, command := range []string{"migrate", "reindex", "cancel order --by ada --why unwanted", "proxy missing.json"} {
		require.Contains(t, f.run(ctx, exitFailure, command), "if this copy is all that is left, run intentctl restored")
	}
	f.run(ctx, exitOK, "trace order")
	f.run(ctx, exitFailure, "restored")
	require.NoFileExists(t, f.path+"-acked")
	requireRefused("other commands")

	require.Contains(t, f.run(ctx, exitFailure, "restored --yes"), "intentctl delete")
	requireRefused("a failed restored --yes")
	f.run(ctx, exitOK, "delete broken --damaged --yes")
	requireRefused("delete")

	require.Contains(t, f.run(ctx, exitOK, "restored --yes"), "1 request was put on hold")
	require.NoError(t, runProgram(f.path))
	f.run(ctx, exitOK, "confirm order --by ada --why statement")
	require.Equal(t, 1, charges)
}

func TestCopyOfMainFileIsNotUpgraded(t *testing.T) {
	t.Parallel()
	path := oldSQLite(t, "commits/2ba59580")
	require.NoError(t, os.Remove(path+"-acked"))

	_, err := sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.Contains(t, runAt(t, path, exitFailure, "migrate"), "run intentctl restored")
	require.Equal(t, 2, formatOf(t, path))

	runAt(t, path, exitOK, "restored", "--yes")
	require.NotContains(t, runAt(t, path, exitOK, "verify"), "warning")
}
