package pgstore_test

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/passwords"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestEnqueueQuotesNoPassword(t *testing.T) {
	t.Parallel()
	address := logAtVersion(t, 9)
	open(t, asRole(address), pgstore.DefaultSchema) // Open doesn't need the migration.
	c := connect(t, address)
	const minVersion = "SELECT min_version::text FROM intentlog.log"
	before := texts(t, c, minVersion)

	require.NoError(t, pgstore.Migrate(t.Context(), address, nil))
	require.Equal(t, before, texts(t, c, minVersion), "a rollback must still open the log")

	enqueue := func(args ...any) *pgconn.PgError {
		_, err := c.Exec(t.Context(), "SELECT intentlog.enqueue($1, $2, $3, $4, $5, ''::text, $6::text::jsonb)", args...)
		var refusal *pgconn.PgError
		require.ErrorAs(t, err, &refusal, "%q", args)
		return refusal
	}
	for _, text := range passwords.Texts {
		header, err := json.Marshal(map[string]string{text: "1"})
		require.NoError(t, err)

		for _, args := range [][]any{
			{text, "pay", "bank", "POST", "/", "{}"},
			{"order", text, "bank", "POST", "/", "{}"},
			{"order", "pay", text, "POST", "/", "{}"},
			{"order", "pay", "bank", text, "/", "{}"},
			{"order", "pay", "bank", "POST", text, "{}"},
			{"order", "pay", "bank", "POST", "/../" + text, "{}"},
			{"order", "pay", "bank", "POST", "/?" + url.QueryEscape(text+"token"), "{}"},
			{"order", "pay", "bank", "POST", "/", string(header)},
			{text, text, nil, "POST", "/", "{}"},
		} {
			refusal := enqueue(args...)
			passwords.Check(t, refusal.Message+refusal.Detail+refusal.Where)
		}
	}

	passwords.CheckError(t, enqueue("order", "pay", "bank", "POST", "/", `{"Authorization: Bearer hunter2": ""}`))
	require.Contains(t, enqueue("order:17", "pay", "https://app:hunter2@bank", "POST", "/", "{}").Message, "job order:17, action pay or target https://...:")
	require.Contains(t, enqueue("order", "pay", "bank", "POST", "/a b", "{}").Message, "invalid path /a b:")
}

func TestOpenAndMigrateQuoteNoPassword(t *testing.T) {
	address := share(t).Database(t, "UTF8")
	server, err := url.Parse(address)
	require.NoError(t, err)

	// A text without a host must reach the test's server, instead of the machine's default one.
	t.Setenv("PGHOST", server.Hostname())
	t.Setenv("PGPORT", server.Port())
	t.Setenv("PGUSER", "postgres")
	t.Setenv("PGDATABASE", server.Path[1:])

	for _, text := range passwords.Texts {
		_, err = pgstore.Open(t.Context(), text, nil)
		passwords.CheckError(t, err)
		_, err = pgstore.Open(t.Context(), "port=1", &pgstore.Options{Schema: text})
		passwords.CheckError(t, err)
		passwords.CheckError(t, pgstore.Migrate(t.Context(), text, nil))
		passwords.CheckError(t, pgstore.Migrate(t.Context(), "port=1", &pgstore.MigrateOptions{Schema: text}))
		passwords.CheckError(t, pgstore.Migrate(t.Context(), address, &pgstore.MigrateOptions{Role: text}))
	}
}
