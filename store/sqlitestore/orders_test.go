package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// helpDesk is a service without idempotency keys. It counts its tickets.
type helpDesk struct{ tickets atomic.Int32 }

func (d *helpDesk) target() intentlog.Target {
	return intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		d.tickets.Add(1)
		return nil, nil
	}}
}

// fileOrders is one run of a program whose queue delivers the same ten orders each time.
func (d *helpDesk) fileOrders(t *testing.T, path string, opts *Options) error {
	log, err := Open(t.Context(), path, opts)
	if err != nil {
		return err
	}
	return errors.Join(d.fileOrdersIn(t, log), log.Close())
}

// fileOrdersIn files half of the orders through each API.
func (d *helpDesk) fileOrdersIn(t *testing.T, log store.WorkerStore) error {
	ticket := intent.POST("desk", "/tickets", []byte("late parcel"))
	var errs []error
	for i := range 5 {
		_, err := recovery.Send(t.Context(), log, ticket.WithAction(fmt.Sprint("sent-", i), "ticket"), d.target(), nil)
		errs = append(errs, err)
	}

	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"desk": d.target()}})
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	for i := range 5 {
		_, err := w.Do(t.Context(), fmt.Sprint("done-", i), "ticket", ticket)
		errs = append(errs, err)
	}
	require.NoError(t, w.Close())
	return errors.Join(errs...)
}
