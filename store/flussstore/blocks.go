package flussstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// blockStore stores the pages and filters of runs.
type blockStore interface {
	put(ctx context.Context, bucket int, kind string, data []byte) (blockRef, error)
	get(ctx context.Context, bucket int, offset int64) (data string, err error)
	// lastFilter returns the last block if it is a filter, or else no data.
	lastFilter(ctx context.Context, bucket int) (ref blockRef, data string, err error)
}

// blockRef identifies a block.
type blockRef struct{ Offset, Checksum int64 }

// The kinds of blocks. A new format needs a new name.
const (
	pageBlock   = "page"
	filterBlock = "filter"
)

var blockSchema = row.Schema{
	{Name: "kind", Kind: row.STRING, Nullable: true},
	{Name: "checksum", Kind: row.BIGINT, Nullable: true},
	{Name: "data", Kind: row.BYTES, Nullable: true},
}

// blocks is a [blockStore] with a row for each block.
type blocks struct{ sideTable }

// newBlocks returns the blocks of a log. All segments stay local, so that new jobs never depend
// on remote storage.
func newBlocks(c *fluss.Client, log *fluss.TableInfo) *blocks {
	ttl := foreverTTL
	if !disabled(log.Properties[propTTL]) { // a run must outlast the last checkpoint that refers to it
		ttl = fmt.Sprint(2*interval(log.Properties[propTTL]).Milliseconds(), "ms")
	}
	return &blocks{sideTable{
		c: c, log: log, suffix: "_ended", schema: blockSchema, comment: "intentlog: where the events of ended jobs are",
		properties: map[string]string{propTTL: ttl, propLocalSegments: allSegmentsLocal},
	}}
}

func (b *blocks) put(ctx context.Context, bucket int, kind string, data []byte) (ref blockRef, err error) {
	t, err := b.open(ctx, true)
	if err != nil {
		return ref, err
	}
	ref.Checksum = checksum(data)
	ref.Offset, err = t.Append(ctx, bucket, []row.Value{row.String(kind), row.Bigint(ref.Checksum), row.Bytes(string(data))})
	return ref, b.fail(err)
}

func (b *blocks) get(ctx context.Context, bucket int, offset int64) (string, error) {
	v, err := b.read(ctx, bucket, offset)
	if errors.Is(err, store.ErrLogRegressed) { // the table may have lost only other blocks
		v, err = b.read(ctx, bucket, offset)
	}
	var re *fluss.ReadError
	if errors.Is(err, store.ErrNotFound) || errors.As(err, &re) && re.Reason == fluss.OutOfRange {
		err = fmt.Errorf("%w: %v", store.ErrCorrupt, err) // not wrapped: it isn't the log that is missing
	}
	return v[2].Text(), err
}

func (b *blocks) lastFilter(ctx context.Context, bucket int) (blockRef, string, error) {
	t, err := b.open(ctx, false)
	if err != nil {
		return blockRef{}, "", err
	}
	end, err := t.Offset(ctx, bucket, fluss.Latest)
	if err != nil || end == 0 {
		return blockRef{}, "", b.fail(err)
	}
	v, err := b.read(ctx, bucket, end-1)
	if v[0].Text() != filterBlock {
		return blockRef{}, "", err
	}
	return blockRef{end - 1, v[1].Int64()}, v[2].Text(), err
}

func (b *blocks) read(ctx context.Context, bucket int, offset int64) (v [3]row.Value, err error) {
	t, err := b.open(ctx, false)
	if err != nil {
		return v, err
	}
	err = t.Read(ctx, bucket, offset, offset+1, func(r *fluss.Records) error {
		if r.Next() {
			copy(v[:], r.Row())
		}
		return nil
	})
	return v, b.fail(err)
}
