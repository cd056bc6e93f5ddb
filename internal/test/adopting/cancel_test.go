package adopting

import (
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// An operator cancels a payment at each stage of its life, and then the queue delivers it again.
func TestCancelPayment(t *testing.T) {
	url := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	log, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	defer log.Close()
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE payments (id text PRIMARY KEY, state text)")
	require.NoError(t, err)

	for id, row := range map[string]struct {
		status  int // of the first delivery's requests; zero if there is no such delivery
		want    error
		state   string
		charges int
	}{
		"not_recorded": {0, nil, "canceled", 0},
		"turned_away":  {429, nil, "canceled", 0},
		"declined":     {402, nil, "canceled", 0},
		"in_doubt":     {503, intentlog.ErrTooLate, "ready", 1},
		"paid":         {200, intentlog.ErrTooLate, "ready", 1},
	} {
		t.Run(id, func(t *testing.T) {
			ctx := t.Context()
			payments := &service{hasKeys: true}
			var isBack atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				if row.status > 200 && !isBack.Load() {
					rw.WriteHeader(row.status)
					return
				}
				payments.ServeHTTP(rw, r)
			}))
			defer server.Close()
			w, err := openWorker(ctx, log, http.DefaultClient, server.URL)
			require.NoError(t, err)
			defer w.Close()

			_, err = db.Exec("INSERT INTO payments VALUES ($1, 'ready')", id)
			require.NoError(t, err)
			if row.status != 0 {
				_ = chargeAfter(ctx, w, Order{ID: id})
			}

			charge := intent.POST("payments", "/charges", Order{ID: id}).WithHeader(keyHeader, "charge-"+id)
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			require.ErrorIs(t, cancelPayment(ctx, tx, w, id, charge), row.want)
			if row.want == nil {
				require.NoError(t, tx.Commit())
			}

			isBack.Store(true)
			_, err = w.RunOnce(ctx, id)
			require.NoError(t, err)
			err = chargeAfter(ctx, w, Order{ID: id})
			require.Equal(t, row.want == nil, errors.Is(err, intentlog.ErrNoEffect), err)
			require.Equal(t, row.charges, payments.ledger()[id])

			var state string
			require.NoError(t, db.QueryRow("SELECT state FROM payments WHERE id = $1", id).Scan(&state))
			require.Equal(t, row.state, state)
		})
	}
}
