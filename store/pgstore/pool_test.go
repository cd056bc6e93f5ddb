package pgstore_test

import (
	"context"
	"fmt"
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
	schema := migrate(t, s)
	exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE FUNCTION %[1]q.tell() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN RAISE WARNING 'synchronous_commit=%%', current_setting('synchronous_commit'); RETURN NULL; END $$;
		CREATE TRIGGER tell AFTER INSERT ON %[1]q.job_events EXECUTE FUNCTION %[1]q.tell()`, schema))
	st, err := pgstore.New(t.Context(), pool, &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()
	err = add(t.Context(), st, "job", store.Head{})
	require.ErrorContains(t, err, "the server warned: synchronous_commit=on")
}

func TestNewRefusesPoolFromNew2(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	pool, err := pgxpool.New2(t.Context(), url, pgxpool.Options{})
	require.NoError(t, err)
	defer pool.Close()

	schema := migrate(t, s)
	_, err = pgstore.New(t.Context(), pool, &pgstore.Options{Schema: schema})
	require.ErrorContains(t, err, "pgstore.Open")
	open(t, url, schema)
}
