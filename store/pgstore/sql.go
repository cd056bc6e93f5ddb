package pgstore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// parts replace the names in braces in a statement.
var parts = map[string]string{
	"now": `(date_part('epoch', statement_timestamp()) * 1000)::bigint`,

	"event": `job_id, step, event_id, attempt, event_type, action_id, payload_digest, emitted_at_ms, detail, checksum, commit_ms`,
	"entry": `job_id, step, tag, commit_ms, state, worker, target, reason, since_ms, due_ms`,

	// Which tables on which timeline: a restore changes the former, a failover the
	// latter.
	"server": `(SELECT left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) || ' ' || {table}::regclass::oid)`,

	// A transaction that writes nothing commits at once, even on the old primary of a
	// split brain. This writes to the WAL, so the commit waits for the disk and for
	// synchronous standbys, and proves what the statement has read.
	"barrier": `pg_logical_emit_message(true, 'intentlog', '')`,
}

// settings are what the store needs of a connection. Its statements reach each table
// by a key. A plan that scans a table because it is empty now would be slow later.
var settings = map[string]string{
	"synchronous_commit":              "on",
	"client_min_messages":             "warning", // see onNotice
	"lock_timeout":                    "500ms",   // below deadlock_timeout, or the server may end the other transaction
	"plan_cache_mode":                 "force_generic_plan",
	"enable_seqscan":                  "off",
	"enable_bitmapscan":               "off", // it would lock rows in the order of the heap
	"jit":                             "off",
	"work_mem":                        "16MB", // a group fits in
	"max_parallel_workers_per_gather": "0",
}

// Steps that change settings for the rest of their transaction.
const (
	async     = `SELECT set_config('synchronous_commit', 'off', true)`
	impatient = `SELECT set_config('lock_timeout', '10ms', true)`
	endless   = `SELECT set_config('statement_timeout', '0', true)`
)

// declare returns a query for a WITH list that gives the parameters their types. PostgreSQL
// can't infer that of an array which is only subscripted, or of a parameter that isn't used.
func declare(types string) string {
	var casts []string
	for i, typ := range strings.Fields(types) {
		casts = append(casts, fmt.Sprintf("$%d::%s", i+1, typ))
	}
	return "types AS (SELECT " + strings.Join(casts, ", ") + "),\n"
}

// settingsSQL applies the settings to a connection, or if local to a transaction: behind
// a pooler, a connection has the settings of its last user.
func settingsSQL(timeout string, local bool) string {
	sql := fmt.Sprintf("SELECT set_config('statement_timeout', '%s', %t)", timeout, local)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		sql += fmt.Sprintf(", set_config('%s', '%s', %t)", name, settings[name], local)
	}
	return sql
}

// text returns the SQL of a statement for the store's schema.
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
