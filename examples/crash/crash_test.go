package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"strings"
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
	// In a long run, the other tests start servers, which could make this one's requests time out.
	if !testenv.Unhurried(t) {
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
	runOnLocalServer(t, "postgres", pgtest.Run(t, nil).URL("postgres"))
}

func TestRunFluss(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	runOnLocalServer(t, "fluss", flusstest.SharedCluster(t).Bootstrap())
}

// runOnLocalServer runs one case with -at. It then runs all cases with the stricter checks that a
// server on this machine allows.
func runOnLocalServer(t *testing.T, kind, server string) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-store", kind, "-at", server, "-case", "recover-timeout-late-effect"}, &out), &out)

	logs, err := newLogFactory(t.Context(), kind, server)
	require.NoError(t, err)
	logs.clock = clockOf(kind, "")

	out.Reset()
	results, err := runCases(t.Context(), allCases(), logs, t.TempDir(), &out)
	require.NoError(t, err, &out)
	require.Zero(t, countFailed(results), &out)
}

func TestRunJSON(t *testing.T) {
	var out bytes.Buffer
	dir := t.TempDir()
	require.NoError(t, run(t.Context(), []string{"-json", "-case", "B2", "-dir", dir}, &out))
	require.Equal(t, `{"case":"B2","decision":"Reconcile","effects_before":1,"effects":1,"computations":1,"sends":1,"log":"sqlite, proxied","ok":true}`+"\n", out.String())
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
	all := workerCases
	defer func() { workerCases = all }()
	c := all[1]
	c.want.effects = 2
	workerCases = []testCase{c}

	var out bytes.Buffer
	require.ErrorContains(t, run(t.Context(), nil, &out), "2 of 2 cases failed")
	require.Equal(t, 2, strings.Count(out.String(), "FAILED: "))
	require.Equal(t, 2, strings.Count(out.String(), "worker-1 is killed"), "a story that fails is told again")
}

func TestRunOneCase(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"B1":                  "Retry",
		"recover-B1":          "Retry",
		"recover-B2":          "Reconcile",
		"recover-no-contract": "HoldUnknown",
	} {
		var out bytes.Buffer
		require.NoError(t, run(t.Context(), []string{"-case", name}, &out), &out)
		require.Contains(t, out.String(), "worker-2 decides "+want)
	}
}

// newSupervisor opens a supervisor for a case.
func newSupervisor(t *testing.T, c testCase) (context.Context, *supervisor) {
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	t.Cleanup(cancel)
	exe, err := os.Executable()
	require.NoError(t, err)
	s := &supervisor{testCase: c, executable: exe, dir: t.TempDir(), logs: &logFactory{kind: "sqlite", clock: commitTime}, out: &bytes.Buffer{}}
	t.Cleanup(func() { require.NoError(t, s.tearDown()) })
	require.NoError(t, s.setUp(ctx))
	return ctx, s
}

func before(eventType string) moment {
	return moment{description: "before appending " + eventType, inLog: beforeAppend(eventType)}
}

func after(eventType string) moment {
	return moment{description: "after appending " + eventType, inLog: afterAppend(eventType)}
}

// allMoments returns every moment that the first worker of a job reaches.
func allMoments() (all []moment) {
	for _, event := range []string{store.Started, store.ComputeFinished, store.ActionRequested, store.ActionConfirmed, store.Completed} {
		all = append(all, before(event), after(event))
	}
	return append(all, awaitingComputation, requestInFlight, awaitingResponse)
}

// Wherever the worker and its successor are killed, there is one effect in the end.
func TestKillAtEveryBarrier(t *testing.T) {
	t.Parallel()
	type death struct {
		kills []moment          // when each worker is killed
		fault fakeservice.Fault // breaks the lookup for all workers but the first and the last
		drop  bool              // the response to the first request is lost
	}
	var deaths []death
	for _, at := range allMoments() {
		deaths = append(deaths, death{kills: []moment{at}})
	}
	deaths = append(deaths, death{kills: []moment{startingLookup}, drop: true})
	for _, first := range []moment{beforeSending, awaitingResponse} {
		for _, at := range []moment{startingLookup, awaitingLookup, before(store.Started), after(store.Started), before(store.Completed), after(store.Completed)} {
			deaths = append(deaths, death{kills: []moment{first, at}})
		}
	}
	for _, at := range []moment{requestInFlight, awaitingResponse, holdingReceipt, after(store.ActionConfirmed)} {
		deaths = append(deaths, death{kills: []moment{beforeSending, at}})
	}
	for _, at := range []moment{before(store.HoldUnknown), after(store.HoldUnknown)} {
		deaths = append(deaths, death{kills: []moment{awaitingResponse, at}, fault: fakeservice.Unavailable})
	}

	kills := 0
	for _, d := range deaths {
		kills += len(d.kills)
	}
	t.Cleanup(func() { t.Log("workers killed:", kills) })
	for _, d := range deaths {
		var name []string
		for _, at := range d.kills {
			name = append(name, at.description)
		}
		t.Run(strings.Join(name, ", then "), func(t *testing.T) {
			t.Parallel()
			ctx, s := newSupervisor(t, testCase{proxyLog: true})
			if d.drop {
				s.service.DropNext()
			}
			for i, at := range d.kills {
				p, err := s.start(ctx, at)
				require.NoError(t, err)
				require.NoError(t, p.kill(ctx))
				if i == 0 {
					s.service.SetFault(d.fault)
				}
			}
			s.service.SetFault(fakeservice.Healthy)
			require.NoError(t, runWorkerToEnd(ctx, s), s.out)
			s.check(ctx, t, 1) // recovery always tries the lookup before it retries
		})
	}
}

// The worker freezes at each barrier, another one finishes the job, and the first
// resumes. There must still be only one effect.
func TestFreezeAtEveryBarrier(t *testing.T) {
	t.Parallel()
	for _, at := range allMoments() {
		for name, late := range map[string]bool{"": false, "; late delivery": true} {
			t.Run(at.description+name, func(t *testing.T) {
				t.Parallel()
				ctx, s := newSupervisor(t, testCase{proxyLog: true})
				require.NoError(t, freezeWorker(at, late)(ctx, s), s.out)
				s.check(ctx, t, 2)
			})
		}
	}
}

// If a response is inconclusive, the worker calls the lookup.
func TestResponsesWithoutCrash(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		before step
		log    string
	}{
		"the first request is reported as a duplicate": {
			func(ctx context.Context, s *supervisor) error {
				_, _, err := s.ledger.Commit(ctx, followUpKey, []byte(`{"ticket":"ticket-1042","outcome":"needs-followup"}`))
				return err
			},
			requested + completed,
		},
		"500 after the effect": {
			func(_ context.Context, s *supervisor) error {
				s.service.FailNext()
				return nil
			},
			requested + reconciled + completed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, s := newSupervisor(t, testCase{})
			require.NoError(t, s.runSteps(ctx, row.before, runWorkerToEnd), s.out)
			events, err := s.events(ctx)
			require.NoError(t, err)
			require.Equal(t, row.log, eventTypes(events))
			s.check(ctx, t, 1)
		})
	}
}

// inDoubtStore is a store that fails every other append with an in-doubt error.
type inDoubtStore struct {
	store.WorkerStore
	stores bool // whether the failed append is stored
	n      atomic.Int32
}

func (d *inDoubtStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if d.n.Add(1)%2 == 0 {
		return d.WorkerStore.Append(ctx, job, after, events, x)
	}
	if d.stores {
		if _, err := d.WorkerStore.Append(ctx, job, after, events, x); err != nil {
			return time.Time{}, err
		}
	}
	return time.Time{}, errors.New("no response")
}

func TestInDoubtAppend(t *testing.T) {
	t.Parallel()
	for name, stores := range map[string]bool{"not_stored": false, "stored": true} {
		for _, at := range []moment{never, awaitingComputation, awaitingResponse} {
			t.Run(name+" "+at.description, func(t *testing.T) {
				t.Parallel()
				ctx, s := newSupervisor(t, testCase{proxyLog: true})
				s.log = &inDoubtStore{WorkerStore: s.log, stores: stores}
				if at != never {
					p, err := s.start(ctx, at)
					require.NoError(t, err)
					require.NoError(t, p.kill(ctx))
				}
				require.NoError(t, runWorkerToEnd(ctx, s), s.out)
				s.check(ctx, t, 1)
			})
		}
	}
}

// A service that ignores keys performs both requests. No log can prevent that, so the
// contract must only declare what the service really does.
func TestFreezeWithoutKeys(t *testing.T) {
	ctx, s := newSupervisor(t, testCase{proxyLog: true})
	require.NoError(t, s.ledger.IgnoreKeys())
	require.NoError(t, freezeWorker(beforeSending, false)(ctx, s), s.out)
	require.Contains(t, s.problems(ctx, t), "the ledger has 2 effects of ticket-1042/followup")
}

// problems returns the invariants that the log and the ledger violate.
func (s *supervisor) problems(ctx context.Context, t *testing.T) []string {
	events, err := s.events(ctx)
	require.NoError(t, err)
	snap, err := s.ledger.Snapshot(ctx)
	require.NoError(t, err)
	return checkInvariants(events, snap, s.logs.clock)
}

// check verifies the final state, which doesn't depend on where a worker stopped.
func (s *supervisor) check(ctx context.Context, t *testing.T, mostSends int) {
	events, err := s.events(ctx)
	require.NoError(t, err)
	require.True(t, hasEvent(events, store.Completed), "%s", s.out)
	require.NoError(t, runWorkerToEnd(ctx, s))
	again, err := s.events(ctx)
	require.NoError(t, err)
	require.Equal(t, eventTypes(events), eventTypes(again), "one more process has nothing to do")

	snap, err := s.ledger.Snapshot(ctx)
	require.NoError(t, err)
	require.Empty(t, s.problems(ctx, t))
	require.Len(t, snap.Effects, 1)
	require.LessOrEqual(t, len(snap.Sends()), mostSends, "%s", s.out)
}
