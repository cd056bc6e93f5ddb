package flussstore

import (
	"context"

	"github.com/intentlog/intentlog/store"
)

// table is what the store needs of a Fluss client: one log table that was opened and
// is pinned by its ID. Its errors wrap those of package store.
type table interface {
	// append adds the events as one atomic batch, with acks=all.
	append(ctx context.Context, bucket int, events []store.Event) (first int64, err error)
	// read calls fn with all records of [from, to), and perhaps with some behind them,
	// or returns an error. The records of one append always come together. They are
	// fn's until it returns.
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
