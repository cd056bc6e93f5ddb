package main

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

func TestGiveUpShowsOnlyItsOwn(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		err := o.Job(t.Context(), "payroll", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "payout", intent.POST("bank", "/lose", map[string]string{"recipient": "Fairbanks", "amount": "92.50"}))
			return err
		})
		require.Error(t, err)
		o.run(exitOK, "confirm", "payroll", "--by", "ada", "--why", "on the statement", "--reference", "tr_7")
		o.run(exitOK, "give-up", "payroll", "--by", "bob", "--why", "left the company")

		const columns = "decision decided_by why action target reference amount name"
		const givenUp, confirmed = "give-up bob left the company", "confirm ada on the statement payout bank tr_7 92.50 Fairbanks"
		require.Equal(t, []string{givenUp}, o.export(columns, "find", "--state", "given-up"))
		require.ElementsMatch(t, []string{givenUp, confirmed}, o.export(columns, "find", "--decided", "1h"))
		require.Equal(t, []string{confirmed}, o.export(columns, "find", "--job", "payroll"))

		for _, shown := range []string{o.run(exitOK, "find", "--state", "given-up"), o.run(exitOK, "find", "--state", "given-up", "--csv")} {
			require.Contains(t, shown, "left the company")
			require.NotRegexp(t, "ada|statement|tr_7|bank", shown)
		}
		require.Contains(t, o.run(exitOK, "find", "--state", "given-up"), "Last request: payout · amount 92.50")

		// Unlike its row, the job's page is also about that request.
		require.Contains(t, newTab(t, o.Log(), "ada").get("/job?id=payroll"), `<b class="id">POST /lose</b> to <b class="id">Bank</b>`)
	})
}

func TestRetryShowsNoLaterDecision(t *testing.T) {
	t.Parallel()
	for verdict, later := range map[string][]string{"reject": nil, "confirm": {"--reference", "tr_7"}} {
		t.Run(verdict, func(t *testing.T) {
			t.Parallel()
			eachOffice(t, func(t *testing.T, o office) {
				o.do("order", "payout", "bank", "/lose", "Fairbanks")
				o.run(exitOK, "retry", "order", "--by", "ada", "--why", "not on the statement")
				o.do("order", "payout", "bank", "/lose", "Fairbanks")
				_, err := recovery.Receipt(t.Context(), o.Log(), "order", "payout")
				held, isHeld := errors.AsType[*intentlog.HeldError](err)
				require.True(t, isHeld, err)
				o.run(exitOK, append([]string{verdict, held.ID, "--by", "bob", "--why", "asked the bank"}, later...)...)

				rows := o.export("decided_by why message reference", "find", "--decided", "1h")
				require.Len(t, rows, 2)
				require.Contains(t, rows, "ada not on the statement")
			})
		})
	}
}
