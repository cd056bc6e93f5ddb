package explain_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// The log stores an outage's page once, so the later steps must not pass it off as their own.
func TestStepsShowErrorPageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page := strings.Repeat("Busy. ", 1000)
		sent := 0
		busy := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			sent++
			return nil, &receipt.ResponseError{Response: receipt.Response{StatusCode: 429, Body: fmt.Append(nil, page, sent)}, Err: receipt.ErrUnprocessed}
		}
		log := memstore.New(nil)
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {Send: busy, MaxSends: 1}}})
		require.NoError(t, err)
		defer w.Close()
		for range 3 {
			_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			time.Sleep(time.Hour)
		}

		timeline, err := jobs.Find(t.Context(), log, "j")
		require.NoError(t, err)
		var bodies []string
		for _, step := range explain.StepsOf(timeline, false) {
			if step.Response.StatusCode != 0 {
				bodies = append(bodies, string(step.Response.Body))
			}
		}
		require.Equal(t, []string{page + "1", "", ""}, bodies)
	})
}
