package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker/intenttest"
)

var long = flag.Bool("long", false, "kill replicas for a minute")

// TestMain runs main if the binary was started as a replica.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestDemo(t *testing.T) {
	testenv.Long(t)
	t.Setenv("DATABASE_URL", pgtest.Run(t, nil).URL("postgres"))
	var out strings.Builder
	require.NoError(t, run(t.Context(), nil, &out))
	require.Equal(t, `placing 19 orders on two replicas
19 charges, 19 emails
placed one more order, and killed the replica that was sending its email
the other replica took over: 20 charges, 19 emails
order-19-mail/confirm is held (no_lookup)
an operator checks the mail server's log, and decides to resend the email
final totals: 20 charges, 20 emails
`, out.String())
}

func TestRunNoDatabase(t *testing.T) {
	t.Setenv("DATABASE_URL", "")
	require.ErrorContains(t, run(t.Context(), nil, nil), "docker run")
}

// Two replicas are killed in turn, at random times and during requests, while orders
// arrive. The services count effects by order rather than by idempotency key, so a
// duplicate is detected even if it has a different key.
func TestServeReplicasKilled(t *testing.T) {
	testenv.Long(t)
	server := pgtest.Run(t, nil)
	database := server.URL("postgres")
	require.NoError(t, migrate(t.Context(), database))
	fakes := newFakeServices()
	fakes.delay = func() { <-time.After(time.Duration(rand.IntN(30)) * time.Millisecond) }
	sending := make(chan string)
	fakes.onEmail = func(replica, to string) (delivered bool) {
		select {
		case sending <- replica: // kill this replica, if the next kill is due
		default:
		}
		fakes.delay()
		return to != "order-0" && rand.IntN(20) > 0
	}
	services := httptest.NewServer(fakes)
	defer services.Close()

	duration := 5 * time.Second
	if *long {
		duration = time.Minute
	}
	var mu sync.Mutex
	replicas := map[string]*replica{}
	kills := 0
	begin := func(name string) {
		r, err := startReplica(t.Context(), name, database, services.URL)
		require.NoError(t, err)
		mu.Lock()
		defer mu.Unlock()
		replicas[name] = r
	}
	for _, name := range []string{"shop-0", "shop-1"} {
		begin(name)
	}
	defer func() {
		for _, r := range replicas {
			r.kill()
		}
	}()
	health, err := http.Get(replicas["shop-0"].url + "/healthz")
	require.NoError(t, err)
	require.NoError(t, health.Body.Close())
	require.Equal(t, http.StatusOK, health.StatusCode)
	ctx, stop := context.WithTimeout(t.Context(), duration)
	defer stop()
	var killer sync.WaitGroup
	killer.Go(func() {
		for kills == 0 || ctx.Err() == nil {
			<-time.After(time.Duration(rand.IntN(1000)) * time.Millisecond)
			name := fmt.Sprint("shop-", rand.IntN(2))
			select {
			case name = <-sending:
			case <-time.After(time.Duration(rand.IntN(1000)) * time.Millisecond):
			}
			mu.Lock()
			r := replicas[name]
			mu.Unlock()
			r.kill()
			kills++
			begin(name)
		}
	})
	orders := 0
	for ; orders == 0 || ctx.Err() == nil; orders++ {
		id := fmt.Sprint("order-", orders)
		for placed := false; !placed; { // retry, as a browser would
			mu.Lock()
			r := replicas[fmt.Sprint("shop-", rand.IntN(2))]
			mu.Unlock()
			placed = r.order(t.Context(), order{ID: id, Total: orders, Email: id}) == nil
		}
		<-time.After(10 * time.Millisecond)
	}
	killer.Wait()
	waitCtx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	require.NoError(t, awaitIdle(waitCtx, database))
	for _, r := range replicas { // stop them as a rolling update would
		require.NoError(t, r.cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, r.cmd.Wait())
	}

	db, err := sql.Open("pgx", database)
	require.NoError(t, err)
	defer db.Close()
	var paid int
	require.NoError(t, db.QueryRow("SELECT count(*) FROM orders WHERE state = 'paid'").Scan(&paid))
	require.Equal(t, orders, paid, "the shop knows which orders are paid")
	log, err := pgstore.Open(t.Context(), database, nil)
	require.NoError(t, err)
	defer log.Close()
	open, err := recovery.Recover(t.Context(), log, nil, nil)
	require.NoError(t, err)
	held := map[string]bool{}
	for _, d := range open {
		require.Equal(t, recovery.HoldUnknown, d.Kind, "%s", d)
		held[d.Job] = true
	}
	missing := 0
	fakes.mu.Lock()
	defer fakes.mu.Unlock()
	for n := range orders {
		id := fmt.Sprint("order-", n)
		require.Equal(t, 1, fakes.charges[id], "charges of %s", id)
		require.LessOrEqual(t, fakes.emails[id], 1, "emails of %s", id)
		if fakes.emails[id] == 0 {
			missing++
			require.True(t, held[id+"-mail"], "no email for %s, and it is not held", id)
		}
	}
	t.Logf("%d orders, %d kills, %d holds, %d emails missing", orders, kills, len(held), missing)
	require.Positive(t, kills)
	require.NotEmpty(t, held, "no response was lost")
}

// An order that can never be placed gets neither "accepted" nor "try again".
func TestOrderRefused(t *testing.T) {
	database := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, migrate(t.Context(), database))
	db, err := sql.Open("pgx", database)
	require.NoError(t, err)
	defer db.Close()

	_, err = db.Exec("INSERT INTO orders VALUES ('order-4', 1799, '', 'declined')")
	require.NoError(t, err)

	routes := (&shop{db: db, worker: intenttest.Open(t, nil), logger: slog.Default()}).routes()
	for _, c := range []struct {
		body string
		want int
	}{
		{`{"id":"order-1","total":1799}`, http.StatusAccepted},
		{`{"id":"order-1","total":1799}`, http.StatusAccepted},
		{`{"id":"order-1","total":2599}`, http.StatusConflict},
		{`{"id":"order-2","total":9999999999}`, http.StatusBadRequest},
		{`{"id":"order-3","total":1799,"email":"\u0000"}`, http.StatusBadRequest},
		{`{"id":"order-4","total":1799}`, http.StatusPaymentRequired},
	} {
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(c.body)))
		assert.Equal(t, c.want, w.Code, c.body)
	}
}
