package webui_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/holds"
)

func TestCloseContradictions(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	w, _ := losing(t)
	require.NoError(t, holds.Contradicted(ctx, w.Log(), "stands"))
	require.NoError(t, holds.Contradicted(ctx, w.Log(), "overturned"))
	require.NoError(t, holds.Duplicate(ctx, w.Log(), "twice"))

	for job, row := range map[string]struct {
		decision   string
		notOffered string
		want       error
	}{
		"stands":     {"reject", "retry", intentlog.ErrNoEffect},
		"overturned": {"confirm", "retry", nil},
		"twice":      {"confirm", "reject", nil},
	} {
		_, page := ask(t, w, "/job?id="+job, nil)
		require.Contains(t, page, `value="`+row.decision+`"`, job)
		require.NotContains(t, page, `value="`+row.notOffered+`"`, job)

		ask(t, w, "/decide", formOf(page, "decision", row.notOffered))
		require.Error(t, w.Log().Delete(ctx, job), "the hold is still open")

		ask(t, w, "/decide", formOf(page, "decision", row.decision))
		_, err := w.Receipt(ctx, job, "payout")
		require.ErrorIs(t, err, row.want, job)
		require.NoError(t, w.Log().Delete(ctx, job))
	}
}

func TestCloseDuplicatesInBulk(t *testing.T) {
	t.Parallel()
	w, _ := losing(t)
	require.NoError(t, holds.Duplicate(t.Context(), w.Log(), "twice"))

	_, page := ask(t, w, "/list?reason=duplicate_effect", nil)
	require.Contains(t, page, "Close the hold")
	require.NotContains(t, page, `value="reject"`)

	_, page = ask(t, w, "/decide", formOf(page, "decision", "confirm", "scope", "all", "count", "1"))
	require.Contains(t, page, "1 decision saved")
	require.NoError(t, w.Log().Delete(t.Context(), "twice"))
}

// An action with a duplicate took effect at least once, so the advice to do it by hand doesn't
// apply.
func TestAdviceAfterClosingDuplicates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := losing(t)
		for _, job := range []string{"twice-1", "twice-2", "twice-3", "twice-4"} {
			require.NoError(t, holds.Duplicate(t.Context(), w.Log(), job))
		}
		const advice = "If the duplicate turns out to be still in effect"

		_, page := ask(t, w, "/list?reason=duplicate_effect", nil)
		require.Contains(t, page, advice)
		ask(t, w, "/decide", formOf(page, "decision", "confirm", "scope", "all", "count", "4"))

		_, page = ask(t, w, "/find?decided=1h", nil)
		require.Contains(t, page, "<b>4 requests</b>")

		for _, path := range []string{"/find?decided=1h", "/find?text=twice"} {
			_, page = ask(t, w, path, nil)
			require.Contains(t, page, "Hold closed by ada", path)
			require.Contains(t, page, advice, path)
			require.NotContains(t, page, "not to have happened", path)
		}
	})
}
