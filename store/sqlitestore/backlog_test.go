package sqlitestore_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/alloctest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// brokenDesk accepts requests to /notes, and answers all others with status 500. Each response has
// the given number of bytes.
type brokenDesk struct{ written, read int }

func (d brokenDesk) RoundTrip(req *http.Request) (*http.Response, error) {
	status := http.StatusInternalServerError
	size := d.written
	if req.URL.Path == "/notes" {
		status = http.StatusOK
		size = 100_000
	} else if req.Method == http.MethodGet {
		size = d.read
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(strings.Repeat("x", size)))}, nil
}

// heldBacklog is a SQLite log in which every job has one held action.
type heldBacklog struct {
	path string
	log  *sqlitestore.Store
	opts *recovery.Options
}

func newHeldBacklog(t *testing.T, desk brokenDesk, jobs int, paths []string, body string) heldBacklog {
	b := heldBacklog{path: filepath.Join(t.TempDir(), "intents.db")}
	var err error
	b.log, err = sqlitestore.Open(t.Context(), b.path, &sqlitestore.Options{UnsafeLocation: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.log.Close() }) // A test may have closed it.

	lookup := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		_, err := r.Get(ctx, "/tickets")
		return nil, err
	}
	target := intentlog.Target{Base: "https://desk.example.com", Transport: desk, Contract: receipt.Contract{Lookup: lookup}}
	b.opts = &recovery.Options{Targets: intentlog.Targets{"desk": target}}

	var senders errgroup.Group
	senders.SetLimit(32)
	for i := range jobs {
		senders.Go(func() error {
			for _, path := range paths {
				in := intent.POST("desk", path, map[string]string{"text": body}).WithAction(fmt.Sprint("order-", i), path[1:])
				_, _ = recovery.Send(t.Context(), b.log, in, target, nil) // The passes check that it is held.
			}
			return nil
		})
	}
	require.NoError(t, senders.Wait())
	return b
}

func (b heldBacklog) pass(t *testing.T) []recovery.Decision {
	decisions, err := recovery.Recover(t.Context(), b.log, nil, b.opts)
	require.NoError(t, err)
	return decisions
}

func applyHolds(t *testing.T, decisions []recovery.Decision) (last *intentlog.HeldError) {
	for _, d := range decisions {
		_, err := d.Apply(t.Context())
		require.ErrorAs(t, err, &last)
	}
	return last
}

func TestUnchangedHoldsShareACommit(t *testing.T) {
	const jobs = 200
	b := newHeldBacklog(t, brokenDesk{}, jobs, []string{"/tickets"}, "late")
	applyHolds(t, b.pass(t)) // This records the failed lookups.
	for i := range jobs {
		h, err := b.log.Load(t.Context(), fmt.Sprint("order-", i))
		require.NoError(t, err)
		require.NoError(t, b.log.Postpone(t.Context(), h.Job, h.Events, -time.Hour))
	}

	// The next store starts with an empty write-ahead log, whose size then shows what was written.
	require.NoError(t, b.log.Close())
	var err error
	b.log, err = sqlitestore.Open(t.Context(), b.path, &sqlitestore.Options{UnsafeLocation: true})
	require.NoError(t, err)
	defer b.log.Close()

	decisions := b.pass(t)
	require.Len(t, decisions, jobs)
	begun := time.Now()
	applyHolds(t, decisions)

	wal, err := os.Stat(b.path + "-wal")
	require.NoError(t, err)
	t.Logf("%d bytes", wal.Size())
	require.Less(t, wal.Size(), int64(jobs*1500))

	entries, err := b.log.List(t.Context(), store.Filter{Limit: jobs})
	require.NoError(t, err)
	require.Len(t, entries, jobs)
	for _, e := range entries {
		require.True(t, e.Due.After(begun), "%s is still due", e.Job)
	}
}

func TestDecisionKeepsItsPayloadOnce(t *testing.T) {
	const jobs, payload = 40, 100_000
	for name, row := range map[string]struct {
		desk  brokenDesk
		paths []string
	}{
		"short responses":      {brokenDesk{}, []string{"/tickets"}},
		"a lookup's long page": {brokenDesk{read: 100_000}, []string{"/tickets"}},
		"a hold's long page":   {brokenDesk{written: 50_000}, []string{"/tickets"}},
		"an earlier action":    {brokenDesk{}, []string{"/notes", "/tickets"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newHeldBacklog(t, row.desk, jobs, row.paths, strings.Repeat("y", payload))
			decisions := b.pass(t)
			require.Len(t, decisions, jobs)

			with := alloctest.Live()
			runtime.KeepAlive(decisions)
			each := (with - alloctest.Live()) / jobs
			t.Logf("%d bytes each", each)
			require.Less(t, each, 106_496+10_000, "the allocator rounds the payload up to 106,496 bytes")

			held := applyHolds(t, b.pass(t))
			require.Greater(t, len(held.Intent.Payload), payload)
			require.Len(t, held.Response.Body, row.desk.written)
		})
	}
}

func TestAppliedDecisionDropsItsResponse(t *testing.T) {
	const jobs = 40
	b := newHeldBacklog(t, brokenDesk{}, 0, nil, "")
	w, err := worker.Open(t.Context(), b.log, nil)
	require.NoError(t, err)
	for i := range jobs {
		require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "note", intent.POST("desk", "/notes", []byte("{}"))))
	}
	require.NoError(t, w.Close())

	decisions := b.pass(t)
	require.Len(t, decisions, jobs)
	for _, d := range decisions {
		claim, err := d.Apply(t.Context())
		require.NoError(t, err)
		got, err := claim.Send(t.Context())
		require.NoError(t, err)
		require.Len(t, got.Body, 100_000)
	}

	with := alloctest.Live()
	runtime.KeepAlive(decisions)
	require.Less(t, (with-alloctest.Live())/jobs, 10_000)
}

func TestHoldKeepsItsPayloadOnce(t *testing.T) {
	const jobs = 40
	b := newHeldBacklog(t, brokenDesk{}, jobs, []string{"/tickets"}, strings.Repeat("y", 100_000))
	w, err := worker.Open(t.Context(), b.log, &worker.Options{Targets: b.opts.Targets})
	require.NoError(t, err)
	defer w.Close()

	holds, err := w.Holds(t.Context())
	require.NoError(t, err)
	require.Len(t, holds, jobs)

	with := alloctest.Live()
	runtime.KeepAlive(holds)
	require.Less(t, (with-alloctest.Live())/jobs, 106_496+10_000)
}

// A pass of the loop has just made the lookups, so a Worker on the same log must not repeat them.
func TestWorkerBesideLoopRepeatsNoLookup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const jobs = 20
		b := newHeldBacklog(t, brokenDesk{}, jobs, []string{"/tickets"}, "late")
		applyHolds(t, b.pass(t))
		time.Sleep(24 * time.Hour) // Every check is overdue, and the next one is far off.

		var lookups atomic.Int64
		desk := b.opts.Targets["desk"]
		lookup := desk.Contract.Lookup
		desk.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			lookups.Add(1)
			return lookup(ctx, r)
		}
		w, err := worker.Open(t.Context(), b.log, &worker.Options{Targets: intentlog.Targets{"desk": desk}})
		require.NoError(t, err)
		defer w.Close()
		runFor := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			_ = w.Run(ctx) // It ends with ctx.
		}

		applyHolds(t, b.pass(t))
		runFor(time.Minute)
		require.Zero(t, lookups.Load())

		runFor(24 * time.Hour / 10)
		require.GreaterOrEqual(t, lookups.Load(), int64(jobs))
	})
}

func TestSendWhileScansHoldReaders(t *testing.T) {
	t.Parallel()
	sqltest.SendsDuringScans(t, open(t, filepath.Join(t.TempDir(), "intents.db"), nil), 8)
}
