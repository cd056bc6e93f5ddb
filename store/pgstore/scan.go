package pgstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

const barrierSQL = `SELECT {server}, {barrier}`

// Scan implements [store.Store]. It streams the rows of one statement, which is a consistent
// snapshot. While that runs, VACUUM can't remove newly dead rows from any table of the database.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	var fnErr error
	err := s.scan(ctx, all, func(r *reader) error {
		if err := r.finish(); err != nil {
			return err
		}
		fnErr = fn(r.h)
		return fnErr
	})
	if fnErr != nil {
		return fnErr
	}
	if err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	return nil
}

// scan calls fn with a reader for each job. fn must validate the history.
func (s *Store) scan(ctx context.Context, all bool, fn func(*reader) error) error {
	// After a restart of the server, runOn would fail instead of reconnecting.
	if err := s.ping(ctx); err != nil {
		return err
	}

	c, err := s.acquire(ctx, s.readers)
	if err != nil {
		return err
	}
	defer c.Release()

	if err := s.runOn(ctx, c, ignore, step{sql: barrierSQL}); err != nil {
		return err
	}
	st := scanSQL
	if all {
		st = scanAllSQL
	}

	var r *reader
	err = s.runOn(ctx, c, func(row row) error {
		e, err := scanEvent(row)
		if err != nil {
			return err
		}
		if r != nil && r.h.Records[0].JobID != e.JobID {
			if err := fn(r); err != nil {
				return err
			}
			r = nil
		}

		if r == nil {
			r = &reader{}
		}
		if err := r.add(&e); err != nil {
			return err
		}

		r.h.Job = cmp.Or(r.h.Job, e.JobID)
		if len(r.h.Records) == 0 {
			return r.finish() // an open job without events: this returns ErrCorrupt
		}
		return nil
	}, step{sql: noStatementTimeout}, step{sql: st})
	if err == nil && r != nil {
		err = fn(r)
	}
	return err
}
