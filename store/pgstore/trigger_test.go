package pgstore_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// logAtVersion returns the superuser's URL of a log that role owns, and that queues outcomes.
func logAtVersion(t *testing.T, version int) string {
	url := share(t).Database(t, "UTF8")
	exec(t, url, "CREATE SCHEMA intentlog AUTHORIZATION "+role)
	for _, m := range pgstore.Migrations("")[1:version] {
		exec(t, asRole(url), m.SQL)
	}
	exec(t, url, "UPDATE intentlog.log SET on_outcome = true")
	return url
}

func TestTriggerQueuesOnlyNewOutcomes(t *testing.T) {
	t.Parallel()
	for _, version := range []int{7, 8, 9} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			url := logAtVersion(t, version)
			sqltest.Confirm(t, open(t, url, pgstore.DefaultSchema), "new")
			exec(t, url, `INSERT INTO intentlog.job_events
				(job_id, step, event_id, attempt, event_type, action_id, payload_digest, emitted_at_ms, detail, checksum, commit_ms)
				SELECT 'old', step, event_id, attempt, event_type, 'old/charge', payload_digest, emitted_at_ms, detail, checksum, commit_ms - 1
				FROM intentlog.job_events WHERE event_type = 'ACTION_CONFIRMED'`)

			require.Equal(t, []string{"new"}, texts(t, connect(t, url), "SELECT job_id FROM intentlog.undelivered_outcomes"))
		})
	}
}

func TestMigrateKeepsTriggerSettings(t *testing.T) {
	t.Parallel()
	const settings = `SELECT concat_ws(' ', tgenabled, proowner, proacl, proconfig, prosecdef)
		FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid WHERE tgname = 'queue_outcome'`

	for _, state := range []string{"ENABLE", "DISABLE", "ENABLE ALWAYS", "ENABLE REPLICA"} {
		t.Run(state, func(t *testing.T) {
			url := logAtVersion(t, 8)
			exec(t, url, "ALTER TABLE intentlog.job_events "+state+" TRIGGER queue_outcome")
			exec(t, url, "ALTER FUNCTION intentlog.queue_outcome() SECURITY DEFINER SET search_path = ''")
			c := connect(t, url)
			before := texts(t, c, settings)

			require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
			require.Equal(t, before, texts(t, c, settings))
			require.NotContains(t, texts(t, c, "SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'queue_outcome'")[0], "commit_ms")
		})
	}
}

func TestMigrateOfTriggerGivesWayToWriter(t *testing.T) {
	t.Parallel()
	url := logAtVersion(t, 8)
	writer := connect(t, url+"&application_name=checkout")
	_, err := writer.Exec(t.Context(), "BEGIN; SELECT intentlog.enqueue('open', 'charge', 'bank', 'POST', '/')")
	require.NoError(t, err)

	done := startMigrate(t.Context(), t, url, "")
	exec(t, url, appendSQL)
	require.ErrorContains(t, <-done, "application 'checkout'); nothing was changed, so run the migration again")

	_, err = writer.Exec(t.Context(), "COMMIT")
	require.NoError(t, err)
	require.NoError(t, pgstore.Migrate(t.Context(), asRole(url), nil))
}
