package webhook

import (
	"context"
	"crypto/tls"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// Three processes are killed: in the middle of the fan-out, after the commit, and with a request in
// flight. The test takes 10 to 15 seconds, because that is how long AtLeastOnce waits before it
// resends.
func TestKills(t *testing.T) {
	if event := os.Getenv("WEBHOOK_EVENT"); event != "" {
		runChild(t, event, os.Getenv("WEBHOOK_DB"), os.Getenv("WEBHOOK_URL"))
		return
	}
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	var mu sync.Mutex
	received := map[string]int{}
	barriers := map[string]*proctest.Barrier{
		"fan-out": proctest.NewBarrier(), "committed": proctest.NewBarrier(), "in-flight": proctest.NewBarrier(),
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			barriers[r.URL.Path[1:]].Pass()()
			return
		}

		id, event := verify(t, r)
		job := event + "/" + id
		mu.Lock()
		received[job]++
		isFirst := received[job] == 1
		mu.Unlock()
		if job == "in-flight/ada" && isFirst {
			barriers[event].Pass()()
		}
	}))
	defer server.Close()

	path := filepath.Join(t.TempDir(), "shop.db")
	start := func(event string) *proctest.Child {
		env := []string{"WEBHOOK_EVENT=" + event, "WEBHOOK_DB=" + path, "WEBHOOK_URL=" + server.URL}
		child, err := proctest.Start(env, os.Args[0], "-test.run=^TestKills$")
		require.NoError(t, err)
		t.Cleanup(child.Close)
		return child
	}
	for _, event := range []string{"fan-out", "committed", "in-flight"} {
		defer barriers[event].Open()
		child := start(event)
		require.NoError(t, child.Reached(ctx, barriers[event]))
		require.NoError(t, child.Kill())
	}

	status, stderr, err := start("last").Exited(ctx)
	require.NoError(t, err)
	require.Zero(t, status, stderr)

	mu.Lock()
	defer mu.Unlock()
	for _, id := range []string{"ada", "bob"} {
		require.NotContains(t, received, "fan-out/"+id, "the event was never committed")
		for _, event := range []string{"committed", "in-flight", "last"} {
			require.Contains(t, received, event+"/"+id)
		}
	}
	require.GreaterOrEqual(t, received["in-flight/ada"], 2, "the request without a response must be resent")
}

// runChild publishes an event, and works until no job is open. The event's ID says where it will be
// killed.
func runChild(t *testing.T, event, path, url string) {
	ctx := t.Context()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	awaitKill := func(point string) {
		if event == point {
			(&http.Client{Transport: transport}).Get(url + "/" + point)
		}
	}

	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
	require.NoError(t, err)
	defer db.Close()
	log, err := sqlitestore.New(ctx, db, nil)
	require.NoError(t, err)
	defer log.Close()

	tx, err := db.BeginTx(ctx, nil)
	require.NoError(t, err)
	require.NoError(t, Publish(ctx, tx, event, bodyOf(event), []string{"ada"}))
	awaitKill("fan-out")
	require.NoError(t, Publish(ctx, tx, event, bodyOf(event), []string{"ada", "bob"})) // Repeating one is harmless.
	require.NoError(t, tx.Commit())
	awaitKill("committed")

	opts := Options(func(_ context.Context, id string) (Subscriber, error) {
		return Subscriber{url + "/" + id, secret}, nil
	}, transport)
	opts.TakeoverAfter = 5 * time.Second // A job that the killed process had only leased would wait for a minute.
	w, err := worker.Open(ctx, log, opts)
	require.NoError(t, err)
	defer w.Close()
	go w.Run(ctx)

	for openJobs(t, w) > 0 {
		time.Sleep(50 * time.Millisecond)
	}
}
