package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"uuid"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver for a table on PostgreSQL

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// measurement is the result of applying a load to a system once.
type measurement struct {
	result
	Delivered float64  // with OnOutcome: the share of the calls whose row was committed when the last call returned
	Cost      callCost // of the workload counted
}

// library measures intentlog, and the table that could take its place.
type library struct {
	randomIDs bool
	jobs      atomic.Int64
}

func (b *library) newJob() string {
	if b.randomIDs {
		return uuid.New().String()
	}
	return fmt.Sprintf("job-%010d", b.jobs.Add(1))
}

// api prepares calls to the service at url through one of the library's APIs. Each call is a job of
// its own.
type api func(ctx context.Context, log store.WorkerStore, url string) (call func() error, end func(), err error)

// do is the api of Worker.Do.
func (b *library) do(ctx context.Context, log store.WorkerStore, url string) (call func() error, end func(), err error) {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{
		"service": {Base: url, Contract: keysForever},
	}})
	if err != nil {
		return nil, nil, err
	}

	return func() error {
		_, err := w.Do(ctx, b.newJob(), "post", intent.POST("service", "/", payload))
		return err
	}, func() { _ = w.Close() }, nil
}

// send is the api of recovery.Send.
func (b *library) send(ctx context.Context, log store.WorkerStore, url string) (call func() error, end func(), err error) {
	return func() error {
		in := intent.POST("service", "/", payload).WithAction(b.newJob(), "post")
		_, err := recovery.Send(ctx, log, in, intentlog.Target{Base: url, Contract: keysForever}, nil)
		return err
	}, func() {}, nil
}

// measure applies a load to a worker on log. If countRows isn't nil, it returns the number of rows
// that OnOutcome has committed.
func (b *library) measure(ctx context.Context, log store.WorkerStore, l load, countRows func() (int, error)) (measurement, error) {
	service := l.serve()
	defer service.Close()

	call, end, err := b.do(ctx, log, service.URL)
	if err != nil {
		return measurement{}, err
	}
	defer end()

	got, err := l.measure(call)
	if err != nil || countRows == nil {
		return measurement{result: got}, err
	}

	rows, err := countRows()
	return measurement{result: got, Delivered: float64(rows) / float64(got.Calls)}, err
}

// With OnOutcome, each outcome inserts one row into a table of the program.
const (
	createPaidSQL = `CREATE TABLE paid (job text PRIMARY KEY)`
	insertPaidSQL = `INSERT INTO paid VALUES ($1)`
	countPaidSQL  = `SELECT count(*) FROM paid`
)

// onSQLite measures a new log in the file at path.
func (b *library) onSQLite(ctx context.Context, path string, l load, onOutcome bool) (measurement, error) {
	l.WAL = path + "-wal"

	opts := sqlitestore.Options{UnsafeLocation: true} // The benchmark may run in a container.
	if onOutcome {
		opts.OnOutcome = func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
			_, err := tx.ExecContext(ctx, insertPaidSQL, o.Job)
			return err
		}
	}

	log, err := sqlitestore.Open(ctx, path, &opts)
	if err != nil {
		return measurement{}, err
	}
	defer log.Close()

	if !onOutcome {
		return b.measure(ctx, log, l, nil)
	}

	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(5000)")
	if err != nil {
		return measurement{}, err
	}
	defer db.Close()

	if _, err := db.ExecContext(ctx, createPaidSQL); err != nil {
		return measurement{}, err
	}

	return b.measure(ctx, log, l, func() (n int, err error) {
		err = db.QueryRowContext(ctx, countPaidSQL).Scan(&n)
		return n, err
	})
}

// onPostgres measures a new log in the database at url.
func (b *library) onPostgres(ctx context.Context, url string, l load, onOutcome bool) (measurement, error) {
	if err := pgstore.Migrate(ctx, url, nil); err != nil {
		return measurement{}, err
	}

	var opts pgstore.Options
	if onOutcome {
		opts.OnOutcome = func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
			_, err := tx.Exec(ctx, insertPaidSQL, o.Job)
			return err
		}
	}

	log, err := pgstore.Open(ctx, url, &opts)
	if err != nil {
		return measurement{}, err
	}
	defer log.Close()

	if !onOutcome {
		return b.measure(ctx, log, l, nil)
	}

	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return measurement{}, err
	}
	defer conn.Close(ctx)

	if _, err := conn.Exec(ctx, createPaidSQL); err != nil {
		return measurement{}, err
	}

	return b.measure(ctx, log, l, func() (n int, err error) {
		err = conn.QueryRow(ctx, countPaidSQL).Scan(&n)
		return n, err
	})
}

// measureBare measures HTTP calls without a log. wrap makes one call, by running post.
func measureBare(ctx context.Context, l load, wrap func(post func() error) error) (measurement, error) {
	service := l.serve()
	defer service.Close()

	// intentlog has to do with its default transport, but its rivals get a tuned one.
	transport := &http.Transport{MaxIdleConnsPerHost: 128}
	defer transport.CloseIdleConnections()

	post := func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, service.URL, bytes.NewReader(payload))
		if err != nil {
			return err
		}

		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		_, err = io.ReadAll(resp.Body)
		return err
	}

	got, err := l.measure(func() error { return wrap(post) })
	return measurement{result: got}, err
}

// measureSynced measures HTTP calls between two synced appends to the file at path, which is the
// simplest log that survives a power cut.
func measureSynced(ctx context.Context, path string, l load) (measurement, error) {
	file, err := os.Create(path)
	if err != nil {
		return measurement{}, err
	}
	defer file.Close()

	record := func() error {
		_, err := file.Write(make([]byte, 700))
		return errors.Join(err, file.Sync())
	}
	return measureBare(ctx, l, func(post func() error) error { return errors.Join(record(), post(), record()) })
}

// measureTable measures what a program would do without a library: insert a row, send the request,
// and update the row. db must sync each commit.
func (b *library) measureTable(ctx context.Context, db *sql.DB, l load) (measurement, error) {
	if _, err := db.ExecContext(ctx, `CREATE TABLE calls (id text PRIMARY KEY, state text NOT NULL, request text NOT NULL)`); err != nil {
		return measurement{}, err
	}

	return measureBare(ctx, l, func(post func() error) error {
		id := b.newJob()
		if _, err := db.ExecContext(ctx, `INSERT INTO calls VALUES ($1, 'sending', $2)`, id, string(payload)); err != nil {
			return err
		}
		if err := post(); err != nil {
			return err
		}
		_, err := db.ExecContext(ctx, `UPDATE calls SET state = 'done' WHERE id = $1`, id)
		return err
	})
}

// tableOnSQLite measures a table in a new file at path.
func (b *library) tableOnSQLite(ctx context.Context, path string, l load) (measurement, error) {
	db, err := sql.Open("sqlite", path+"?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
	if err != nil {
		return measurement{}, err
	}
	defer db.Close()

	db.SetMaxOpenConns(1) // SQLite has one writer, and further connections would only poll for its lock.
	l.WAL = path + "-wal"
	return b.measureTable(ctx, db, l)
}

// tableOnPostgres measures a table in the database at url. Each caller has a connection of its own.
func (b *library) tableOnPostgres(ctx context.Context, url string, l load) (measurement, error) {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return measurement{}, err
	}
	defer db.Close()

	db.SetMaxIdleConns(l.Callers)
	return b.measureTable(ctx, db, l)
}
