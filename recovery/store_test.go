package recovery_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// plain hides everything but the four methods of a Store.
type plain struct{ store.Store }

// wrapper is like plain, but lets store.As find the other methods.
type wrapper struct{ store.Store }

func (w wrapper) Unwrap() store.Store { return w.Store }

// lossy is a store that has lost the last row of the job "order", and doesn't notice.
type lossy struct{ store.Store }

func withoutLastRow(h store.History) store.History {
	if h.Job == "order" {
		h.Records = h.Records[:len(h.Records)-1]
	}
	return h
}

func (s lossy) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.Store.Load(ctx, job)
	return withoutLastRow(h), err
}

func (s lossy) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return s.Store.Scan(ctx, all, func(h store.History) error { return fn(withoutLastRow(h)) })
}

func TestIncompleteHistory(t *testing.T) {
	log := lossy{memstore.New(nil)}
	record(t, log, order, keys)
	record(t, log, charge.WithAction("other", "charge"), keys)

	decisions, err := recovery.Recover(t.Context(), log, nil, alone)
	require.NoError(t, err)
	require.Equal(t, "[order: HoldUnknown (corrupt_history) other/charge: Retry]", fmt.Sprint(decisions))
	requireHeld(t, log, decisions[0], receipt.ReasonCorruptHistory)

	_, err = recovery.Receipt(t.Context(), log, "order", "charge")
	require.ErrorIs(t, err, store.ErrCorrupt)
	_, err = recovery.Record(t.Context(), log, order, intentlog.Target{Contract: keys}, nil)
	require.ErrorIs(t, err, store.ErrCorrupt)
}

// If the scan finds damage that none of the listed jobs explains, the list may be missing an open
// job.
func TestDamageOutsideListedJobs(t *testing.T) {
	log := memstore.New(&memstore.Options{Fault: func(method, _ string, _ []store.Event) (before, after error) {
		if method == "Scan" {
			return store.ErrCorrupt, nil
		}
		return nil, nil
	}})
	record(t, log, order, keys)

	decisions, err := recovery.Recover(t.Context(), log, nil, alone)
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.Empty(t, decisions)
}

// silent is a store that drops the error of a failed Load.
type silent struct{ store.Store }

func (silent) Load(context.Context, string) (store.History, error) { return store.History{}, nil }

func TestZeroHistoryIsNoAbsence(t *testing.T) {
	_, err := recovery.Receipt(t.Context(), silent{}, "order", "charge")
	require.ErrorIs(t, err, store.ErrCorrupt)
}

func TestPostponeThroughWrapper(t *testing.T) {
	postponed := 0
	inner := memstore.New(&memstore.Options{Fault: func(method, _ string, _ []store.Event) (before, after error) {
		if method == "Postpone" {
			postponed++
		}
		return nil, nil
	}})
	require.ErrorIs(t, record(t, inner, order, keys).Finish(t.Context(), nil, receipt.ErrPending), receipt.ErrPending)

	for want, log := range []store.Store{plain{inner}, wrapper{inner}} {
		_, err := decisionOf(t, log, nil, nil).Apply(t.Context())
		require.ErrorIs(t, err, receipt.ErrPending)
		require.Equal(t, want, postponed)
	}
}
