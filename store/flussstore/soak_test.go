//go:build linux

package flussstore

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

var soak = flag.Int("soak", 0, "run TestSoak with so many failures of servers; each takes about a minute")

// fakeService is a service that does not deduplicate, and a queue that delivers each job twice.
type fakeService struct {
	mu        sync.Mutex
	effects   map[string]int // by job
	delivered int
	drained   bool
}

func (b *fakeService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(rand.N(100 * time.Millisecond))
	b.mu.Lock()
	defer b.mu.Unlock()
	switch job := r.URL.Path[1:]; {
	case r.Method == http.MethodPost:
		b.effects[job]++
	case job != "":
		fmt.Fprint(w, b.effects[job])
	case !b.drained:
		fmt.Fprint(w, "job-", b.delivered/2)
		b.delivered++
	}
}

func (b *fakeService) done() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.effects)
}

func get(url string) (string, error) {
	resp, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

func pay(ctx context.Context, w *worker.Worker, job string) error {
	_, err := w.Do(ctx, job, "pay", intent.POST("bank", "/"+job, []string{strings.Repeat("x", 1000)}))
	return err
}

// soakWorker opens a worker. It tries until the cluster answers.
func soakWorker(ctx context.Context, id, bootstrap, serviceURL string, remote ReadRemote) (*Store, *worker.Worker) {
	lookup := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		switch n, err := get(serviceURL + "/" + r.Job); {
		case err != nil:
			return nil, err
		case n == "0":
			return nil, receipt.ErrAbsent
		}
		return &receipt.Receipt{Reference: r.Job}, nil
	}
	for ; ; time.Sleep(time.Second) {
		st, err := Open(ctx, bootstrap, &Options{ReadRemote: remote})
		if err != nil {
			slog.Warn("log not opened", "error", err)
			continue
		}
		st.SetCheckpointEvery(100)
		st.SetRunSize(20)
		w, err := worker.Open(ctx, st, &worker.Options{WorkerID: id, TakeoverAfter: 4 * time.Second, Targets: intentlog.Targets{
			"bank": {Base: serviceURL, Timeout: 5 * time.Second, Contract: receipt.Contract{Lookup: lookup, SettlesWithin: 30 * time.Second}},
		}})
		if err == nil {
			return st, w
		}
		slog.Warn("worker not opened", "error", err, "close", st.Close())
	}
}

// consume is a worker's process. It runs until it is killed, or the test has ended.
func consume(ctx context.Context, id, bootstrap, serviceURL, remoteDir string) {
	var remote ReadRemote
	if remoteDir != "" {
		remote = RemoteDir(remoteDir)
	}
	_, w := soakWorker(ctx, id, bootstrap, serviceURL, remote)
	go w.Run(ctx)
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for job, err := get(serviceURL); err == nil; job, err = get(serviceURL) {
				if job == "" || pay(ctx, w, job) != nil {
					time.Sleep(time.Second)
				}
			}
		})
	}
	wg.Wait()
}

// Six workers are killed and frozen while checkpoints are written. Meanwhile, either the three
// servers are killed and frozen too, or segments move to remote storage. Fluss 0.9.1 can't survive
// both: after a change of leader its list of remote segments may have a gap; see "Remote storage"
// in docs/fluss.md.
func TestSoak(t *testing.T) {
	if args := flag.Args(); len(args) == 5 && args[0] == "worker" {
		consume(t.Context(), args[1], args[2], args[3], args[4])
		return
	}
	if *soak == 0 {
		t.Skip("only with -soak")
	}
	t.Run("servers_fail", func(t *testing.T) { runSoak(t, false) })
	t.Run("remote_storage", func(t *testing.T) { runSoak(t, true) })
}

func runSoak(t *testing.T, tiered bool) {
	ctx := t.Context()
	c := flusstest.NewCluster(t, flusstest.ClusterOptions{
		TabletServers: 3, ReplicationFactor: 3, MinISR: 2, QuickStart: true,
		Config: map[string]string{"log.segment.file-size": "128kb", "remote.log.task-interval-duration": "3s", "log.replica.max-lag-time": "10s"},
	})
	var remoteDir string
	var remote ReadRemote
	var remoteReads atomic.Int64
	if tiered {
		remoteDir = c.RemoteDir()
		remote = func(ctx context.Context, f RemoteFile, p []byte, offset int64) (int, error) {
			remoteReads.Add(1)
			return RemoteDir(remoteDir)(ctx, f, p, offset)
		}
	}
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	flusstest.RetryMissedTables(t, func() error {
		st, err := Open(ctx, c.Bootstrap(), &Options{Create: true, Buckets: 8, SQLTables: true, ReadRemote: remote})
		if err == nil {
			return st.Close()
		}
		for _, table := range []string{DefaultTable, eventsTableName, jobsTableName} {
			require.NoError(t, admin.DropTable(ctx, fluss.Path{Database: DefaultDatabase, Table: table}))
		}
		return err
	})

	b := &fakeService{effects: map[string]int{}}
	service := httptest.NewServer(b)
	defer service.Close()
	workers := make([]*proctest.Child, 6)
	kills := 0
	start := func(i int) {
		var err error
		workers[i], err = proctest.Start(nil, os.Args[0], "-test.run=^TestSoak$", "worker", fmt.Sprint("w-", i, "-", rand.N(2)), c.Bootstrap(), service.URL, remoteDir)
		require.NoError(t, err)
		t.Cleanup(workers[i].Close)
	}
	for i := range workers {
		start(i)
	}
	disrupt := func() { // until some more jobs are done
		for goal, began := b.done()+150, time.Now(); b.done() < goal; kills++ {
			require.Less(t, time.Since(began), 4*time.Minute, "no progress")
			two := rand.Perm(len(workers))
			require.NoError(t, workers[two[0]].Stop(ctx))
			time.Sleep(rand.N(8 * time.Second))
			require.NoError(t, workers[two[0]].Continue())
			require.NoError(t, workers[two[1]].Kill())
			start(two[1])
		}
		t.Logf("%s: %d jobs done, %d workers frozen and killed", time.Now().Format(time.TimeOnly), b.done(), kills)
	}
	disrupt()
	for n := range *soak {
		switch s := c.TabletServer(n % 3); {
		case tiered:
			disrupt()
		case n%2 == 0:
			s.Kill()
			disrupt()
			require.NoError(t, s.Restart(ctx))
		default:
			require.NoError(t, syscall.Kill(s.Pid(), syscall.SIGSTOP))
			disrupt()
			require.NoError(t, syscall.Kill(s.Pid(), syscall.SIGCONT))
		}
		disrupt()
	}
	b.mu.Lock()
	b.drained = true
	jobs := (b.delivered + 1) / 2
	b.mu.Unlock()

	st, w := soakWorker(ctx, "last", c.Bootstrap(), service.URL, remote)
	defer st.Close()
	defer w.Close()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		open, err := st.List(ctx, store.Filter{})
		require.NoError(t, err)
		require.Empty(t, open)
	}, 5*time.Minute, time.Second, "the six workers finish all that was recorded")
	recorded := b.done()
	var wg sync.WaitGroup
	for first := range 32 { // the queue delivers all jobs once more
		wg.Go(func() {
			for n := first; n < jobs; n += 32 {
				job := fmt.Sprint("job-", n)
				assert.NoError(t, pay(ctx, w, job))
				effects, _ := get(service.URL + "/" + job)
				assert.Equal(t, "1", effects, job)
			}
		})
	}
	wg.Wait()
	for _, b := range st.buckets {
		next, err := st.newestCheckpoint(ctx, b)
		require.NoError(t, err)
		require.Positive(t, next, "checkpoint of bucket %d", b.id)
		require.NoError(t, st.ended.use(ctx, false, func(t table) error {
			_, err := blockAt(ctx, t, b, runPages)
			return err
		}), "run of bucket %d", b.id)
	}
	// Killed workers leave rows unwritten, but no row is of an event that doesn't count.
	counting := map[string]bool{}
	require.NoError(t, st.Scan(ctx, true, func(h store.History) error {
		for _, r := range h.Records {
			counting[r.EventID] = true
		}
		return nil
	}))
	projected := func() (n int) {
		require.NoError(t, st.sql.events.use(ctx, false, func(events table) error {
			for bucket := range events.Info().Buckets {
				rows, err := events.Scan(ctx, bucket)
				require.NoError(t, err)
				for _, row := range rows {
					require.True(t, counting[row[1].Text], row[1].Text)
				}
				n += len(rows)
			}
			return nil
		}))
		return n
	}
	t.Logf("events_by_id has %d of %d events before its repair", projected(), len(counting))
	require.NoError(t, st.loss(ctx), "a false alarm")
	_, err := st.FillSQLTables(ctx)
	require.NoError(t, err)
	require.Equal(t, len(counting), projected())
	if tiered {
		require.Positive(t, remoteReads.Load())
	}
	t.Logf("%d jobs, %d done by the six workers; %d reads of remote segments", jobs, recorded, remoteReads.Load())
}
