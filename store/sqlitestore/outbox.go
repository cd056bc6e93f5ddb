package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
)

// OutboxTable is the statement that creates the table for [Enqueue] in your own SQLite file.
const OutboxTable = `CREATE TABLE IF NOT EXISTS intentlog_outbox (
  n INTEGER PRIMARY KEY AUTOINCREMENT,
  job TEXT NOT NULL,
  action TEXT NOT NULL,
  request TEXT NOT NULL
)`

// Enqueue returns a statement that enqueues an action in your own transaction:
//
//	query, args, err := sqlitestore.Enqueue("order-1729", "charge", intent.POST("payments", "/charges", charge))
//	...
//	_, err = tx.ExecContext(ctx, query, args...)
//
// Only one process writes to a log in a file. So the statement adds a row to a table in your
// own database, and [Relay] moves the row to the log. Create that table with [OutboxTable].
func Enqueue(job, action string, in intent.Intent) (query string, args []any, err error) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		return "", nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	if err := ids.CheckName(action); err != nil {
		return "", nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	if in.Target == "" {
		return "", nil, fmt.Errorf("%w %q: no target", intent.ErrInvalid, ids.Action(job, action))
	}
	in.Action = ids.Action(job, action)
	request, err := detail.Request{Intent: in}.Encode()
	if err != nil {
		return "", nil, err
	}
	return "INSERT INTO intentlog_outbox (job, action, request) VALUES (?, ?, ?)", []any{job, action, request}, nil
}

// Relay moves the rows of [Enqueue] to the log until ctx ends, and returns its error. Start
// it in a goroutine beside Worker.Run:
//
//	go sqlitestore.Relay(ctx, db, worker.Enqueue, logger)
//
// Relay deletes a row once the log has it. After a crash in between, it enqueues the
// row again, which has no effect. The rows of a job are moved in order, and jobs take
// turns.
//
// Relay logs errors and retries. A nil logger means slog.Default. If the log has another
// request under a row's name, the row holds up its own job until you delete it.
func Relay(ctx context.Context, db *sql.DB, enqueue func(ctx context.Context, job, action string, in intent.Intent) error, logger *slog.Logger) error {
	const idle, retry = 250 * time.Millisecond, 5 * time.Second
	if logger == nil {
		logger = slog.Default()
	}
	failed := map[int64]time.Time{} // by row
	for ctx.Err() == nil {
		pause := idle
		rows, err := firstRows(ctx, db)
		if err != nil && ctx.Err() == nil {
			logger.WarnContext(ctx, "outbox unavailable", "error", err)
		}
		for _, n := range rows {
			if time.Since(failed[n]) < retry {
				continue
			}
			switch err := moveRow(ctx, db, n, enqueue); {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				failed[n] = time.Now()
				logger.ErrorContext(ctx, "outbox row not moved", "n", n, "error", err)
			default:
				delete(failed, n)
				pause = 0
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// firstRows returns the number of each job's first row.
func firstRows(ctx context.Context, db *sql.DB) (all []int64, err error) {
	rows, err := db.QueryContext(ctx, "SELECT min(n) FROM intentlog_outbox GROUP BY job ORDER BY 1")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var n int64
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, rows.Err()
}

func moveRow(ctx context.Context, db *sql.DB, n int64, enqueue func(context.Context, string, string, intent.Intent) error) error {
	var job, action, request string
	if err := db.QueryRowContext(ctx, "SELECT job, action, request FROM intentlog_outbox WHERE n = ?", n).Scan(&job, &action, &request); err != nil {
		return err
	}
	req, err := detail.ParseRequest(ids.Action(job, action), request)
	if err != nil {
		return err
	}
	if err := enqueue(ctx, job, action, req.Intent); err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "DELETE FROM intentlog_outbox WHERE n = ?", n)
	return err
}
