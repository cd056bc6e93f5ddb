package flussstore

import (
	"context"

	"github.com/intentlog/intentlog/store"
)

// table is the log's table. Its errors wrap those of package store.
type table interface {
	// append adds the events as one atomic batch, with acks=all.
	append(ctx context.Context, bucket int, events []store.Event) (first int64, err error)
	// read calls fn with all records in [from, to), and perhaps later ones, or returns an
	// error. Each batch has at least one record, and never a part of an append. fn must not
	// retain it.
	read(ctx context.Context, bucket int, from, to int64, fn func([]record) error) error
	// end returns the end of a bucket as its leader knows it, which may be too low.
	end(ctx context.Context, bucket int) (int64, error)
	// first returns the first offset of a bucket that can still be read.
	first(ctx context.Context, bucket int) (int64, error)
	close() error
}

// record is a row of the log at its offset.
type record struct {
	offset int64
	store.Record
}

// barrierType is the type of the rows that mark an end of the log. They have no job.
const barrierType = "BARRIER"
