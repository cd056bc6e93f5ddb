package main

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

var defaultLogPath = fluss.Path{Database: flussstore.DefaultDatabase, Table: flussstore.DefaultTable}

func newFakeFluss(t *testing.T) (fake *flusstest.Fake, address string) {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true})
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	return fake, "fluss://" + fake.Bootstrap()
}

func TestCreate(t *testing.T) {
	t.Parallel()
	fake, address := newFakeFluss(t)
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{fake.Bootstrap()}})
	describe := func(table string) *fluss.TableInfo {
		opened, err := admin.OpenTable(t.Context(), fluss.Path{Database: flussstore.DefaultDatabase, Table: table})
		require.NoError(t, err)
		return opened.Info()
	}

	require.Contains(t, runAt(t, address, exitFailure, "migrate"), "intentctl create")
	runAt(t, address, exitUsage, "create", "--replicas", "0")
	runAt(t, "intents.db", exitUsage, "create")
	require.Contains(t, runAt(t, address, exitFailure, "list"), "intentctl create")

	runAt(t, address, exitOK, "create", "--buckets", "2", "--retention", "30d", "--sql-tables")
	log := describe(flussstore.DefaultTable)
	require.Equal(t, 2, log.Buckets)
	require.Equal(t, "3", log.Properties["table.replication.factor"])
	require.Equal(t, "720h0m0s", log.Custom["intentlog.retention"])
	runAt(t, address, exitOK, "verify")

	st, err := flussstore.Open(t.Context(), fake.Bootstrap(), nil)
	require.NoError(t, err, "a program needs no ReadRemote")
	require.NoError(t, st.Close())

	require.NoError(t, admin.DropTable(t.Context(), describe("jobs").Path))
	require.Contains(t, runAt(t, address, exitFailure, "create"), "already exists")
	describe("jobs")

	runAt(t, address+"/intentlog.tiered", exitOK, "create", "--read-remote")
	require.NotContains(t, describe("tiered").Properties, "table.log.tiered.local-segments")
}

// The log has lost the retry of a request, which therefore looks unsent.
func TestRestoredOnFluss(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	fake, address := newFakeFluss(t)
	runAt(t, address, exitOK, "create")

	filed := 0
	refusal := receipt.ErrUnprocessed
	desk := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		if refusal != nil {
			return nil, refusal
		}
		filed++
		return nil, nil
	}}
	open := func() *flussstore.Store {
		st, err := flussstore.Open(ctx, fake.Bootstrap(), nil)
		require.NoError(t, err)
		t.Cleanup(func() { _ = st.Close() })
		return st
	}
	send := func(st store.Store, order string) error {
		_, err := recovery.Send(ctx, st, intent.POST("desk", "/", 1).WithAction(order, "file"), desk, nil)
		return err
	}
	recoverAll := func(st store.Store) error {
		decisions, err := recovery.Recover(ctx, st, nil, &recovery.Options{Alone: true, Targets: intentlog.Targets{"desk": desk}})
		for _, d := range decisions {
			claim, applyErr := d.Apply(ctx)
			if claim != nil {
				_, applyErr = claim.Send(ctx)
			}
			err = errors.Join(err, applyErr)
		}
		return err
	}

	st := open()
	require.Error(t, send(st, "order-1"))
	refusal = nil
	end := fake.End(defaultLogPath, 0)
	require.NoError(t, recoverAll(st))
	fake.Truncate(defaultLogPath, 0, end)
	require.ErrorIs(t, recoverAll(st), store.ErrLogRegressed)

	err := recoverAll(open())
	require.Equal(t, 1, filed)
	require.ErrorIs(t, err, store.ErrLogRegressed)

	require.Contains(t, runAt(t, address, exitAttention, "list"), "intentctl restored")
	runAt(t, address, exitOK, "trace", "order-1")
	require.Contains(t, runAt(t, address, exitOK, "restored"), "1 request would be put on hold")
	require.ErrorIs(t, recoverAll(open()), store.ErrLogRegressed, "a dry run changes nothing")

	require.Contains(t, runAt(t, address, exitOK, "restored", "--yes"), "1 request was put on hold")
	require.ErrorAs(t, recoverAll(open()), new(*intentlog.HeldError))
	runAt(t, address, exitOK, "confirm", "order-1", "--by", "ada", "--why", "the desk has it")
	require.NoError(t, send(open(), "order-1"))
	require.Equal(t, 1, filed)
	require.NoError(t, send(open(), "order-2"))
	runAt(t, address, exitOK, "list")
}

// Nothing has run for longer than the TTL, which has removed the first events and all checkpoints.
func TestLogWhoseCheckpointsHaveExpired(t *testing.T) {
	t.Parallel()
	fake, address := newFakeFluss(t)
	runAt(t, address, exitOK, "create", "--retention", "1d")

	filed := 0
	desk := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		filed++
		return nil, nil
	}}
	send := func(order string) error {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), nil)
		if err != nil {
			return err
		}
		_, err = recovery.Send(t.Context(), st, intent.POST("desk", "/", 1).WithAction(order, "file"), desk, nil)
		return errors.Join(err, st.Close())
	}
	require.NoError(t, send("order-1"))

	sideTable := func(purpose string) fluss.Path {
		return fluss.Path{Database: defaultLogPath.Database, Table: fmt.Sprintf("job_events_%d_%s", fake.TableID(defaultLogPath), purpose)}
	}
	for _, table := range []fluss.Path{defaultLogPath, sideTable("checkpoints")} {
		fake.Trim(table, 0, fake.End(table, 0))
	}

	require.ErrorIs(t, send("order-1"), store.ErrCorrupt)
	for _, args := range [][]string{{"restored"}, {"restored", "--yes"}, {"create"}, {"list"}, {"verify"}} {
		out := runAt(t, address, exitFailure, args...)
		assert.Contains(t, out, `the log can't be repaired`, args)
		assert.Contains(t, out, `"Dropping a table"`, args)
		assert.NotContains(t, out, "until this command has succeeded", args)
		assert.NotContains(t, out, "restored --yes", args)
	}
	require.Equal(t, 1, filed)

	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{fake.Bootstrap()}})
	for _, table := range []fluss.Path{sideTable("checkpoints"), sideTable("ended"), sideTable("heartbeats"), defaultLogPath} {
		require.NoError(t, admin.DropTable(t.Context(), table))
	}
	runAt(t, address, exitOK, "create", "--retention", "1d")
	require.NoError(t, send("order-2"))
	require.Equal(t, 2, filed)
}
