package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/intentlog/intentlog/store"
)

// mark identifies an event that this process knows to be committed.
type mark struct {
	job, event string
	step       int32
	commitMS   int64
}

// marks remembers recent events, in order to detect losses after a failover or a restore. A lagging
// standby has all commits up to some point, so if it has the most recent events, it has the earlier
// ones too.
type marks struct {
	mu    sync.Mutex
	wrote [8]mark // a ring buffer, because concurrent commits may be acknowledged out of order
	next  int     // index in wrote
	read  mark    // the latest event that a Load has proved to be on the standbys
}

func (m *marks) written(p *pending) {
	// If the caller overwrote its IDs, the event would seem lost.
	last := mark{strings.Clone(p.job), strings.Clone(p.last().EventID), p.last().Step, p.nowMS}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.wrote[m.next] = last
	m.next = (m.next + 1) % len(m.wrote)
}

func (m *marks) seen(r *store.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.CommitMS > m.read.commitMS {
		m.read = mark{r.JobID, r.EventID, r.Step, r.CommitMS}
	}
}

func (m *marks) all() []mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]mark{m.read}, m.wrote[:]...)
}

// identity describes a server and its log.
type identity struct {
	logID, table string
	durability   Durability
}

// checkServerSQL reads the server's settings and the log's version, and lists the marked events
// that are missing. Events old enough to have been deleted don't count.
const checkServerSQL = `SELECT log_id::text, lost_event, version, min_version, {table}::regclass::oid::text, pg_is_in_recovery(), {server},
  current_setting('default_transaction_isolation'), current_setting('session_replication_role'), current_setting('server_version_num')::int,
  ARRAY(SELECT event FROM unnest($1::text[], $2::int[], $3::text[], $4::bigint[]) AS m(job, step, event, ms)
    WHERE ms > deleted_ms AND NOT EXISTS (SELECT FROM {schema}.job_events WHERE job_id = job AND step = m.step AND event_id = event))
FROM {schema}.log`

// checkServer validates the server of each new connection before its first use.
func (s *Store) checkServer(ctx context.Context, c *pgx.Conn) error {
	var (
		id                      identity
		version, needed, server int
		standby                 bool
		lostEvent, isolated     string
		replicationRole         string
		missing, jobs, events   []string
		steps                   []int32
		times                   []int64
	)
	for _, m := range s.marks.all() {
		jobs = append(jobs, m.job)
		steps = append(steps, m.step)
		events = append(events, m.event)
		times = append(times, m.commitMS)
	}

	if !s.opts.PgBouncer { // apply the settings again, in case the user's hook has changed them
		if _, err := c.Exec(ctx, s.settings); err != nil {
			return err
		}
	}

	const cardinalityViolation = "21000"
	ses := sessionOf(c.PgConn())
	err := c.QueryRow(ctx, expand(checkServerSQL, s.opts.Schema), jobs, steps, events, times).Scan(&id.logID, &lostEvent, &version, &needed, &id.table,
		&standby, &ses.server, &isolated, &replicationRole, &server, &missing)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return emptiedError(s.opts.Schema)
	case hasCode(err, cardinalityViolation): // from the subquery in {server}
		return mergedError(s.opts.Schema)
	case hasCode(err, undefinedColumn):
		return errTooOld
	case err != nil:
		return denied(notFound(err))
	}

	state := parseServer(ses.server)
	id.durability = state.durability
	switch tooWeak := s.checkDurability(state); {
	case server < oldestServer:
		return fmt.Errorf("%w: the server runs PostgreSQL %d: upgrade it to %d or later", store.ErrVersion, server/10000, oldestServer/10000)
	case needed > newestMigration:
		return fmt.Errorf("%w: the log requires migration %d, this program supports %d: upgrade intentlog", store.ErrVersion, needed, newestMigration)
	case version < requiredMigration:
		return fmt.Errorf("%w: the log has migration %d, this program needs %d: run intentctl migrate, or call pgstore.Migrate", store.ErrVersion, version, requiredMigration)
	case standby && s.identity.Load() != nil:
		// A standby answers during a switchover. Calls wait out an outage, but would give up on
		// ErrReadOnly.
		return errors.New("the server is a standby now; promote it, or with several hosts add target_session_attrs=read-write")
	case standby:
		return fmt.Errorf("%w: the server is a standby; with several hosts add target_session_attrs=read-write", store.ErrReadOnly)
	case tooWeak != nil:
		return tooWeak
	case isolated != "read committed":
		return fmt.Errorf("default_transaction_isolation is %q: add default_transaction_isolation=read%%20committed to the URL or, behind a pooler, set it for the role", isolated)
	case replicationRole == "replica":
		// This applies even without Options.OnOutcome, because another process may have set it.
		return errors.New("session_replication_role is replica, which turns off the trigger that queues outcomes for OnOutcome: " +
			"reset it for the role, database or server, and use SET LOCAL in the transactions that need it")
	}

	s.identity.CompareAndSwap(nil, &id)
	first := s.identity.Load()
	switch {
	case first.logID != id.logID: // it never had our events, so it must not be marked as having lost them
		return fmt.Errorf("%w: the server now holds a different log than the one that was opened", store.ErrLogRegressed)
	case len(missing) > 0:
		return s.recordLoss(ctx, c, missing[0])
	case first.table != id.table:
		return fmt.Errorf("%w: its tables were replaced after the log was opened", store.ErrLogRegressed)
	case lostEvent != "" && !s.opts.AllowRegressed:
		return lossError(lostEvent)
	}

	s.noteServer(state.instance)
	return nil
}

// serverState is a parsed value of {server}.
type serverState struct {
	instance   string
	fsync      string
	durability Durability
}

func parseServer(value string) serverState {
	instance, rest, _ := strings.Cut(value, "\n")
	fsync, standbys, _ := strings.Cut(rest, "\n")
	return serverState{instance, fsync, Durability{Standbys: standbysOf(standbys)}}
}

// checkDurability returns an error unless a server's settings meet the store's options.
func (s *Store) checkDurability(server serverState) error {
	switch want := s.opts.Require.Standbys; {
	case server.fsync != "on" && !s.opts.UnsafeNoFsync:
		return fmt.Errorf("%w: the server runs with fsync=%s: turn it on, or set Options.UnsafeNoFsync in tests or if its storage is durable without fsync", store.ErrNotDurableEnough, server.fsync)
	case server.durability.Standbys < want:
		return fmt.Errorf("%w: synchronous_standby_names waits for %d standbys, but Options.Require asks for %d", store.ErrNotDurableEnough, server.durability.Standbys, want)
	}
	return nil
}

// recheckServer validates the value of {server} in a result, which is nil if any server will do.
//
// New settings that still meet the options are simply accepted. Tools such as Patroni rewrite
// synchronous_standby_names routinely, and failing an append for that could cost a review.
func (s *Store) recheckServer(ses *session, value []byte) error {
	if value == nil || string(value) == ses.server {
		return nil
	}

	now := parseServer(string(value))
	if now.instance != parseServer(ses.server).instance {
		return errMoved
	}
	if err := s.checkDurability(now); err != nil {
		return err
	}
	ses.server = string(value)
	return nil
}

// hasCode reports whether err is a server error with one of the given SQLSTATE codes.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}

const undefinedColumn = "42703"

// errTooOld is the error for a log from before the oldest format that the migrations know. Migration
// 4 fails with the same words, and the code tooOld.
var errTooOld = fmt.Errorf("%w: the log is too old to upgrade, because it was written by a version from before 2026-12-27: "+
	"finish its jobs with that version, and start a new log in another schema once they can no longer be redelivered", store.ErrVersion)

const tooOld = "IL001"

// notFound converts an error about missing tables to [store.ErrNotFound]. Restoring comes first in
// its advice, because Migrate would replace a lost log with an empty one.
func notFound(err error) error {
	const undefinedTable, undefinedSchema = "42P01", "3F000"
	if hasCode(err, undefinedTable, undefinedSchema) {
		return fmt.Errorf("%w: if this program has sent requests before, check the URL and the schema, or restore the log's schema, which a dump with -n public omits; "+
			"otherwise run intentctl migrate or call pgstore.Migrate, which starts a log that doesn't know what was sent: %w", store.ErrNotFound, err)
	}
	return err
}

// emptiedError returns the error for a log whose tables exist, but which has lost the row that
// identifies it. That row is never added again, because the log has probably lost its events too,
// and would send their requests a second time.
//
// Row-level security can make an intact table look the same, so that cause comes first. The advice
// isn't to disable it, because it may be all that keeps other roles out of a shared schema.
//
// The order of the advice matters. An append can be stored in an emptied log even though its call
// fails. Its rows would then make the restore of the events fail, while that of this row succeeds.
func emptiedError(schema string) error {
	return fmt.Errorf("%w: table %s is empty, or its row is hidden: if row-level security is on for the log's tables, give this role a policy for all of their rows; "+
		"after a TRUNCATE or a dump without data, stop all workers, empty the log's other tables, restore the rows in one transaction, and run intentctl restored; "+
		"or, if the database is disposable, run %s and migrate again, which drops everything in that schema, and starts a log that doesn't know what was sent",
		store.ErrNotFound, qualify("{schema}.log", schema), qualify("DROP SCHEMA {schema} CASCADE", schema))
}

// mergedError returns the error for a database that was migrated, and then got another log's rows.
//
// Deleting one row of log isn't enough. If a program has already used the new log, the two may have
// a job ID in common. The copy of all events then fails, while that of this row succeeds.
func mergedError(schema string) error {
	return fmt.Errorf("%w: table %s has several rows, as when a log's data is copied into a database that was already migrated; "+
		"don't just delete a row, because the copy of the events may have failed: stop all workers, back up this database, "+
		"note any jobs that are missing from the original log or got further here (compare the views jobs and actions, and the table undelivered_outcomes), "+
		"empty all of the log's tables, restore just those tables in one transaction, run intentctl restored, "+
		"and finish the noted jobs by hand, because the log won't know what they did here, and would send it again if you redelivered them",
		store.ErrNotFound, qualify("{schema}.log", schema))
}

// denied adds a hint to a permission error.
func denied(err error) error {
	if !hasCode(err, "42501") {
		return err
	}

	hint := "grant the privileges with MigrateOptions.Role, or intentctl migrate --role"

	// Reading needs the function barrier too, and --role would let a read-only role write.
	if strings.Contains(err.Error(), "barrier") {
		hint += "; if this role should only read the log, grant it just EXECUTE on the function barrier instead"
	}
	return fmt.Errorf("%w: %s", err, hint)
}
