package adopting

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// This file contains the code for invoices in docs/recipes.md and docs/outcomes.md.

func sendInvoice(ctx context.Context, w *worker.Worker, number string, revision, amount int) error {
	job := fmt.Sprintf("invoice/%s/%d", intent.ID(number), revision)
	return w.Job(ctx, job, func(ctx context.Context, j *worker.Job) error {
		invoice := map[string]any{"number": number, "revision": revision, "amount": amount}
		_, err := j.Do(ctx, "send", intent.POST("billing", "/invoices", invoice))
		return err
	})
}

// mailInvoice is the store's OnOutcome.
func mailInvoice(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	if o.Name != "invoice" || o.State != store.OutcomeConfirmed {
		return nil
	}
	email := intent.POST("mail", "/emails", map[string]string{"invoice": o.Receipt.Reference})
	query, args, err := sqlitestore.Enqueue(o.Job, "email", email)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, query, args...)
	return err
}

// startBilling returns a worker, and a function that lists what its service has accepted.
func startBilling(t *testing.T, log store.WorkerStore) (_ *worker.Worker, accepted func() []string) {
	var mu sync.Mutex
	var bodies []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "invalid") {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}

		mu.Lock()
		defer mu.Unlock()
		bodies = append(bodies, string(body))
		fmt.Fprint(w, `{"id":"in_1"}`)
	}))
	t.Cleanup(server.Close)

	target := intentlog.Target{Base: server.URL, Contract: receipt.Contract{Reference: "id", HTTP: receipt.HTTP{FinalStatuses: []int{422}}}}
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"billing": target, "mail": target}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return bodies
	}
}

func TestCorrectedInvoice(t *testing.T) {
	w, accepted := startBilling(t, memstore.New(nil))
	require.NoError(t, sendInvoice(t.Context(), w, "#1001", 1, 100))
	require.NoError(t, sendInvoice(t.Context(), w, "#1001", 1, 90))
	require.Len(t, accepted(), 1)

	require.NoError(t, sendInvoice(t.Context(), w, "#1001", 2, 90))
	require.Equal(t, []string{`{"amount":90,"number":"#1001","revision":2}`}, accepted()[1:])
}

func TestStepEnqueuedFromOutcome(t *testing.T) {
	ctx := t.Context()
	db, err := openDatabase(filepath.Join(t.TempDir(), "shop.db"))
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: mailInvoice})
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })

	w, accepted := startBilling(t, log)
	for _, customer := range []string{"invalid", "ada"} {
		require.NoError(t, w.Enqueue(ctx, customer, "invoice", intent.POST("billing", "/invoices", []string{customer})))
	}
	go w.Run(ctx)

	require.Eventually(t, func() bool { return len(accepted()) == 2 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, []string{`["ada"]`, `{"invoice":"in_1"}`}, accepted())
	_, err = w.Receipt(ctx, "invalid", "email")
	require.ErrorIs(t, err, intentlog.ErrNotRecorded)
}
