package pgstore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// parts are SQL fragments that [expand] substitutes for placeholders such as {now}.
var parts = map[string]string{
	// The function queue_outcome computes the same value, and skips an event with an older
	// commit_ms.
	"now": `(date_part('epoch', statement_timestamp()) * 1000)::bigint`,

	"event": `job_id, step, event_id, attempt, event_type, action_id, payload_digest, emitted_at_ms, detail, checksum, commit_ms`,
	"entry": `job_id, step, tag, commit_ms, state, worker, target, reason, since_ms, due_ms`,

	// Results start with this column, so that an open connection notices a change of its server,
	// even behind a pooler. It has three lines.
	//
	// The first changes after a failover, after a restore, when any process records a loss, and when
	// a reload turns triggers off. The WAL's timeline would survive a restart, but some hosted
	// servers refuse the functions that return it. The other two are the settings with which a
	// reload can lower the durability.
	"server": `(SELECT concat_ws(chr(10),
  concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), {table}::regclass::oid, (SELECT lost_event FROM {schema}.log),
    current_setting('session_replication_role') = 'replica'),
  current_setting('fsync'), current_setting('synchronous_standby_names')))`,

	// A read-only transaction commits immediately, even on the old primary of a split brain, so its
	// result could be stale. This call writes to the WAL, which makes the commit wait for the disk
	// and for synchronous standbys. Only then can the result be trusted.
	"barrier": `{schema}.barrier()`,
}

// settings are the session settings of the store's connections. Most scans are disabled because
// every statement should reach its rows by key. Otherwise a plan cached while a table was empty
// would keep scanning it as it grows.
var settings = map[string]string{
	"synchronous_commit":              "on",
	"client_min_messages":             "warning", // see onNotice
	"lock_timeout":                    "500ms",   // below deadlock_timeout, so that we give way instead of the user's transaction
	"plan_cache_mode":                 "force_generic_plan",
	"enable_seqscan":                  "off",
	"enable_bitmapscan":               "off", // it would lock rows in the order of the heap
	"jit":                             "off",
	"work_mem":                        "16MB", // enough for a group of appends
	"max_parallel_workers_per_gather": "0",
}

// Steps that change settings for the rest of their transaction.
const (
	async              = `SELECT set_config('synchronous_commit', 'off', true)`
	shortLockTimeout   = `SELECT set_config('lock_timeout', '10ms', true)`
	noStatementTimeout = `SELECT set_config('statement_timeout', '0', true)`
)

// declare returns a WITH query whose only purpose is to give the parameters their types. PostgreSQL
// can't infer the type of an unused parameter, or of an array that is only subscripted.
func declare(types string) string {
	var casts []string
	for i, typ := range strings.Fields(types) {
		casts = append(casts, fmt.Sprintf("$%d::%s", i+1, typ))
	}
	return "types AS (SELECT " + strings.Join(casts, ", ") + "),\n"
}

// settingsSQL returns a statement that applies the settings to the session or, if local is true, to
// the current transaction. Behind a pooler they must be local, because other clients share the
// session.
func settingsSQL(timeout string, local bool) string {
	var sql strings.Builder
	fmt.Fprintf(&sql, "SELECT set_config('statement_timeout', '%s', %t)", timeout, local)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&sql, ", set_config('%s', '%s', %t)", name, settings[name], local)
	}
	return sql.String()
}

// text returns a statement with its placeholders expanded for the store's schema.
func (s *Store) text(sql string) string {
	if text, ok := s.texts.Load(sql); ok {
		return text.(string)
	}
	text := expand(sql, s.opts.Schema)
	s.texts.Store(sql, text)
	return text
}

func expand(sql, schema string) string {
	for name, part := range parts {
		sql = strings.ReplaceAll(sql, "{"+name+"}", part)
	}
	table := strings.ReplaceAll(pgx.Identifier{schema, "job_events"}.Sanitize(), "'", "''")
	return qualify(strings.ReplaceAll(sql, "{table}", "'"+table+"'"), schema)
}
