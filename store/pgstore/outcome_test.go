package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestOnOutcome(t *testing.T) {
	t.Parallel()
	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprintf("pgbouncer=%t", pooled), func(t *testing.T) { testOnOutcome(t, pooled) })
	}
}

func testOnOutcome(t *testing.T, pooled bool) {
	s := share(t)
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE TABLE %[1]q.orders (id text, reference text); GRANT ALL ON %[1]q.orders TO app`, schema))
	var broken error
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: pooled, OnOutcome: func(ctx context.Context, tx pgx.Tx, o pgstore.Outcome) error {
		if broken != nil {
			return broken
		}
		_, err := tx.Exec(ctx, fmt.Sprintf(`INSERT INTO %q.orders VALUES ($1, $2)`, schema), o.Job+"/"+o.Action, o.Receipt.Reference)
		return err
	}})
	require.NoError(t, err)
	defer st.Close()
	paid := func() (n int) {
		require.NoError(t, connect(t, url).QueryRow(t.Context(), fmt.Sprintf(`SELECT count(*) FROM %q.orders WHERE id = 'order-1/charge' AND reference = 'ch_1'`, schema)).Scan(&n))
		return n
	}
	head := put(t, st, "order-1", store.Head{}, 2, store.Active)
	last := events("order-1", head, 1)
	last[0].Type, last[0].ActionID = store.ActionConfirmed, "order-1/charge"
	last[0].Detail = detail.EncodeReceipt("order-1/charge", "", &receipt.Receipt{Reference: "ch_1"})

	broken = errors.New("no such order")
	_, err = st.Append(t.Context(), "order-1", head, last, store.Index{State: store.Ended})
	require.ErrorIs(t, err, broken)
	require.Zero(t, paid())
	h, err := st.Load(t.Context(), "order-1")
	require.NoError(t, err)
	require.Equal(t, head, h.Head, "the receipt is not there without the row")

	broken = nil
	_, err = st.Append(t.Context(), "order-1", head, last, store.Index{State: store.Ended})
	require.NoError(t, err)
	require.Equal(t, 1, paid())
	_, err = st.Append(t.Context(), "order-1", head, last, store.Index{State: store.Ended})
	require.ErrorIs(t, err, store.ErrConflict)
	require.Equal(t, 1, paid())
}

// OnOutcome and the view actions say the same, however an action ends.
func TestOnOutcomeEveryEnding(t *testing.T) {
	t.Parallel()
	s := share(t)
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/declined":
			w.WriteHeader(http.StatusPaymentRequired)
		case "/token":
			fmt.Fprint(w, `{"access_token":"x","expires_in":60}`)
		case "/lost", "/mail/lost":
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer service.Close()
	reported := map[string]string{}
	var calls atomic.Int32
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, OnOutcome: func(_ context.Context, _ pgx.Tx, o pgstore.Outcome) error {
		switch {
		case calls.Add(1) == 1:
			panic("once")
		case o.Confirmed && o.Receipt != nil:
			reported[o.Job] = "confirmed"
		case o.Abandoned:
			reported[o.Job] = "abandoned"
		default:
			reported[o.Job] = "rejected"
		}
		return nil
	}})
	require.NoError(t, err)
	defer st.Close()
	w, err := intentlog.Open(t.Context(), st, &intentlog.Options{Targets: intentlog.Targets{
		"pay":  {Base: service.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}},
		"mail": {Base: service.URL + "/mail", InDoubt: intentlog.AtMostOnce},
	}})
	require.NoError(t, err)
	defer w.Close()
	c := connect(t, url)
	view := func(job string) (outcome string) {
		query := fmt.Sprintf("SELECT outcome FROM %q.actions WHERE job_id = $1 AND action = 'charge'", schema)
		require.NoError(t, c.QueryRow(t.Context(), query, job).Scan(&outcome))
		return outcome
	}
	for job, row := range map[string]struct {
		target, path string
		operator     intentlog.Resolution
		want         string
	}{
		"paid":      {"pay", "/", "", "confirmed"},
		"declined":  {"pay", "/declined", "", "rejected"},
		"found":     {"pay", "/lost", intentlog.Confirm, "confirmed"},
		"not-found": {"pay", "/lost", intentlog.Reject, "rejected"},
		"given-up":  {"mail", "/lost", "", "abandoned"},
	} {
		in := intent.POST(row.target, row.path, nil)
		require.NoError(t, w.Enqueue(t.Context(), job, "charge", in))
		require.Equal(t, "pending", view(job))
		_, err := w.Do(t.Context(), job, "charge", in)
		if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
			require.Equal(t, "held", view(job))
			require.NoError(t, w.Resolve(t.Context(), held.ID, row.operator, "ada", "by the statement"))
		}
		require.Equal(t, row.want, view(job), job)
		require.Equal(t, row.want, reported[job], job)
	}
	_, _ = w.Do(t.Context(), "login", "charge", intent.POST("pay", "/token", nil))
	require.NotContains(t, reported, "login")
}
