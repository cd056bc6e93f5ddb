package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// TestMain runs main if the test binary was started as a replica.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "work" {
		main()
		return
	}
	testenv.IOBound(m, 4)
}

// ledger counts effects by service and order, as in "charges order-1". It doesn't count by
// idempotency key, so that it shows a duplicate with another key too.
type ledger map[string]int

// paid returns the ledger in which each of the orders has one charge and one email.
func paid(orders ...string) ledger {
	l := ledger{}
	for _, order := range orders {
		l["charges "+order] = 1
		l["messages "+order] = 1
	}
	return l
}

// A gateway stands between the replicas and the services. It returns the status for a request, such
// as "charges order-1", and calls perform to let it take effect.
type gateway func(request string, perform func()) (status int)

func healthy(_ string, perform func()) int {
	perform()
	return http.StatusOK
}

// world is a database, and the two services.
type world struct {
	*testing.T
	pool        *pgxpool.Pool
	databaseURL string
	servicesURL string

	mu      sync.Mutex
	gateway gateway
	keys    map[string]bool
	ledger  ledger
}

func newWorld(t *testing.T) *world {
	t.Parallel()
	server := pgtest.Run(t, nil)
	w := &world{T: t, databaseURL: server.URL("postgres"), gateway: healthy, keys: map[string]bool{}, ledger: ledger{}}
	require.NoError(t, run(t.Context(), w.databaseURL, []string{"migrate"}))

	var err error
	w.pool, err = pgxpool.New(t.Context(), w.databaseURL)
	require.NoError(t, err)
	t.Cleanup(w.pool.Close)

	services := httptest.NewServer(w)
	t.Cleanup(services.Close)
	w.servicesURL = services.URL
	return w
}

// ServeHTTP serves both services. Only the payment service deduplicates.
func (w *world) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	var body struct{ Order, To string }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		panic(http.ErrAbortHandler)
	}
	request := r.URL.Path[1:] + " " + body.Order + strings.TrimSuffix(body.To, "@example.org")
	key := r.Header.Get("Idempotency-Key")

	w.mu.Lock()
	gateway := w.gateway
	w.mu.Unlock()

	rw.WriteHeader(gateway(request, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if r.URL.Path != "/charges" || !w.keys[key] {
			w.keys[key] = true
			w.ledger[request]++
		}
	}))
}

func (w *world) setGateway(g gateway) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gateway = g
}

// stall makes the services hang at the given requests, before or after their effect, until release
// is called. It reports each of them on the channel.
func (w *world) stall(afterEffect map[string]bool) (stalled <-chan string, release func()) {
	arrived := make(chan string, len(afterEffect))
	released := make(chan struct{})
	release = sync.OnceFunc(func() {
		w.setGateway(healthy)
		close(released)
	})
	w.Cleanup(release)

	w.setGateway(func(request string, perform func()) int {
		after, stalls := afterEffect[request]
		if !stalls {
			return healthy(request, perform)
		}

		status := http.StatusBadGateway
		if after {
			status = healthy(request, perform)
		}
		arrived <- request
		<-released
		return status
	})
	return arrived, release
}

func (w *world) await(stalled <-chan string) {
	for range cap(stalled) {
		select {
		case <-stalled:
		case <-time.After(time.Minute):
			w.Fatal("a request didn't arrive")
		}
	}
}

func (w *world) effects() ledger {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.ledger)
}

func (w *world) insert(orders ...string) {
	for _, order := range orders {
		require.NoError(w, run(w.Context(), w.databaseURL, []string{"insert", order, "1799", order + "@example.org"}))
	}
}

func (w *world) exec(query string) {
	_, err := w.pool.Exec(w.Context(), query)
	require.NoError(w, err)
}

// start starts a replica.
func (w *world) start(name string) *exec.Cmd {
	cmd := exec.CommandContext(w.Context(), os.Args[0], "work")
	cmd.Env = append(os.Environ(), "POD_NAME="+name, "DATABASE_URL="+w.databaseURL, "PAYMENTS_URL="+w.servicesURL, "PAYMENTS_KEY=secret", "MAIL_URL="+w.servicesURL)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	require.NoError(w, cmd.Start())

	w.Cleanup(func() {
		_ = cmd.Wait() // The context has killed it.
		if w.Failed() {
			w.Logf("%s wrote:\n%s", name, &stderr)
		}
	})
	return cmd
}

// kill kills a replica, and makes River see it as it would some minutes later.
func (w *world) kill(replica *exec.Cmd) {
	require.NoError(w, replica.Process.Kill())
	require.Error(w, replica.Wait())
	w.exec("UPDATE river_job SET attempted_at = attempted_at - interval '4 minutes'")
	w.exec("DELETE FROM river_leader")
}

// awaitJobs waits until the query returns want. Meanwhile it cuts River's snoozes and backoffs
// short.
func (w *world) awaitJobs(query string, want ...string) {
	w.Helper()
	require.EventuallyWithT(w, func(t *assert.CollectT) {
		var got []string
		require.NoError(t, w.pool.QueryRow(w.Context(), "SELECT ARRAY("+query+" ORDER BY id)").Scan(&got))
		_, err := w.pool.Exec(w.Context(), "UPDATE river_job SET state = 'available', scheduled_at = now() WHERE state IN ('scheduled', 'retryable')")
		require.NoError(t, err)
		require.ElementsMatch(t, want, got)
	}, 2*time.Minute, 200*time.Millisecond)
}

// These queries return orders.
const (
	// notCompleted adds the state of those that River has canceled or discarded.
	notCompleted = "SELECT args->>'order' || CASE WHEN finalized_at IS NULL THEN '' ELSE ' ' || state END FROM river_job WHERE state <> 'completed'"
	withErrors   = "SELECT args->>'order' FROM river_job WHERE cardinality(errors) > 0"
)

func snoozedLessThan(n int) string {
	return fmt.Sprint("SELECT args->>'order' FROM river_job WHERE finalized_at IS NULL AND coalesce((metadata->>'snoozes')::int, 0) < ", n)
}

// operator returns a worker that sends nothing.
func (w *world) operator() *worker.Worker {
	log, err := pgstore.Open(w.Context(), w.databaseURL, nil)
	require.NoError(w, err)
	w.Cleanup(func() { log.Close() })

	operator, err := worker.Open(w.Context(), log, &worker.Options{WorkerID: "operator"})
	require.NoError(w, err)
	w.Cleanup(func() { operator.Close() })
	return operator
}

// requireEnded checks that the log has no open job, so that Run can't send anything later.
func (w *world) requireEnded() {
	open, err := w.operator().Log().List(w.Context(), store.Filter{})
	require.NoError(w, err)
	require.Empty(w, open)
}

// The replica is killed before and after each effect, and again while it repeats the charges. A
// kill costs each running job an attempt.
func TestKilled(t *testing.T) {
	w := newWorld(t)
	orders := []string{"order-1", "order-2", "order-3", "order-4"}
	w.insert(orders...)
	w.insert("order-2") // a second job for the same order

	// These jobs have used all but one of River's default 25 attempts.
	w.exec("UPDATE river_job SET attempt = 24")

	for _, moments := range []map[string]bool{
		{"charges order-1": false, "charges order-2": true, "messages order-3": false, "messages order-4": true},
		{"charges order-1": true, "charges order-2": false},
	} {
		stalled, release := w.stall(moments)
		replica := w.start("shop-0")
		w.await(stalled)
		w.kill(replica)
		release()
	}

	// The mail service has no keys, so the emails that were in flight wait for an operator.
	w.start("shop-0")
	w.awaitJobs(notCompleted, "order-3", "order-4")
	w.awaitJobs(snoozedLessThan(1))

	operator := w.operator()
	holds, err := operator.Holds(t.Context())
	require.NoError(t, err)
	require.Len(t, holds, 2)
	for _, h := range holds {
		decision := intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "checked at the mail service"}
		if w.effects()["messages "+h.Job] > 0 {
			decision.Verdict = intentlog.Confirm
		}
		require.NoError(t, operator.Resolve(t.Context(), h.ID, decision))
	}

	w.awaitJobs(notCompleted)
	require.Equal(t, paid(orders...), w.effects())
	w.requireEnded()
}

// The payment service is down for more runs than the jobs have attempts, and two orders become
// overdue.
func TestOutage(t *testing.T) {
	const attempts = 2
	const givenUp = "overdue-unsent " + string(rivertype.JobStateCancelled)
	w := newWorld(t)
	w.insert("unsent", "in-doubt", "overdue-unsent", "overdue-in-doubt")
	w.exec(fmt.Sprint("UPDATE river_job SET max_attempts = ", attempts))

	w.setGateway(func(request string, perform func()) int {
		if strings.HasSuffix(request, "unsent") {
			return http.StatusTooManyRequests
		}
		perform()
		return http.StatusServiceUnavailable
	})
	w.start("shop-0")
	w.awaitJobs(snoozedLessThan(1))

	w.exec("UPDATE river_job SET created_at = created_at - interval '7 hours' WHERE args->>'order' LIKE 'overdue%'")
	w.awaitJobs(notCompleted, "unsent", "in-doubt", "overdue-in-doubt", givenUp)
	w.awaitJobs(snoozedLessThan(attempts + 1))

	w.setGateway(healthy)
	w.awaitJobs(notCompleted, givenUp)
	require.Equal(t, paid("unsent", "in-doubt", "overdue-in-doubt"), w.effects())
	w.requireEnded()
}

// A replica is replaced while a charge and an email are in flight. They outlast River's patience,
// but the old replica waits for them, so nothing needs manual review and no job loses an attempt.
func TestDeployment(t *testing.T) {
	testenv.SkipOnWindows(t, "it has no SIGTERM")
	w := newWorld(t)
	w.insert("order-1", "order-2")

	stalled, release := w.stall(map[string]bool{"charges order-1": true, "messages order-2": true})
	old := w.start("shop-v1")
	w.await(stalled)
	require.NoError(t, old.Process.Signal(syscall.SIGTERM))
	w.awaitJobs("SELECT args->>'order' FROM river_job WHERE state = 'running'")

	w.insert("order-3")
	w.start("shop-v2")
	w.awaitJobs(notCompleted, "order-1", "order-2")
	release()
	require.NoError(t, old.Wait())

	w.awaitJobs(notCompleted)
	w.awaitJobs(withErrors)
	require.Equal(t, paid("order-1", "order-2", "order-3"), w.effects())
	w.requireEnded()
}
