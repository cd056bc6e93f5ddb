package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// In the statements below, @ is the test's schema.
const (
	ordersSQL = `CREATE TABLE @."Or""ders" (id text, tenant text, paid boolean);
INSERT INTO @."Or""ders" SELECT 'job-' || n, 'acme', false FROM generate_series(0, 9) n;
CREATE TABLE @.plain (id text, note text);
CREATE TABLE @.reminders (id text, tenant text);
INSERT INTO @.reminders VALUES ('job-0', 'globex');
GRANT ALL ON @."Or""ders", @.plain, @.reminders TO app;
ALTER TABLE @.reminders ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON @.reminders USING (tenant = current_setting('app.tenant', true));
ALTER TABLE @."Or""ders" ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON @."Or""ders" USING (tenant = current_setting('app.tenant', true))`

	markPaidSQL = `UPDATE @."Or""ders" SET paid = true WHERE id = $1 AND NOT paid`
	remindSQL   = `UPDATE @.reminders SET id = NULL WHERE id = $1`
	setTenant   = `SET LOCAL app.tenant = 'acme'`
	resetTenant = `SET LOCAL app.tenant = ''`
)

// statement runs sql in one of the ways that pgx offers.
type statement func(ctx context.Context, tx pgx.Tx, sql, job string) error

func viaExec(ctx context.Context, tx pgx.Tx, sql, job string) error {
	_, err := tx.Exec(ctx, sql, job)
	return err
}

func TestOnOutcomeUnderRowSecurity(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sql string
		run statement
	}{
		"Exec":    {markPaidSQL, viaExec},
		"spelled": {"-- name: update x set\nwith t as (select 1) update /* it's */ only " + `@ . "Or""ders" as o set paid = true where id = $1 and not paid`, viaExec},
		"QueryRow": {markPaidSQL + " RETURNING id", func(ctx context.Context, tx pgx.Tx, sql, job string) error {
			if err := tx.QueryRow(ctx, sql, job).Scan(nil); !errors.Is(err, pgx.ErrNoRows) {
				return err
			}
			return nil
		}},
		"batch": {markPaidSQL, func(ctx context.Context, tx pgx.Tx, sql, job string) error {
			var batch pgx.Batch
			batch.Queue(sql, job)
			return tx.SendBatch(ctx, &batch).Close()
		}},
		"nested": {markPaidSQL, func(ctx context.Context, tx pgx.Tx, sql, job string) error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return viaExec(ctx, tx, sql, job) })
		}},
		"prepared": {markPaidSQL, func(ctx context.Context, tx pgx.Tx, sql, job string) error {
			if _, err := tx.Prepare(ctx, "mark", sql); err != nil {
				return err
			}
			_, err := tx.Conn().Exec(ctx, "mark", job)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			shop := newTenantShop(t)
			update := func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
				return c.run(ctx, tx, shop.sql(c.sql), o.Job)
			}

			kept := shop.deliver(t, update)
			require.Len(t, kept, 10)
			require.Contains(t, kept[0].LastError, "row-level security hides that whole table")
			require.NotContains(t, kept[0].LastError, "select")

			// The second update matches no row, the tenant has no reminders, and it is gone when the
			// call returns.
			require.Empty(t, shop.deliver(t, func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
				_, setErr := tx.Exec(ctx, setTenant)
				updateErr := errors.Join(update(ctx, tx, o), update(ctx, tx, o), viaExec(ctx, tx, shop.sql(remindSQL), o.Job))
				_, resetErr := tx.Exec(ctx, resetTenant)
				return errors.Join(setErr, updateErr, resetErr)
			}))
			require.Equal(t, []string{"10"}, texts(t, connect(t, shop.url), shop.sql(`SELECT count(*)::text FROM @."Or""ders" WHERE paid`)))
		})
	}
}

func TestOnOutcomeUpdatesThatMatchNothing(t *testing.T) {
	t.Parallel()
	for name, statements := range map[string][]string{
		"no row security":  {`UPDATE @.plain SET note = 'update @."Or""ders" set'`},
		"locking select":   {`SELECT FROM @."Or""ders" FOR UPDATE`},
		"reset in a batch": {setTenant, `UPDATE @."Or""ders" SET paid = true WHERE false`, resetTenant},
	} {
		t.Run(name, func(t *testing.T) {
			shop := newTenantShop(t)
			require.Empty(t, shop.deliver(t, func(ctx context.Context, tx pgx.Tx, _ store.Outcome) error {
				var batch pgx.Batch
				for _, sql := range statements {
					batch.Queue(shop.sql(sql))
				}
				return tx.SendBatch(ctx, &batch).Close()
			}))
		})
	}
}

func TestOnOutcomeWithTableWithoutTenantsRows(t *testing.T) {
	t.Parallel()
	const (
		setSQL   = `SELECT set_config('app.tenant', 'acme', true), $1::text`
		plainSQL = `UPDATE @.plain SET note = $1`
	)
	for name, c := range map[string]struct {
		statements []string
		kept       int
	}{
		"order first":       {[]string{setSQL, markPaidSQL, remindSQL}, 0},
		"reminders first":   {[]string{setSQL, remindSQL, markPaidSQL}, 0},
		"only reminders":    {[]string{setSQL, remindSQL}, 10},
		"no tenant":         {[]string{markPaidSQL, remindSQL}, 10},
		"unsecured match":   {[]string{plainSQL, markPaidSQL, plainSQL}, 10},
		"order inside WITH": {[]string{"WITH o AS (" + markPaidSQL + ") " + plainSQL, remindSQL}, 10},
		"in one statement":  {[]string{setSQL, "WITH o AS (" + markPaidSQL + ") " + remindSQL}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			shop := newTenantShop(t)
			exec(t, shop.url, shop.sql("INSERT INTO @.plain VALUES ('totals')"))
			require.Len(t, shop.deliver(t, func(ctx context.Context, tx pgx.Tx, o store.Outcome) (err error) {
				for _, sql := range c.statements {
					err = errors.Join(err, viaExec(ctx, tx, shop.sql(sql), o.Job))
				}
				return err
			}), c.kept)
			require.Len(t, texts(t, connect(t, shop.url), shop.sql(`SELECT id FROM @."Or""ders" WHERE NOT paid`)), c.kept)
		})
	}
}

// tenantShop has ten unpaid orders, whose outcomes are undelivered.
type tenantShop struct{ url, schema string }

func newTenantShop(t *testing.T) tenantShop {
	s := share(t)
	shop := tenantShop{s.URL("postgres"), fmt.Sprint("shop", schemas.Add(1))}
	exec(t, shop.url, shop.sql("CREATE SCHEMA @; GRANT USAGE ON SCHEMA @ TO app;"+ordersSQL))
	require.NoError(t, pgstore.Migrate(t.Context(), shop.url, &pgstore.MigrateOptions{Schema: shop.schema, Role: role}))
	exec(t, shop.url, shop.sql("UPDATE @.log SET on_outcome = true"))

	st := open(t, shop.url, shop.schema)
	for i := range 10 {
		sqltest.Confirm(t, st, fmt.Sprint("job-", i))
	}
	require.NoError(t, st.Close())
	return shop
}

func (s tenantShop) sql(text string) string { return strings.ReplaceAll(text, "@", s.schema) }

// deliver passes each outcome to fn, and returns those that remain undelivered.
func (s tenantShop) deliver(t *testing.T, fn func(context.Context, pgx.Tx, store.Outcome) error) []store.UndeliveredOutcome {
	exec(t, s.url, s.sql("UPDATE @.undelivered_outcomes SET due_ms = 0, failures = 0"))
	st, err := pgstore.Open(t.Context(), asRole(s.url), &pgstore.Options{Schema: s.schema, OnOutcome: fn})
	require.NoError(t, err)
	defer st.Close()

	var left []store.UndeliveredOutcome
	require.Eventually(t, func() bool {
		left, err = st.Undelivered(t.Context(), 100)
		return err == nil && !slices.ContainsFunc(left, func(o store.UndeliveredOutcome) bool { return o.Failures == 0 })
	}, time.Minute, 10*time.Millisecond)
	return left
}
