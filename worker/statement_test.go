package worker_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// A row of a statement closes a hold only if it agrees with what the log knows about the payout.
func TestStatementAndHolds(t *testing.T) {
	for name, c := range map[string]struct {
		response error
		reported bool   // a webhook then says that po_1 is booked
		booked   string // the ID on the statement
		review   bool
	}{
		"contradicted":     {response: receipt.ErrRejected, reported: true, booked: "po_1", review: true},
		"overdue":          {response: receipt.ErrPending, booked: "po_1"},
		"overdue_other_id": {response: receipt.ErrPending, booked: "po_2", review: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
					Contract: receipt.Contract{Reference: "id", PendingLimit: time.Minute, ParseObject: receipt.ByField("state", map[string]error{"booked": nil})},
					Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
						return &receipt.Receipt{Reference: "po_1"}, c.response
					},
				}}})
				require.NoError(t, err)
				defer w.Close()

				_, _ = w.Do(ctx, "payout-1", "pay", intent.POST("bank", "/payouts", map[string]int{"cents": 500}))
				if c.reported {
					require.NoError(t, w.Report(ctx, "payout-1", "pay", []byte(`{"id":"po_1","state":"booked"}`)))
				}
				time.Sleep(time.Hour)
				_, err = w.RunOnce(ctx)
				require.NoError(t, err)
				_, err = w.Receipt(ctx, "payout-1", "pay")
				require.ErrorAs(t, err, new(*intentlog.HeldError))

				finding, err := compareBooking(ctx, w, "payout-1", c.booked, "500")
				require.NoError(t, err)
				_, err = w.Receipt(ctx, "payout-1", "pay")
				if c.review {
					require.ErrorAs(t, err, new(*intentlog.HeldError))
					require.NotEmpty(t, finding)
				} else {
					require.NoError(t, err)
					require.Empty(t, finding)
				}
			})
		})
	}
}
