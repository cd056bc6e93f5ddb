package pgstore

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/store"
)

// guard is the method by which an append checks that the history still ends where it expects.
type guard int32

const (
	// newJob is for a job's first append. The primary key refuses a second event with step 1.
	newJob guard = iota
	// openJob is for an open job. The append deletes the job's row in open_jobs on the condition
	// that it matches the expected head, and continues only if it deleted a row.
	openJob
	// anyJob also handles an ended job, which has no such row, by reading the last event.
	// [Store.Delete] could remove that event concurrently, so both take an advisory lock on the
	// job. The lock needs its own statement, because a statement doesn't see what was committed
	// while it waited.
	anyJob
)

// guardOf picks the guard that an append most likely needs. A wrong guess only costs time: an
// unnecessary lock if the job is open after all, or a retry if it has ended.
func guardOf(after store.Head, events []store.Event) guard {
	switch {
	case after.Events == 0:
		return newJob
	case events[0].Type == store.Started:
		return anyJob
	}
	return openJob
}

// tagOf returns the hash that represents an event ID in open_jobs. tagSQL computes the same value
// for last_event.event_id.
func tagOf(eventID string) int64 {
	sum := sha256.Sum256(append(make([]byte, 0, 256), eventID...))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

const (
	tagSQL = `('x' || left(encode(sha256(convert_to(last_event.event_id, 'UTF8')), 'hex'), 16))::bit(64)::bigint`

	// endedSQL is the guard for an ended job. If the job's last event has the given step and tag,
	// it returns the commit time for the next event; otherwise it returns no row.
	endedSQL = `SELECT greatest(last_event.commit_ms, {now}) AS ms
FROM (SELECT step, event_id, commit_ms FROM {schema}.job_events WHERE job_id = %[1]s ORDER BY step DESC LIMIT 1) last_event
WHERE last_event.step = %[2]s AND ` + tagSQL + ` = %[3]s AND (SELECT true FROM {schema}.open_jobs WHERE job_id = %[1]s) IS NULL`
)

const lockSQL = `SELECT {server}, pg_advisory_xact_lock(hashtextextended(job, 5811)) FROM unnest($1::text[]) job`

// singleStatements are specialized for a lone append of one or two events, and run twice as fast as
// groupSQL. They are indexed by guard, number of events, and whether the job ends (1) or not (0).
var singleStatements = func() (all [3][3][2]string) {
	for g := range all {
		for n := 1; n <= 2; n++ {
			for ended := range 2 {
				all[g][n][ended] = singleSQL(guard(g), n, ended == 1)
			}
		}
	}
	return all
}()

// singleSQL builds a statement for one append of n events; see [pending.params]. In its WITH list,
// passed yields the commit time if the guard passes, first_event and second_event insert the
// events, and new_entry writes the job's new row in open_jobs.
func singleSQL(g guard, n int, ended bool) string {
	with := `deleted AS (DELETE FROM {schema}.open_jobs WHERE job_id = $1 AND step = $2 AND tag = $3 RETURNING greatest(commit_ms, {now}) AS ms),
passed AS (SELECT ms FROM deleted`
	conflict := ""
	barrier := "NULL"
	switch g {
	case newJob:
		with = "passed AS (SELECT {now} AS ms"
		conflict = " ON CONFLICT DO NOTHING"
		barrier = "CASE WHEN count(*) = 0 THEN {barrier} END" // for other guards, Store.append confirms a refusal
	case anyJob:
		with += " UNION ALL " + fmt.Sprintf(endedSQL, "$1", "$2", "$3")
	}
	types := "text int bigint bigint text text text text bigint bigint " + strings.Repeat("text int text text text bigint bytea bigint ", n)
	sql := "WITH " + declare(types) + with + `),
first_event AS (INSERT INTO {schema}.job_events ({event}) SELECT $1, $2 + 1, $11, $12, $13, $14, $15, $16, $17, $18, ms FROM passed` + conflict + `
  RETURNING commit_ms AS ms)`
	if n == 2 {
		sql += `,
second_event AS (INSERT INTO {schema}.job_events ({event}) SELECT $1, $2 + 2, $19, $20, $21, $22, $23, $24, $25, $26, ms FROM first_event)`
	}
	if !ended {
		sql += fmt.Sprintf(`,
new_entry AS (INSERT INTO {schema}.open_jobs ({entry})
  SELECT $1, $2 + %d, $4, ms, $5, $6, $7, $8, coalesce(nullif($9, 0), ms), {now} + nullif($10, -1) FROM first_event)`, n)
	}
	return sql + "\nSELECT {server}, 1, coalesce(max(ms), 0), " + barrier + " FROM first_event"
}

// shape is the set of cases that the statement for a group has to handle. Leaving out the others
// pays off, because the server initializes every part of a statement on each execution, which costs
// as much as several appends.
type shape uint8

const (
	hasNew    shape = 1 << newJob
	hasOpen   shape = 1 << openJob
	hasAny    shape = 1 << anyJob
	staysOpen shape = hasAny << 1 // at least one job is still open afterward
)

// groupStatements are the statements for groups, indexed by shape.
var groupStatements = func() (all [staysOpen << 1]string) {
	for s := range all {
		all[s] = groupSQL(shape(s))
	}
	return all
}()

// groupSQL builds a statement that appends any number of events to many jobs. Its parameters are
// arrays (see [groupParams]), which it reads by subscript because that is much cheaper than a join.
//
// In its WITH list, deleted is the guard for open jobs. first_event is the guard for new and ended
// jobs, and inserts their first event. passed has a row for each append that passed, with its
// subscript job_pos, its commit time, and the subscript of its next event. other_events inserts the
// remaining events, and new_entry writes the new rows in open_jobs.
func groupSQL(s shape) string {
	const (
		jobPos = `array_position($1, job_id)`
		event  = `$1[job_pos], $16[event_pos], $17[event_pos], $18[event_pos], $19[event_pos], $20[event_pos], $21[event_pos], $22[event_pos], $24[event_pos], $23[event_pos], ms`
	)
	with := declare(headTypes + "int[] int[] int[] bigint[] " + indexTypes + "text[] int[] int[] text[] int[] text[] text[] text[] bigint[] bigint[] bytea[]")
	var passed []string
	if s&(hasOpen|hasAny) != 0 {
		with += `deleted AS (DELETE FROM {schema}.open_jobs WHERE job_id = ANY($14) AND step = $2[` + jobPos + `] AND tag = $3[` + jobPos + `]
  RETURNING ` + jobPos + ` AS job_pos, greatest(commit_ms, (SELECT {now})) AS ms),
`
		passed = append(passed, `SELECT job_pos, ms, $4[job_pos] AS next FROM deleted`)
	}

	if s&(hasNew|hasAny) != 0 {
		ms := `(SELECT {now})`
		if s&hasAny != 0 {
			ms = `CASE $2[job_pos] WHEN 0 THEN ` + ms + ` ELSE (` + fmt.Sprintf(endedSQL, "$1[job_pos]", "$2[job_pos]", "$3[job_pos]") + `) END`
		}
		with += `first_event AS (INSERT INTO {schema}.job_events ({event}) SELECT ` + event + `
  FROM (SELECT job_pos, $4[job_pos] AS event_pos, ` + ms + ` AS ms FROM (SELECT unnest($15) AS job_pos) candidate OFFSET 0) stamped
  WHERE ms IS NOT NULL ON CONFLICT DO NOTHING RETURNING ` + jobPos + ` AS job_pos, commit_ms AS ms),
`
		passed = append(passed, `SELECT job_pos, ms, $4[job_pos] + 1 AS next FROM first_event`)
	}
	with += `passed AS (` + strings.Join(passed, " UNION ALL ") + `),
other_events AS (INSERT INTO {schema}.job_events ({event}) SELECT ` + event + ` FROM (SELECT job_pos, ms, generate_series(next, $5[job_pos]) AS event_pos FROM passed) remaining)`
	if s&staysOpen != 0 {
		with += `,
new_entry AS (INSERT INTO {schema}.open_jobs ({entry})
  SELECT $1[job_pos], $6[job_pos], $7[job_pos], ms, $8[job_pos], $9[job_pos], $10[job_pos], $11[job_pos], coalesce(nullif($12[job_pos], 0), ms), (SELECT {now}) + nullif($13[job_pos], -1)
  FROM passed WHERE $8[job_pos] <> 'ended')`
	}
	return "WITH " + with + `
SELECT {server}, coalesce(job_pos, 0), coalesce(ms, 0), CASE WHEN job_pos IS NULL THEN {barrier} END FROM (SELECT) one LEFT JOIN passed ON true`
}
