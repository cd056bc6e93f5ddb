package sqlitestore_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// An order, its charge and its paid flag live in one file. Two shops use it, and are killed
// again and again. In the end the bank has charged each order, no other, and each was marked
// as paid once.
func TestShopKilled(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	var mu sync.Mutex
	charges := map[string]int{} // requests by idempotency key; the bank deduplicates them
	arrived := make(chan struct{})
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		charges[r.Header.Get("Idempotency-Key")]++
		mu.Unlock()
		select {
		case arrived <- struct{}{}:
		default:
		}
	}))
	defer bank.Close()
	path := filepath.Join(t.TempDir(), "shop.db")
	db := openShop(path)
	defer db.Close()
	_, err := db.Exec("CREATE TABLE orders (id TEXT PRIMARY KEY, paid INTEGER NOT NULL DEFAULT 0)")
	require.NoError(t, err)
	exe, err := os.Executable()
	require.NoError(t, err)
	start := func(mode string) *proctest.Child {
		shop, err := proctest.Start([]string{shopVariable + "=" + path}, exe, bank.URL, mode)
		require.NoError(t, err)
		t.Cleanup(shop.Close)
		return shop
	}
	shops := []*proctest.Child{start("sell"), start("sell")}
	kills := testenv.Sample(t, 100)
	for i := range kills {
		for range 1 + rand.N(20) {
			select {
			case <-arrived:
			case <-time.After(time.Minute):
				t.Fatal("no shop charges:", shops[0].Kill(), shops[1].Kill())
			}
		}
		require.NoError(t, shops[i%2].Kill())
		shops[i%2] = start("sell")
	}
	require.NoError(t, shops[0].Kill())
	require.NoError(t, shops[1].Kill())
	start("finish")
	// TakeoverAfter is an hour, so this also shows that the new process waits for nothing. On a
	// slow machine the shops leave a long backlog, so the limit is on a standstill.
	for unpaid := ""; unpaid != "0"; {
		before := unpaid
		require.Eventually(t, func() bool {
			unpaid = query(t, path, "SELECT count(*) FROM orders WHERE paid = 0")
			return unpaid != before
		}, time.Minute, 100*time.Millisecond, "no progress with %s unpaid orders", before)
	}

	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, fmt.Sprint(len(charges), " 1"), query(t, path, "SELECT count(*), max(paid) FROM orders"))
	repeated := 0
	for key, n := range charges {
		require.NoError(t, db.QueryRow("SELECT 1 FROM orders WHERE id || '/charge' = ?", key).Scan(new(int)), key)
		repeated += n - 1
	}
	require.NoError(t, open(t, path, nil).Verify(t.Context()))
	t.Logf("%d kills, %d orders, %d requests repeated under their keys", kills+2, len(charges), repeated)
}

func openShop(path string) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+filepath.ToSlash(path)+"?_pragma=busy_timeout(60000)&"+sqlitetest.Settings)
	check(err)
	return db
}

// runShop is a child process. It takes orders if mode is "sell", and rolls back every fifth.
func runShop(path, bank, mode string) {
	ctx := context.Background()
	db := openShop(path)
	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
		_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = paid + 1 WHERE id = ? AND ?", o.Job, o.State == store.OutcomeConfirmed)
		return err
	}})
	check(err)
	name := fmt.Sprint("shop-", rand.Int64())
	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: name, TakeoverAfter: time.Hour, Targets: intentlog.Targets{
		"bank": {Base: bank, Contract: receipt.Contract{KeyTTL: receipt.Forever}},
	}})
	check(err)
	go func() { check(w.Run(ctx)) }()
	for n := range time.Tick(5 * time.Millisecond) {
		if mode != "sell" {
			continue
		}
		order := fmt.Sprint(name, "-", n.UnixNano())
		query, args, err := sqlitestore.Enqueue(order, "charge", intent.POST("bank", "/charges", map[string]string{"order": order}))
		check(err)
		tx, err := db.Begin()
		check(err)
		_, err = tx.Exec("INSERT INTO orders (id) VALUES (?)", order)
		check(err)
		_, err = tx.Exec(query, args...)
		check(err)
		if rand.N(5) == 0 {
			check(tx.Rollback())
			continue
		}
		check(tx.Commit())
		w.Wake()
	}
}
