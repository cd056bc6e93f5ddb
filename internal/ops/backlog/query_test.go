package backlog_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/test/holds"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestQuery(t *testing.T) {
	testenv.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		require.NoError(t, holds.Fill(t.Context(), log, 3000))
		require.NoError(t, holds.Pending(t.Context(), log, 2000))
		o, err := backlog.ReadOverview(t.Context(), log)
		require.NoError(t, err)
		for _, q := range []struct {
			backlog.Query
			want int
		}{
			{backlog.Query{}, 3000},
			{backlog.Query{Target: "bank"}, 600},
			{backlog.Query{Target: "ban"}, 0},
			{backlog.Query{Auto: new(true)}, 1200},
			{backlog.Query{Auto: new(false)}, 1800},
			{backlog.Query{Reason: "transport"}, 1200},
			{backlog.Query{Reason: "transport", Auto: new(false)}, 600},
			{backlog.Query{Until: time.Now().Add(-36 * time.Hour)}, 1501},
			{backlog.Query{Job: "invoice-1"}, 222},
			{backlog.Query{State: jobs.Waiting}, 0},
			{backlog.Query{State: jobs.Pending, Target: "bank"}, 2000},
			{backlog.Query{State: jobs.Pending, Target: "bank/"}, 2000},
			{backlog.Query{State: jobs.Pending, Target: "bank/tenant-0017"}, 2},
			{backlog.Query{State: jobs.Pending, Target: "bank/tenant-001"}, 0},
			{backlog.Query{State: jobs.Pending, Target: "bank/tenant-001*"}, 20},
		} {
			entries, err := q.Entries(t.Context(), log, 1<<20)
			require.NoError(t, err)
			require.Equal(t, q.want, len(entries), "%+v", q.Query)
			n := 0
			require.NoError(t, q.Each(t.Context(), log, func(table.Row) error { n++; return nil }))
			require.Equal(t, q.want, n)
			page, err := q.List(t.Context(), log, o, 1, false, nil)
			require.NoError(t, err)
			require.Equal(t, q.want, page.Matches)
		}
		top, err := backlog.Query{Target: "bank"}.List(t.Context(), log, o, 3, true, func(int) {})
		require.NoError(t, err)
		var amounts []string
		for _, row := range top.Rows {
			amounts = append(amounts, row.Summary(false).Amount.Value)
		}
		require.Equal(t, []string{"4030.10", "4025.65", "4020.20"}, amounts)
	})
}

func TestGroupsByService(t *testing.T) {
	bank := intentlog.Target{Send: opstest.Lose}
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": bank, "bank:a": bank, "bank/b": bank, "banking/c": bank}})
	require.NoError(t, err)
	defer w.Close()
	for _, target := range []string{"bank", "bank:a", "bank/b", "banking/c"} {
		_, err := w.Do(t.Context(), target, "pay", intent.POST(target, "/", nil))
		require.Error(t, err)
	}
	o, err := backlog.ReadOverview(t.Context(), w.Log())
	require.NoError(t, err)
	got := map[string]string{}
	for _, g := range o.Groups(backlog.Query{}) {
		got[g.Name()] = g.Targets()
		require.Equal(t, g.Jobs, o.Jobs(g.Narrow(backlog.Query{})))
	}
	require.Equal(t, map[string]string{"Bank": "3 targets", "Banking": "banking/c"}, got)
}

// unavailable is a log whose jobs can't be read.
type unavailable struct{ store.WorkerStore }

func (unavailable) View(context.Context, string) (store.History, error) {
	return store.History{}, io.ErrClosedPipe
}

func TestEachLogUnavailable(t *testing.T) {
	log := memstore.New(nil)
	require.NoError(t, holds.Fill(t.Context(), log, 1))
	require.ErrorIs(t, backlog.Query{}.Each(t.Context(), unavailable{log}, func(table.Row) error { return nil }), io.ErrClosedPipe)
}

// listing is a log that counts the index entries that are read from it.
type listing struct {
	store.WorkerStore
	entries int
}

func (l *listing) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	entries, err := l.WorkerStore.List(ctx, f)
	l.entries += len(entries)
	return entries, err
}

// Showing a small group doesn't read the entries of a large one that has the same reason.
func TestGroupFirst(t *testing.T) {
	log := &listing{WorkerStore: memstore.New(nil)}
	require.NoError(t, holds.Fill(t.Context(), log, 500))
	for job, age := range map[string]time.Duration{"old": 100 * time.Hour, "new": 0} {
		started := store.Event{JobID: job, EventID: job + "/1", Attempt: 1, Step: 1, Type: store.Started}
		index := store.Index{State: store.Held, Target: "sms", Reason: "transport", Since: time.Now().Add(-age)}
		_, err := log.Append(t.Context(), job, store.Head{}, []store.Event{started}, index)
		require.NoError(t, err)
	}

	o, err := backlog.ReadOverview(t.Context(), log)
	require.NoError(t, err)
	first, err := o.Groups(backlog.Query{Target: "sms"})[0].First(t.Context(), log, backlog.Query{}, 10)
	require.NoError(t, err)
	require.Len(t, first, 2)
	require.Equal(t, 2, log.entries)
}

// The advice for refused credentials is what the worker does.
func TestAuthAdvice(t *testing.T) {
	testenv.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		var renewed atomic.Bool
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			if !renewed.Load() {
				return nil, errors.Join(receipt.ErrUnprocessed, receipt.ReasonAuth)
			}
			return &receipt.Receipt{}, nil
		}})
		for i := range 50 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("j", i), "pay", intent.POST("bank", "/", nil)))
		}
		go w.Run(t.Context())
		time.Sleep(time.Hour)
		o, err := backlog.ReadOverview(t.Context(), w.Log())
		require.NoError(t, err)
		require.Contains(t, o.Groups(backlog.Query{})[0].Next(), "status 401 are then sent within a minute")
		renewed.Store(true)
		time.Sleep(time.Minute)
		o, err = backlog.ReadOverview(t.Context(), w.Log())
		require.NoError(t, err)
		require.Empty(t, o.Services(), "no job is open")
	})
}
