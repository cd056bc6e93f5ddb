package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// These tests use memstore, because users of this package would otherwise download SQLite. Those
// for the other stores are in cmd/intentctl.

const customerName = "Ferrand"

// customers is a log whose jobs each send a request with personal data.
type customers struct {
	*memstore.Store
	t    *testing.T
	sent int
}

func withCustomers(t *testing.T, opts *memstore.Options, test func(*testing.T, *customers)) {
	synctest.Test(t, func(t *testing.T) { test(t, &customers{Store: memstore.New(opts), t: t}) })
}

// mail runs jobs, for which the service returns result.
func (c *customers) mail(result error, jobs ...string) {
	target := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		c.sent++
		return &receipt.Receipt{Reference: "m_1"}, result
	}}
	for _, job := range jobs {
		_, err := recovery.Send(c.t.Context(), c, intent.POST("mail", "/messages", []byte(customerName)).WithAction(job, "mail"), target, nil)
		require.Equal(c.t, result == nil, err == nil, err)
	}
}

// withData returns the jobs that still have their data.
func (c *customers) withData() (jobs []string) {
	require.NoError(c.t, c.Scan(c.t.Context(), true, func(h store.History) error {
		if slices.ContainsFunc(h.Records, func(r store.Record) bool { return strings.Contains(r.Detail, customerName) }) {
			jobs = append(jobs, h.Job)
		}
		return nil
	}))
	return jobs
}

func (c *customers) requireErased(name string) {
	c.t.Helper()
	kept, err := recovery.Erase(c.t.Context(), c, name)
	require.NoError(c.t, err)
	require.Nil(c.t, kept)
}

func TestEraseMatchesExactly(t *testing.T) {
	withCustomers(t, nil, func(t *testing.T, c *customers) {
		others := []string{"/acme/ann/1", "acme//1", "acme/ANN/1", "acme/ann", "acme/ann.", "acme/ann0", "acme/anna/1"}
		below := []string{"acme/ann/", "acme/ann/1", "acme/ann/2026/1", "acme/ann/z"}
		c.mail(nil, slices.Concat(others, below)...)
		time.Sleep(history.MinRetention)

		for want, names := range map[error][]string{
			intentlog.ErrNotRecorded: {"acme", "acme/", "acme//*", "/*", "//*", "acme/an/*", "acme/a_n/*", "acme/ann/1/*", "acme/ann/1/mail"},
			intent.ErrInvalid:        {"", "*", "acme*", "acme/an*", "acme/*/1", "acme/*/*", "acme/**", "acme/%/*", "acme/ann/* ", "a\x00/*", strings.Repeat("a", 201)},
		} {
			for _, name := range names {
				kept, err := recovery.Erase(t.Context(), c, name)
				require.ErrorIs(t, err, want, name)
				require.NotErrorIs(t, err, store.ErrJobOpen, name)
				require.Nil(t, kept, name)
			}
		}
		require.Len(t, c.withData(), len(others)+len(below))

		c.requireErased("acme/ann/*")
		require.Equal(t, others, c.withData())
		c.requireErased("acme/ann/*")
		c.requireErased("acme/ann")
		require.Equal(t, slices.Concat(others[:3], others[4:]), c.withData())

		c.mail(nil, below...)
		require.Equal(t, len(others)+len(below), c.sent, "a redelivery sends nothing")
	})
}

// The test follows the error's advice until nothing is left.
func TestEraseReturnsKeptJobs(t *testing.T) {
	withCustomers(t, nil, func(t *testing.T, c *customers) {
		ctx := t.Context()
		c.mail(nil, "ann/done", "ann/newer")
		c.mail(errReset, "ann/held")
		c.mail(receipt.ErrPending, "ann/pending")
		_, err := c.Append(ctx, "ann/damaged", store.Head{}, []store.Event{{JobID: "ann/damaged", EventID: "x", Step: 1, Type: store.Started}}, store.Index{})
		require.NoError(t, err)
		h, err := c.Load(ctx, "ann/newer")
		require.NoError(t, err)
		future := h.Records[2].Event
		future.Step = 4
		future.EventID = strings.TrimSuffix(future.EventID, "3") + "4"
		future.Type = "FROM_THE_FUTURE"
		_, err = c.Append(ctx, h.Job, h.Head, []store.Event{future}, store.Index{State: store.Ended})
		require.NoError(t, err)
		time.Sleep(history.MinRetention)
		c.mail(nil, "ann/recent")

		kept, err := recovery.Erase(ctx, c, "ann/*")
		require.Equal(t, []string{"ann/damaged", "ann/held", "ann/newer", "ann/pending", "ann/recent"}, kept)
		require.Equal(t, kept[1:], c.withData())
		require.ErrorIs(t, err, store.ErrJobOpen)
		require.ErrorIs(t, err, store.ErrCorrupt)
		for _, text := range []string{"5 of 6 jobs not erased", "delete --damaged", "a hold with Resolve", "upgrade this program", "try again in 1m1s"} {
			require.ErrorContains(t, err, text)
		}
		require.NotContains(t, err.Error(), "ann/pending", "one job of each kind is enough")

		_, err = recovery.Receipt(ctx, c, "ann/held", "mail")
		held, _ := errors.AsType[*intentlog.HeldError](err)
		require.NoError(t, recovery.Resolve(ctx, c, held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: customerName}))
		require.NoError(t, recovery.Report(ctx, c, "ann/pending", "mail", payouts, []byte(`{"id":"m_1","state":"paid"}`)))
		time.Sleep(history.MinRetention)

		kept, err = recovery.Erase(ctx, c, "ann/*")
		require.Equal(t, []string{"ann/damaged", "ann/newer"}, kept)
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.NotErrorIs(t, err, store.ErrJobOpen, "waiting doesn't help")

		require.NoError(t, errors.Join(c.Purge(ctx, "ann/damaged"), c.Purge(ctx, "ann/newer")))
		c.requireErased("ann/*")
		require.Empty(t, c.withData())
	})
}

func TestEraseStopsWhenStoreFails(t *testing.T) {
	for name, lost := range map[string]bool{"before the write": false, "after the write": true} {
		var calls atomic.Int32
		var mended atomic.Bool
		opts := &memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			switch {
			case op != "Erase" || mended.Load() || calls.Add(1) <= 20:
				return nil, nil
			case lost:
				return nil, errReset
			}
			return errReset, nil
		}}

		withCustomers(t, opts, func(t *testing.T, c *customers) {
			c.mail(errReset, "ann/0-held")
			for i := range 100 {
				c.mail(nil, fmt.Sprint("ann/order-", i))
			}
			time.Sleep(history.MinRetention)

			kept, err := recovery.Erase(t.Context(), c, "ann/*")
			require.ErrorIs(t, err, errReset, name)
			require.NotErrorIs(t, err, store.ErrJobOpen, name)
			require.Len(t, kept, 81, name)
			require.Subset(t, kept, c.withData(), name)
			require.Less(t, calls.Load(), int32(100), name)

			mended.Store(true)
			kept, err = recovery.Erase(t.Context(), c, "ann/*")
			require.ErrorIs(t, err, store.ErrJobOpen, name)
			require.Equal(t, []string{"ann/0-held"}, kept, name)
			require.Equal(t, kept, c.withData(), name)
		})
	}
}

func TestEraseCanceled(t *testing.T) {
	var cancel context.CancelFunc
	opts := &memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
		if op == "JobsBetween" {
			cancel()
		}
		return nil, nil
	}}

	withCustomers(t, opts, func(t *testing.T, c *customers) {
		c.mail(nil, "ann/1", "ann/2")
		time.Sleep(history.MinRetention)

		var ctx context.Context
		ctx, cancel = context.WithCancel(t.Context())
		kept, err := recovery.Erase(ctx, c, "ann/*")
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, []string{"ann/1", "ann/2"}, kept)
	})
}

// Something happens to the job between the read and the write.
func TestEraseWhileJobChanges(t *testing.T) {
	var meanwhile func()
	opts := &memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
		if change := meanwhile; op == "Erase" && change != nil {
			meanwhile = nil
			change()
		}
		return nil, nil
	}}

	withCustomers(t, opts, func(t *testing.T, c *customers) {
		c.mail(nil, "erased", "continued")
		time.Sleep(history.MinRetention)

		meanwhile = func() { c.requireErased("erased") }
		c.requireErased("erased")

		meanwhile = func() {
			_, err := recovery.Record(t.Context(), c, charge.WithAction("continued", "charge"), intentlog.Target{}, nil)
			require.NoError(t, err)
		}
		kept, err := recovery.Erase(t.Context(), c, "continued")
		require.ErrorIs(t, err, store.ErrJobOpen)
		require.Equal(t, []string{"continued"}, kept)
		require.Equal(t, kept, c.withData())
	})
}

func TestEraseThroughWrapper(t *testing.T) {
	withCustomers(t, nil, func(t *testing.T, c *customers) {
		c.mail(nil, "ann/1")
		time.Sleep(history.MinRetention)

		for _, name := range []string{"ann/1", "ann/*", "bob/*"} {
			_, err := recovery.Erase(t.Context(), plain{c}, name)
			require.ErrorIs(t, err, errors.ErrUnsupported)
			require.ErrorContains(t, err, "Unwrap")
		}

		_, err := recovery.Erase(t.Context(), wrapper{wrapper{c}}, "ann/*")
		require.NoError(t, err)
		require.Empty(t, c.withData())
	})
}
