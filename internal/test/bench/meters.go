package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
)

// meter reads the running totals of a database from outside the store.
type meter struct {
	written   func() (walTotals, error)
	serverCPU func() (us float64) // nil without a server
	close     func() error
}

// walTotals is what has been written to a write-ahead log.
type walTotals struct{ commits, bytes int64 }

func openMeter(ctx context.Context, location string) (meter, error) {
	if strings.Contains(location, "://") {
		return postgresMeter(ctx, location)
	}
	return sqliteMeter(ctx, location)
}

// postgresMeter counts commits by transaction IDs, which only transactions that write use up.
// The counters in pg_stat_wal would lag by seconds. Aborted IDs don't count, because a barrier uses
// a second one for a subtransaction that it rolls back.
func postgresMeter(ctx context.Context, url string) (meter, error) {
	const totalsSQL = `SELECT next, (pg_current_wal_insert_lsn() - '0/0')::bigint,
  (SELECT count(*) FROM generate_series(nullif($1::bigint, 0), next - 1) id WHERE pg_xact_status(id::text::xid8) <> 'aborted')
FROM (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint AS next) snapshot`

	cpu, err := serverOf(ctx, url)
	if err != nil {
		return meter{}, err
	}
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return meter{}, err
	}

	var total walTotals
	var nextID int64
	written := func() (walTotals, error) {
		var commits int64
		err := conn.QueryRow(ctx, totalsSQL, nextID).Scan(&nextID, &total.bytes, &commits)
		total.commits += commits
		return total, err
	}
	return meter{written: written, serverCPU: cpu, close: func() error { return conn.Close(ctx) }}, nil
}

// sqliteMeter counts the frames in the -wal file. It keeps a read transaction open, so that SQLite
// only appends to that file.
func sqliteMeter(ctx context.Context, path string) (meter, error) {
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(5000)")
	if err != nil {
		return meter{}, err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return meter{}, errors.Join(err, db.Close())
	}

	m := meter{
		written: func() (walTotals, error) { return readWAL(path + "-wal") },
		close:   func() error { return errors.Join(tx.Rollback(), db.Close()) },
	}
	if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema`).Scan(new(int)); err != nil {
		return meter{}, errors.Join(err, m.close())
	}
	return m, nil
}

// readWAL adds up the frames of a -wal file. See https://www.sqlite.org/fileformat.html#walformat.
func readWAL(path string) (total walTotals, err error) {
	file, err := os.Open(path)
	if err != nil {
		return total, err
	}
	defer file.Close()

	var header [32]byte
	var frame [24]byte
	_, err = file.ReadAt(header[:], 0)
	pageSize := binary.BigEndian.Uint32(header[8:])
	salt := header[16:24]

	for err == nil {
		_, err = file.ReadAt(frame[:], int64(len(header))+total.bytes)
		if err != nil || !bytes.Equal(frame[8:16], salt) { // Another salt marks a stale frame.
			break
		}
		total.bytes += int64(len(frame)) + int64(pageSize)
		if pagesAfterCommit := binary.BigEndian.Uint32(frame[4:]); pagesAfterCommit != 0 {
			total.commits++
		}
	}
	if errors.Is(err, io.EOF) {
		return total, nil
	}
	return total, err
}
