// Command move moves a log from a SQLite file to PostgreSQL. The file to copy is main.go.
//
//	intentctl --log postgres://db.internal/shop migrate
//	go run ./examples/move -from /var/lib/shop/intents.db -to postgres://db.internal/shop
//
// If your program sets pgstore.Options.Schema, pass the same name to intentctl with --schema, and
// to move with -schema. Otherwise the jobs end up in a log that your program never reads, and it
// can repeat them.
//
// The new log needs the finished jobs, so that a redelivered message still gets its recorded
// outcome instead of a second payment. Open jobs must not be copied. A store stamps each appended
// event with the current time, so the idempotency key of a week-old request would look new, and a
// worker would send that request again although the service has forgotten the key.
//
// So before you run move, resolve all holds, let the workers finish their jobs and deliver their
// outcomes, and stop every process that uses the log. Otherwise move fails. But it can't see a
// process that uses package recovery on the new log, so don't start one there yet. If move is
// interrupted, it is safe to run it again.
//
// When all jobs are copied, move renames the file to intents.db.moved. A process that still has
// the old configuration then fails to start, instead of using a log that the others no
// longer read. The retention period (Options.Retention) of the copied jobs starts over.
//
// The whole file is renamed, but only the log is copied. If the file also holds your own tables,
// move them to PostgreSQL first.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	path := flag.String("from", os.Getenv("INTENTLOG_LOG"), "the SQLite `file` to move the log from; it is renamed afterwards, even if it holds other tables")
	url := flag.String("to", os.Getenv("DATABASE_URL"), "the `URL` of the PostgreSQL database; run intentctl migrate on it first")
	schema := flag.String("schema", pgstore.DefaultSchema, "the `name` of the new log's schema; must match your program's pgstore.Options.Schema")
	flag.Parse()

	jobs, err := move(context.Background(), *path, *url, *schema)
	if err != nil {
		fmt.Fprintln(os.Stderr, "move:", err)
		os.Exit(1)
	}
	fmt.Printf("Moved %d jobs to the schema %s, and renamed the file to %s.moved. Start the workers on PostgreSQL.\n", jobs, *schema, *path)
}

// move copies the log at path to a schema of the database at url, renames the file, and returns the
// number of jobs.
func move(ctx context.Context, path, url, schema string) (jobs int, err error) {
	source, err := sqlitestore.Open(ctx, path, &sqlitestore.Options{MustExist: true})
	if err != nil {
		return 0, err
	}
	defer source.Close()

	dest, err := pgstore.Open(ctx, url, &pgstore.Options{Schema: schema})
	if err != nil {
		return 0, err
	}
	defer dest.Close()

	if err := checkSource(ctx, source); err != nil {
		return 0, err
	}
	if err := checkDestination(ctx, url, schema); err != nil {
		return 0, err
	}

	var copied int
	err = source.Scan(ctx, true, func(h store.History) error {
		jobs++
		copied += len(h.Records)
		return copyJob(ctx, dest, h)
	})
	if err != nil {
		return 0, err
	}

	// Count the events again, because a short-lived process may have added some during the copy.
	var present int
	err = source.Scan(ctx, true, func(h store.History) error {
		present += len(h.Records)
		return nil
	})
	if err != nil {
		return 0, err
	}
	if present != copied {
		return 0, errors.New("the SQLite log changed during the copy: stop every process that uses it, and run move again")
	}

	if err := source.Close(); err != nil {
		return 0, err
	}
	return jobs, renameLog(path)
}

// checkSource returns an error unless the log is intact and has no work left.
func checkSource(ctx context.Context, log *sqlitestore.Store) error {
	// A heartbeat with Closed set lists the running workers without registering a new one. It fails
	// if the file is a backup, which lacks the latest jobs.
	workers, err := log.Heartbeat(ctx, store.Incarnation{Worker: "move", ID: "move", Closed: true})
	if err != nil {
		return err
	}
	if len(workers) > 0 {
		return fmt.Errorf("worker %s is running: stop it", workers[0].Worker)
	}

	open, err := log.List(ctx, store.Filter{Limit: 1})
	if err != nil {
		return err
	}
	if len(open) > 0 && open[0].Reason == string(receipt.ReasonPaused) {
		return errors.New("a target is paused: end that with intentctl resume, and pause it again in the new log")
	}
	if len(open) > 0 {
		return fmt.Errorf("job %s is still %s: let a worker finish it, or resolve it with intentctl", open[0].Job, open[0].State)
	}

	undelivered, err := log.Undelivered(ctx, 1)
	if err != nil {
		return err
	}
	if len(undelivered) > 0 {
		return fmt.Errorf("an outcome of job %s is undelivered: run your program until OnOutcome has accepted it", undelivered[0].Job)
	}

	return log.Verify(ctx)
}

// checkDestination returns an error if the program has already used the new log. Once a log has
// been opened with OnOutcome, it delivers every outcome that is appended, so the callback would
// run a second time for each copied job.
func checkDestination(ctx context.Context, url, schema string) error {
	pool, err := pgxpool.New(ctx, url)
	if err != nil {
		return err
	}
	defer pool.Close()

	var used bool
	query := fmt.Sprintf(`SELECT on_outcome OR EXISTS (SELECT FROM %[1]s.workers) FROM %[1]s.log`, pgx.Identifier{schema}.Sanitize())
	err = pool.QueryRow(ctx, query).Scan(&used)
	if err != nil {
		return err
	}
	if used {
		return errors.New("your program has already opened the PostgreSQL log: create a new log, and run move before you start the program")
	}
	return nil
}

// copyJob copies a finished job to dest, skipping any events that an earlier run has already
// copied.
func copyJob(ctx context.Context, dest store.WorkerStore, h store.History) error {
	existing, err := dest.Load(ctx, h.Job)
	if err != nil {
		return err
	}

	head := existing.Head
	isPrefix := head.Events == 0 || (head.Events <= h.Events && h.Records[head.Events-1].EventID == head.Last)
	if !isPrefix {
		return fmt.Errorf("job %s already exists in the PostgreSQL log with different events: use a new log", h.Job)
	}

	for records := range slices.Chunk(h.Records[head.Events:], store.MaxEvents) {
		events := make([]store.Event, len(records))
		for i, r := range records {
			events[i] = r.Event
		}
		last := events[len(events)-1]

		// A long job takes several appends. Until the last one, mark it so that no worker picks it
		// up.
		index := store.Index{State: store.Waiting, Wait: store.Never}
		if last.Step == h.Events {
			index = store.Index{State: store.Ended}
		}

		if _, err := dest.Append(ctx, h.Job, head, events, index); err != nil {
			return err
		}
		head = store.Head{Events: last.Step, Last: last.EventID}
	}
	return nil
}

// renameLog renames a closed log. It doesn't move the log's -acked file, whose presence prevents
// sqlitestore.Open from creating an empty log under the old name.
func renameLog(path string) error {
	// SQLite removes the write-ahead log when the last process closes the database.
	if _, err := os.Stat(path + "-wal"); err == nil {
		return errors.New("another process has the SQLite log open: stop it, and run move again")
	}
	return os.Rename(path, path+".moved")
}
