package pgstore

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/store"
)

// guard is how a statement checks that the writer has seen all events of a job.
type guard int32

const (
	// newJob: the primary key refuses a second first event.
	newJob guard = iota
	// openJob: the append deletes the job's row in open_jobs, provided that the row has
	// the writer's head.
	openJob
	// anyJob: without such a row, the append looks for the last event itself.
	// [Store.Delete] could remove it concurrently, so both lock the job. Locking is a
	// separate statement, because a statement doesn't see what was committed while it
	// waited.
	anyJob
)

// guardOf guesses the guard for an append. Mistaking an open job for an ended one, as
// in a takeover, costs a lock. The opposite mistake costs a retry.
func guardOf(after store.Head, events []store.Event) guard {
	switch {
	case after.Events == 0:
		return newJob
	case events[0].Type == store.Started:
		return anyJob
	}
	return openJob
}

// tagOf returns the short form of an event ID in open_jobs. tagSQL computes it for
// l.event_id.
func tagOf(eventID string) int64 {
	sum := sha256.Sum256(append(make([]byte, 0, 256), eventID...))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

const (
	tagSQL = `('x' || left(encode(sha256(convert_to(l.event_id, 'UTF8')), 'hex'), 16))::bit(64)::bigint`

	// endedSQL returns the time of the next event of a job that has ended, if its last
	// event has a step and a tag.
	endedSQL = `SELECT greatest(l.commit_ms, {now}) AS ms
FROM (SELECT step, event_id, commit_ms FROM {schema}.job_events WHERE job_id = %[1]s ORDER BY step DESC LIMIT 1) l
WHERE l.step = %[2]s AND ` + tagSQL + ` = %[3]s AND (SELECT true FROM {schema}.open_jobs WHERE job_id = %[1]s) IS NULL`
)

const lockSQL = `SELECT {server}, pg_advisory_xact_lock(hashtextextended(j, 5811)) FROM unnest($1::text[]) j`

// alone are the statements for one append of one or two events, by guard, number of
// events and whether the job is over. They take half the time of groupSQL.
var alone = func() (all [3][3][2]string) {
	for g := range all {
		for n := 1; n <= 2; n++ {
			for over := range 2 {
				all[g][n][over] = aloneSQL(guard(g), n, over == 1)
			}
		}
	}
	return all
}()

func aloneSQL(g guard, n int, over bool) string {
	with, conflict, barrier := `d AS (DELETE FROM {schema}.open_jobs WHERE job_id = $1 AND step = $2 AND tag = $3 RETURNING greatest(commit_ms, {now}) AS ms),
g AS (SELECT ms FROM d`, "", "NULL"
	switch g {
	case newJob:
		with, conflict = "g AS (SELECT {now} AS ms", " ON CONFLICT DO NOTHING"
		barrier = "CASE WHEN count(*) = 0 THEN {barrier} END" // Store.append proves the others
	case anyJob:
		with += " UNION ALL " + fmt.Sprintf(endedSQL, "$1", "$2", "$3")
	}
	types := "text int bigint bigint text text text text bigint bigint " + strings.Repeat("text int text text text bigint bytea bigint ", n)
	sql := "WITH " + declare(types) + with + `),
e AS (INSERT INTO {schema}.job_events ({event}) SELECT $1, $2 + 1, $11, $12, $13, $14, $15, $16, $17, $18, ms FROM g` + conflict + `
  RETURNING commit_ms AS ms)`
	if n == 2 {
		sql += `,
e2 AS (INSERT INTO {schema}.job_events ({event}) SELECT $1, $2 + 2, $19, $20, $21, $22, $23, $24, $25, $26, ms FROM e)`
	}
	if !over {
		sql += fmt.Sprintf(`,
i AS (INSERT INTO {schema}.open_jobs ({entry})
  SELECT $1, $2 + %d, $4, ms, $5, $6, $7, $8, coalesce(nullif($9, 0), ms), {now} + nullif($10, -1) FROM e)`, n)
	}
	return sql + "\nSELECT {server}, 1, coalesce(max(ms), 0), " + barrier + " FROM e"
}

// shape is what the statement of a group must cover. The server sets up every part of a
// statement each time it runs, which costs as much as several appends.
type shape uint8

const (
	hasNew  shape = 1 << newJob
	hasOpen shape = 1 << openJob
	hasAny  shape = 1 << anyJob
	goesOn  shape = hasAny << 1 // a job is open afterward
)

// together are the statements for groups, by shape.
var together = func() (all [goesOn << 1]string) {
	for s := range all {
		all[s] = groupSQL(shape(s))
	}
	return all
}()

// groupSQL returns a statement for many jobs, each with any number of events. Its
// parameters are arrays: see groupParams. Subscripts are much cheaper than joins.
//
// w has a row for each append that passed its guard: its subscript k, its commit time,
// and the subscript of its first event that isn't stored yet.
func groupSQL(s shape) string {
	const (
		k     = `array_position($1, job_id)`
		event = `$1[k], $16[r], $17[r], $18[r], $19[r], $20[r], $21[r], $22[r], $24[r], $23[r], ms`
	)
	with := declare(headTypes + "int[] int[] int[] bigint[] " + indexTypes + "text[] int[] int[] text[] int[] text[] text[] text[] bigint[] bigint[] bytea[]")
	var passed []string
	if s&(hasOpen|hasAny) != 0 {
		with += `d AS (DELETE FROM {schema}.open_jobs WHERE job_id = ANY($14) AND step = $2[` + k + `] AND tag = $3[` + k + `]
  RETURNING ` + k + ` AS k, greatest(commit_ms, (SELECT {now})) AS ms),
`
		passed = append(passed, `SELECT k, ms, $4[k] AS next FROM d`)
	}
	if s&(hasNew|hasAny) != 0 {
		ms := `(SELECT {now})`
		if s&hasAny != 0 {
			ms = `CASE $2[k] WHEN 0 THEN ` + ms + ` ELSE (` + fmt.Sprintf(endedSQL, "$1[k]", "$2[k]", "$3[k]") + `) END`
		}
		with += `f AS (INSERT INTO {schema}.job_events ({event}) SELECT ` + event + `
  FROM (SELECT k, $4[k] AS r, ` + ms + ` AS ms FROM (SELECT unnest($15) AS k) m OFFSET 0) m
  WHERE ms IS NOT NULL ON CONFLICT DO NOTHING RETURNING ` + k + ` AS k, commit_ms AS ms),
`
		passed = append(passed, `SELECT k, ms, $4[k] + 1 AS next FROM f`)
	}
	with += `w AS (` + strings.Join(passed, " UNION ALL ") + `),
e AS (INSERT INTO {schema}.job_events ({event}) SELECT ` + event + ` FROM (SELECT k, ms, generate_series(next, $5[k]) AS r FROM w) w)`
	if s&goesOn != 0 {
		with += `,
i AS (INSERT INTO {schema}.open_jobs ({entry})
  SELECT $1[k], $6[k], $7[k], ms, $8[k], $9[k], $10[k], $11[k], coalesce(nullif($12[k], 0), ms), (SELECT {now}) + nullif($13[k], -1)
  FROM w WHERE $8[k] <> 'ended')`
	}
	return "WITH " + with + `
SELECT {server}, coalesce(k, 0), coalesce(ms, 0), CASE WHEN k IS NULL THEN {barrier} END FROM (SELECT) one LEFT JOIN w ON true`
}
