package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/intentlog/intentlog/store"
)

// mark is an event that the log must still have.
type mark struct {
	job, event string
	step       int32
	commitMS   int64
}

// marks show after a failover or a restore whether the end of the log is missing. An
// asynchronous standby has all commits up to some point, so the last ones are enough.
type marks struct {
	mu    sync.Mutex
	wrote [8]mark // of this process; concurrent commits may be acknowledged out of order
	next  int     // index in wrote
	read  mark    // the latest event that a Load has proved to be on the standbys
}

func (m *marks) written(p *pending) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wrote[m.next] = mark{p.job, p.last().EventID, p.last().Step, p.nowMS}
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

// identity is what a server says of the log, and of itself.
type identity struct {
	logID, table string
	durability   Durability
}

// greetSQL also asks whether events are missing. An event that was deleted is not.
const greetSQL = `SELECT log_id::text, version, min_version, {table}::regclass::oid::text, pg_is_in_recovery(),
  CASE WHEN NOT pg_is_in_recovery() THEN {server} ELSE '' END,
  current_setting('fsync'), current_setting('synchronous_standby_names'),
  current_setting('default_transaction_isolation'), current_setting('server_version_num')::int,
  ARRAY(SELECT event FROM unnest($1::text[], $2::int[], $3::text[], $4::bigint[]) AS m(job, step, event, ms)
    WHERE ms > deleted_ms AND NOT EXISTS (SELECT FROM {schema}.job_events WHERE job_id = job AND step = m.step AND event_id = event))
FROM {schema}.log`

// greet looks at the server behind each new connection before anything is asked of
// it.
func (s *Store) greet(ctx context.Context, c *pgx.Conn) error {
	var (
		id                        identity
		version, needed, server   int
		standby                   bool
		fsync, standbys, isolated string
		missing, jobs, events     []string
		steps                     []int32
		times                     []int64
	)
	for _, m := range s.marks.all() {
		jobs, steps, events, times = append(jobs, m.job), append(steps, m.step), append(events, m.event), append(times, m.commitMS)
	}
	if !s.opts.PgBouncer { // again, since a hook of the program's may have changed them
		if _, err := c.Exec(ctx, s.settings); err != nil {
			return err
		}
	}
	ses := sessionOf(c.PgConn())
	err := c.QueryRow(ctx, expand(greetSQL, s.opts.Schema), jobs, steps, events, times).Scan(&id.logID, &version, &needed, &id.table,
		&standby, &ses.server, &fsync, &standbys, &isolated, &server, &missing)
	if err != nil {
		return denied(notFound(err))
	}
	id.durability.Standbys = standbysOf(standbys)
	switch want := s.opts.Require.Standbys; {
	case server < oldestServer:
		return fmt.Errorf("%w: PostgreSQL %d, at least %d is needed", store.ErrVersion, server/10000, oldestServer/10000)
	case needed > lastMigration:
		return fmt.Errorf("%w: the log needs a program that knows migration %d, this one knows %d", store.ErrVersion, needed, lastMigration)
	case version < lastMigration:
		return fmt.Errorf("%w: the log has migration %d, this program needs %d: run pgstore.Migrate", store.ErrVersion, version, lastMigration)
	case standby:
		return fmt.Errorf("%w: the server is a standby; with several hosts add target_session_attrs=read-write", store.ErrReadOnly)
	case fsync != "on" && !s.opts.UnsafeNoFsync:
		return fmt.Errorf("%w: the server runs with fsync=%s: turn it on, or set Options.UnsafeNoFsync in tests", store.ErrNotDurableEnough, fsync)
	case id.durability.Standbys < want:
		return fmt.Errorf("%w: synchronous_standby_names asks for %d standbys, required %d", store.ErrNotDurableEnough, id.durability.Standbys, want)
	case isolated != "read committed":
		return fmt.Errorf("default_transaction_isolation is %q: set it to 'read committed' for this role", isolated)
	case len(missing) > 0:
		return fmt.Errorf("%w: event %q is missing", store.ErrLogRegressed, missing[0])
	}
	if !s.identity.CompareAndSwap(nil, &id) {
		if first := s.identity.Load(); first.logID != id.logID || first.table != id.table {
			return fmt.Errorf("%w: its tables are not those that were opened", store.ErrLogRegressed)
		}
	}
	return nil
}

// notFound names the kind of an error that says that there are no tables.
func notFound(err error) error {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) && (e.Code == "42P01" || e.Code == "3F000") || errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("%w: run pgstore.Migrate: %w", store.ErrNotFound, err)
	}
	return err
}

// denied adds to an error about a missing right how to grant it.
func denied(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" {
		return fmt.Errorf("%w: grant the rights with MigrateOptions.Role, or intentctl migrate -role", err)
	}
	return err
}
