package pgstore

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/store"
)

// DefaultSchema is the default schema for the log's tables.
const DefaultSchema = "intentlog"

// Options configures [Open] and [New]. The zero value selects the defaults.
type Options struct {
	Schema string // the schema that contains the log; defaults to DefaultSchema

	// Require is the minimum durability that the server must be configured for. By default, a
	// single server without standbys is accepted. If a reload takes the settings below Require, or
	// turns off fsync, the next append fails with [store.ErrNotDurableEnough], and so do later
	// calls until that is undone. Like any outage of the log that lasts over 30 seconds, this can
	// leave every call that was recording its request for review, although it has sent nothing.
	Require Durability

	// PgBouncer must be set when connecting through any pooler. The store then avoids prepared
	// statements and session settings, which makes appends slower. Use session or transaction mode,
	// because [Migrate] and OnOutcome fail in statement mode.
	PgBouncer bool

	// Timeout limits each statement, except long reads such as [Store.Scan]. Defaults to 20
	// seconds, which is also the maximum.
	Timeout time.Duration

	// UnsafeNoFsync accepts a server that runs with fsync=off. Use it for a disposable test server,
	// or for a hosted one whose storage makes commits durable without fsync, as Neon's is
	// documented to. If any other such server crashes, acknowledged events are lost and requests
	// may be sent again.
	UnsafeNoFsync bool

	// AllowRegressed opens a log even though a process has found that it lost events, as after
	// a failover to a lagging standby. It is meant for tools that inspect and repair the log,
	// such as intentctl. Don't set it for a worker, which may then repeat requests.
	AllowRegressed bool

	// OnOutcome, if set, is called when an action is confirmed, rejected or abandoned. Use it to
	// keep your own tables in step with the log. Here, the column job holds the ID under which the
	// order was sent, such as intent.ID(orderID), which can differ from the order's own ID:
	//
	//	OnOutcome: func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
	//		if o.Name != "charge" || o.State != store.OutcomeConfirmed {
	//			return nil
	//		}
	//		_, err := tx.Exec(ctx, "UPDATE orders SET paid = true WHERE job = $1", o.Job)
	//		return err
	//	},
	//
	// The store itself calls OnOutcome, so it works with or without a Worker. It runs in the
	// background, just after the outcome is recorded, so Claim.Send or Worker.Do may return
	// first. It can be called more than once for an outcome, but its writes through tx are
	// committed only once, because the same transaction marks the outcome as delivered. Up to 4
	// calls run concurrently, but a job's outcomes arrive in order. An action has a second outcome
	// only if it is confirmed after it was rejected or abandoned.
	//
	// ctx is not the context of the call that recorded the outcome, and has none of its values. If
	// you use row-level security, and a hook of your pool takes the tenant from the context, set
	// the tenant in tx yourself, in every call. If an UPDATE matches no row, and row-level security
	// hides its whole table, the call fails and the outcome is kept, unless another of its UPDATEs
	// matched a row in a table with row-level security. This check misses a table with any visible
	// row, MERGE, DELETE, and an UPDATE that is inside WITH, goes through a view or a function, or
	// is sent together with a later SELECT or SET.
	//
	// tx uses the settings of your URL or pool, at the read committed isolation level. Outcomes of
	// several jobs may share it, each under its own savepoint, so a SET LOCAL can outlast the call.
	// Don't commit tx or roll it back; return an error to undo your writes. To avoid deadlocks,
	// only the first call in a transaction waits for locks. Later calls get SQLSTATE 55P03 instead.
	// Return that error, wrapped or not, and the call is repeated immediately in a new transaction.
	//
	// A call fails if it returns any other error, panics, or takes longer than Timeout. On a
	// timeout, ctx is canceled and tx is rolled back, even if the function hasn't returned. A
	// failed call is retried with a backoff of up to 5 minutes, while other jobs' outcomes are
	// still delivered. Failures are logged, as errors if they persist, and intentctl list then
	// shows them. Only [Store.Purge] deletes a job that has an undelivered outcome.
	//
	// If OnOutcome falls far behind, callers wait briefly after their outcomes are recorded, so
	// that it can catch up.
	//
	// Once a log has been opened with OnOutcome, it queues the outcomes recorded by every process,
	// including intentctl. Any process that sets OnOutcome may deliver them. Outcomes recorded
	// before the log was first opened with OnOutcome are never delivered.
	//
	// Don't set OnOutcome in a process that is frozen between requests, as a serverless function
	// is. Set it in a timer that opens and closes its own store, because [Store.Close] delivers
	// what is due.
	OnOutcome func(ctx context.Context, tx pgx.Tx, o store.Outcome) error

	// Logger receives warnings and errors from background work. If nil, they go to [slog.Default].
	// To silence them, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
}

// maxTimeout enforces [store.MaxAppendDelay]. After its caller has given up, an append may spend
// one timeout waiting and another one running.
const maxTimeout = store.MaxAppendDelay / 3

func (o *Options) orDefaults() (Options, error) {
	var all Options
	if o != nil {
		all = *o
	}
	if all.Schema == "" {
		all.Schema = DefaultSchema
	}
	if all.Timeout == 0 {
		all.Timeout = maxTimeout
	}

	all.Logger = safelog.New(all.Logger)
	if all.Timeout > maxTimeout {
		return all, fmt.Errorf("Options.Timeout is %v, but must be at most %v", all.Timeout, maxTimeout)
	}

	// The server counts in milliseconds, and takes zero to mean that statements have no time limit.
	return all, duration.Check("Options.Timeout", all.Timeout, time.Millisecond)
}

// Durability describes which failures an acknowledged append survives.
type Durability struct {
	// Standbys is the number of other servers that sync an append to disk before it is
	// acknowledged. With 0, losing the server loses the log, and a failover may lose the latest
	// events.
	Standbys int
}

// String describes the durability in one line.
func (d Durability) String() string {
	if d.Standbys == 0 {
		return "an acknowledged append survives the crash of its server, not its loss"
	}
	return fmt.Sprintf("an acknowledged append survives the loss of %d servers", d.Standbys)
}

// quorum finds the number in "FIRST 2 (a, b)", "ANY 2 (a, b)" and "2 (a, b)".
var quorum = regexp.MustCompile(`(?i)^(?:(?:FIRST|ANY)\s+)?(\d+)\s*\(`)

// standbysOf parses synchronous_standby_names, and returns how many standbys a commit waits for. A
// plain list of names means one.
func standbysOf(setting string) int {
	setting = strings.TrimSpace(setting)
	if setting == "" {
		return 0
	}
	if m := quorum.FindStringSubmatch(setting); m != nil {
		n, _ := strconv.Atoi(m[1]) // digits; a number that is too large stays large
		return n
	}
	return 1
}
