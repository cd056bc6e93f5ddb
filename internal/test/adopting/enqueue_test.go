package adopting

import (
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// An order that the old release has charged is enqueued by SQL, with the same key.
func TestEnqueueKeepsKey(t *testing.T) {
	const body = `{"id":"order-1","amount":1799}`
	charge := intent.POST("payments", "/charges", []byte(body)).WithHeader("Content-Type", "application/json").WithHeader(keyHeader, "charge-order-1")

	check := func(t *testing.T, log store.WorkerStore) {
		payments := &service{hasKeys: true}
		server := httptest.NewServer(payments)
		defer server.Close()
		old := &billing{url: server.URL, client: http.DefaultClient}
		require.NoError(t, old.chargeDirectly(t.Context(), Order{ID: "order-1", Amount: 1799}))

		w, err := openWorker(t.Context(), log, http.DefaultClient, server.URL)
		require.NoError(t, err)
		defer w.Close()
		_, err = w.Do(t.Context(), "order-1", "charge", charge)
		require.NoError(t, err)
		require.Equal(t, map[string]int{"order-1": 1}, payments.ledger())
	}

	t.Run("SQLite", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "log.db")
		log, err := sqlitestore.Open(t.Context(), path, nil)
		require.NoError(t, err)
		defer log.Close()
		db, err := sql.Open("sqlite", path)
		require.NoError(t, err)
		defer db.Close()

		query, args, err := sqlitestore.Enqueue("order-1", "charge", charge)
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), query, args...)
		require.NoError(t, err)
		check(t, log)
	})

	t.Run("PostgreSQL", func(t *testing.T) {
		url := pgtest.Run(t, nil).URL("postgres")
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		log, err := pgstore.Open(t.Context(), url, nil)
		require.NoError(t, err)
		defer log.Close()
		db, err := pgx.Connect(t.Context(), url)
		require.NoError(t, err)
		defer db.Close(t.Context())

		_, err = db.Exec(t.Context(), `SELECT intentlog.enqueue('order-1', 'charge', 'payments', 'POST', '/charges', $1::text, '{"idempotency-key": "charge-order-1"}')`, body)
		require.NoError(t, err)
		check(t, log)
	})
}

// The key travels in the body, so the retry after a 503 has it too, and no header competes with it.
func TestStoredKeyInBody(t *testing.T) {
	seen := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		seen <- r.FormValue("key") + r.Header.Get(keyHeader)
		if len(seen) == 1 {
			rw.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()

	contract := receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{KeyHeader: "-", Check: func(r receipt.Request) error {
		if form, _ := url.ParseQuery(string(r.Intent.Payload)); !form.Has("key") {
			return errors.New("no key")
		}
		return nil
	}}}
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"payments": {Base: server.URL, Contract: contract}}})
	require.NoError(t, err)
	defer w.Close()

	_, err = w.Do(t.Context(), "order-1", "charge", intent.POST("payments", "/charges", url.Values{"key": {"stored"}}))
	require.NoError(t, err)
	require.Equal(t, []string{"stored", "stored"}, []string{<-seen, <-seen})
	_, err = w.Do(t.Context(), "order-2", "charge", intent.POST("payments", "/charges", url.Values{"amount": {"1"}}))
	require.ErrorIs(t, err, intent.ErrInvalid)
}
