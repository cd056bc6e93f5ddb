package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/holds"
)

func TestCloseContradictions(t *testing.T) {
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Contradicted(ctx, f.Store, "stands"))
	require.NoError(t, holds.Contradicted(ctx, f.Store, "overturned"))
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))
	const by = " --by ada --why checked"

	require.Contains(t, f.run(ctx, exitOK, "trace twice"), "ID at Bank: po_2")
	require.Contains(t, f.run(ctx, exitFailure, "retry stands"+by), "never sent again")
	require.Contains(t, f.run(ctx, exitFailure, "reject twice"+by), "confirmed")
	for job, decision := range map[string]string{"stands": "reject", "overturned": "confirm", "twice": "confirm"} {
		require.Contains(t, f.run(ctx, exitFailure, "delete "+job+" --yes"), "confirm")
		require.Contains(t, f.run(ctx, exitOK, "trace "+job), "intentctl "+decision+" "+job)

		f.run(ctx, exitOK, decision+" "+job+by)
		require.NotContains(t, f.run(ctx, exitOK, "trace "+job), "intentctl "+decision+" "+job)
		require.NoError(t, backdate(f.path))
		f.run(ctx, exitOK, "delete "+job+" --yes")
	}
}

func TestDuplicateAdvice(t *testing.T) {
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))
	require.Contains(t, f.run(ctx, exitOK, "trace twice"), "If the duplicate turns out to be still in effect, undo it at Bank.")

	f.run(ctx, exitOK, "confirm twice --by ada --why refunded")
	require.NotContains(t, f.run(ctx, exitOK, "trace twice"), "not to have happened")
	require.Contains(t, f.run(ctx, exitOK, "find --decided 1h"), "Hold closed by ada")
}

// An operator needs the references to find both payouts, so --hide doesn't remove them.
func TestHideKeepsReferences(t *testing.T) {
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))

	require.Contains(t, f.run(ctx, exitOK, "trace twice --hide"), `both "po_1" and "po_2" have succeeded`)
	require.Contains(t, f.run(ctx, exitOK, "help"), "references are still shown")
}
