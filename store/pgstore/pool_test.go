package pgstore_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// The hooks of the program's pool can't take away what durability needs.
func TestNewHooksChangeSettings(t *testing.T) {
	t.Parallel()
	s := share(t)
	config, err := pgxpool.ParseConfig("postgres://expired@127.0.0.1:1/none")
	require.NoError(t, err)
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error { // as with a URL from Vault
		current, err := pgx.ParseConfig(asRole(s.URL("postgres")))
		if err == nil {
			*c = *current
		}
		return err
	}
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, "SET synchronous_commit = off; SET client_min_messages = error")
		return err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	st, err := pgstore.New(pool, &pgstore.Options{Schema: migrate(t, s), OnOutcome: func(ctx context.Context, tx pgx.Tx, _ pgstore.Outcome) error {
		_, err := tx.Exec(ctx, "DO $$ BEGIN RAISE WARNING 'synchronous_commit=%', current_setting('synchronous_commit'); END $$")
		return err
	}})
	require.NoError(t, err)
	defer st.Close()
	batch := events("job", store.Head{}, 2)
	batch[1].Type, batch[1].ActionID = store.ActionRejected, "job/charge"
	_, err = st.Append(t.Context(), "job", store.Head{}, batch, store.Index{})
	require.ErrorContains(t, err, "the server warned: synchronous_commit=on")
}
