package jobs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestFind(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Failing(nil)})
	for _, job := range []string{"eu/order-1", "eu/order-1/charge", "eu/order-2"} {
		_, err := w.Do(t.Context(), job, "charge", intent.POST("bank", "/", nil))
		require.NoError(t, err)
	}
	for id, job := range map[string]string{
		"eu/order-1": "eu/order-1", "eu/order-1/charge": "eu/order-1/charge", "eu/order-1/charge/charge": "eu/order-1/charge",
		"eu/order-2/charge": "eu/order-2", "eu/order-2/refund": "", "eu/order-3/charge": "", "eu": "", "/": "", "": "",
	} {
		timeline, err := jobs.Find(t.Context(), w.Log(), id)
		if job == "" {
			require.ErrorIs(t, err, jobs.ErrNoJob, id)
			continue
		}
		require.NoError(t, err, id)
		require.Equal(t, job, timeline.ID, id)
	}
}
