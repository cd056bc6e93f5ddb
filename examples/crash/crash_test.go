package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

var update = flag.Bool("update", false, "rewrite the golden file")

// TestMain runs main if the binary was started as a worker.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "worker" {
		main()
		return
	}
	testenv.IOBound(m, 4)
}

func TestRunSQLite(t *testing.T) {
	if !testenv.Unhurried(t) { // else servers start beside it, and its requests could time out
		t.Parallel()
	}
	const golden = "testdata/sqlite.golden"
	var out bytes.Buffer
	err := run(t.Context(), nil, &out)
	if *update {
		require.NoError(t, os.WriteFile(golden, out.Bytes(), 0o644))
	}
	want, rerr := os.ReadFile(golden)
	require.NoError(t, rerr)
	require.Equal(t, string(want), out.String())
	require.NoError(t, err)
}

func TestRunPostgres(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := pgtest.Run(t, nil)
	var out bytes.Buffer
	err := run(t.Context(), []string{"-store", "postgres", "-at", s.URL("postgres")}, &out)
	require.NoError(t, err, out.String())
}

func TestRunFluss(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := flusstest.SharedCluster(t)
	var out bytes.Buffer
	err := run(t.Context(), []string{"-store", "fluss", "-at", c.Bootstrap()}, &out)
	require.NoError(t, err, out.String())
}

func TestRunJSON(t *testing.T) {
	var out bytes.Buffer
	dir := t.TempDir()
	require.NoError(t, run(t.Context(), []string{"-json", "-case", "B2", "-dir", dir}, &out))
	require.Equal(t, `{"case":"B2","decision":"Reconcile","effects_before":1,"effects":1,"computations":1,"sends":1,"log":"sqlite, served","ok":true}`+"\n", out.String())
	require.FileExists(t, dir+"/B2/service.db")
	require.FileExists(t, dir+"/B2/intents.db")
	require.NoError(t, run(t.Context(), []string{"-json", "-case", "B2", "-dir", dir}, &out), "an earlier run's files make no difference")
}

func TestRunInvalidArguments(t *testing.T) {
	for _, args := range [][]string{{"-case", "C"}, {"-store", "paper"}, {"-at", "127.0.0.1:1"}, {"B1"}} {
		require.Error(t, run(t.Context(), args, &bytes.Buffer{}), "%q", args)
	}
}

func TestRunFailedCase(t *testing.T) {
	all := cases
	defer func() { cases = all }()
	c := all[1]
	c.want.effects = 2
	cases = []testCase{c}
	var out bytes.Buffer
	require.ErrorContains(t, run(t.Context(), nil, &out), "1 of 1 cases failed")
	require.Contains(t, out.String(), "FAILED")
}

// newSupervisor opens a supervisor for a case.
func newSupervisor(t *testing.T, c testCase) (context.Context, *supervisor) {
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	t.Cleanup(cancel)
	exe, err := os.Executable()
	require.NoError(t, err)
	s := &supervisor{c: c, exe: exe, dir: t.TempDir(), logs: &logs{kind: "sqlite"}, out: &bytes.Buffer{}}
	t.Cleanup(func() { require.NoError(t, s.close()) })
	require.NoError(t, s.open(ctx))
	return ctx, s
}

// allBarriers returns the barriers that the first process of a job reaches.
func allBarriers() (all []string) {
	for _, event := range []string{store.Started, store.ComputeFinished, store.ActionRequested, store.ActionConfirmed, store.Completed} {
		all = append(all, logging(event), logged(event))
	}
	return append(all, computed, string(fakeservice.Arrived), done)
}

// The worker, and then its recovery, is killed at every barrier. One effect remains.
func TestKillAtEveryBarrier(t *testing.T) {
	t.Parallel()
	type death struct {
		name  string
		kills []string          // the barrier at which each process dies
		fault fakeservice.Fault // of the lookup, from the second process to the last but one
		drop  bool              // the response to the first request is cut off
	}
	var deaths []death
	for _, at := range allBarriers() {
		deaths = append(deaths, death{name: at, kills: []string{at}})
	}
	deaths = append(deaths, death{name: "after a lost response: " + beforeLookup, kills: []string{beforeLookup}, drop: true})
	for _, first := range []string{unsent, done} {
		for _, at := range []string{beforeLookup, afterLookup, logging(store.Started), logged(store.Started), logging(store.Completed), logged(store.Completed)} {
			deaths = append(deaths, death{name: "twice: " + first + ", " + at, kills: []string{first, at}})
		}
	}
	for _, at := range []string{string(fakeservice.Arrived), done, received, logged(store.ActionConfirmed)} {
		deaths = append(deaths, death{name: "twice: " + unsent + ", " + at, kills: []string{unsent, at}})
	}
	for _, at := range []string{logging(store.HoldUnknown), logged(store.HoldUnknown)} {
		deaths = append(deaths, death{name: "held: " + at, kills: []string{done, at}, fault: fakeservice.Unavailable})
	}
	kills := 0
	for _, d := range deaths {
		kills += len(d.kills)
	}
	t.Cleanup(func() { t.Log("workers killed:", kills) })
	for _, d := range deaths {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			ctx, s := newSupervisor(t, testCase{served: true})
			if d.drop {
				s.service.DropNext()
			}
			for i, at := range d.kills {
				p, err := s.start(ctx, at)
				require.NoError(t, err)
				require.NoError(t, p.kill(ctx))
				if i == 0 {
					s.fault(d.fault)
				}
			}
			s.fault(fakeservice.Healthy)
			require.NoError(t, s.finish(ctx), s.out)
			s.check(ctx, t, 1) // every recovery looks the action up before it retries
		})
	}
}

// The worker freezes at each barrier, another one finishes the job, and the first
// resumes. One effect remains.
func TestFreezeAtEveryBarrier(t *testing.T) {
	t.Parallel()
	for _, at := range allBarriers() {
		for name, late := range map[string]bool{"": false, "; late delivery": true} {
			t.Run(at+name, func(t *testing.T) {
				t.Parallel()
				ctx, s := newSupervisor(t, testCase{served: true})
				require.NoError(t, zombie(at, late)(ctx, s), s.out)
				s.check(ctx, t, 2)
			})
		}
	}
}

// If a response proves nothing, the worker looks the action up.
func TestResponsesWithoutCrash(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		before step
		log    string
	}{
		"the first request is reported as a duplicate": {
			func(ctx context.Context, s *supervisor) error {
				_, _, err := s.ledger.Commit(ctx, followUp, []byte(`{"ticket":"ticket-1042","outcome":"needs-followup"}`))
				return err
			},
			requested + confirmed,
		},
		"500 after the effect": {
			func(_ context.Context, s *supervisor) error {
				s.service.FailNext()
				return nil
			},
			requested + found,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, s := newSupervisor(t, testCase{})
			require.NoError(t, script(row.before, finish)(ctx, s), s.out)
			events, err := s.events(ctx)
			require.NoError(t, err)
			require.Equal(t, row.log, typesOf(events))
			s.check(ctx, t, 1)
		})
	}
}

// inDoubtStore is a store that fails every other append with an in-doubt error.
type inDoubtStore struct {
	store.Store
	stores bool // whether the failed append is stored
	n      atomic.Int32
}

func (d *inDoubtStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if d.n.Add(1)%2 == 0 {
		return d.Store.Append(ctx, job, after, events, x)
	}
	if d.stores {
		if _, err := d.Store.Append(ctx, job, after, events, x); err != nil {
			return time.Time{}, err
		}
	}
	return time.Time{}, errors.New("no response")
}

func TestInDoubtAppend(t *testing.T) {
	t.Parallel()
	for name, stores := range map[string]bool{"not_stored": false, "stored": true} {
		for _, at := range []string{"", computed, done} {
			t.Run(name+" "+at, func(t *testing.T) {
				t.Parallel()
				ctx, s := newSupervisor(t, testCase{served: true})
				s.log = &inDoubtStore{Store: s.log, stores: stores}
				if at != "" {
					p, err := s.start(ctx, at)
					require.NoError(t, err)
					require.NoError(t, p.kill(ctx))
				}
				require.NoError(t, s.finish(ctx), s.out)
				s.check(ctx, t, 1)
			})
		}
	}
}

// A service that ignores keys performs both requests. No log can prevent that, so the
// contract must be true.
func TestFreezeWithoutKeys(t *testing.T) {
	ctx, s := newSupervisor(t, testCase{served: true})
	require.NoError(t, s.ledger.IgnoreKeys())
	require.NoError(t, zombie(unsent, false)(ctx, s), s.out)
	require.Contains(t, s.compare(ctx, t), "2 effects of ticket-1042/followup", "and the verdict sees it")
}

// compare returns what is wrong with the log and the ledger.
func (s *supervisor) compare(ctx context.Context, t *testing.T) (found string) {
	events, err := s.events(ctx)
	require.NoError(t, err)
	snap, err := s.ledger.Snapshot(ctx)
	require.NoError(t, err)
	compare(events, snap, func(format string, args ...any) { found += fmt.Sprintf(format, args...) + "\n" })
	return found
}

// check verifies the final state, which doesn't depend on where a worker stopped.
func (s *supervisor) check(ctx context.Context, t *testing.T, mostSends int) {
	events, err := s.events(ctx)
	require.NoError(t, err)
	require.True(t, finished(events), "%s", s.out)
	require.NoError(t, s.finish(ctx))
	again, err := s.events(ctx)
	require.NoError(t, err)
	require.Equal(t, typesOf(events), typesOf(again), "one more process has nothing to do")

	snap, err := s.ledger.Snapshot(ctx)
	require.NoError(t, err)
	require.Empty(t, s.compare(ctx, t))
	require.Len(t, snap.Effects, 1)
	require.LessOrEqual(t, len(snap.Sends()), mostSends, "%s", s.out)
}
