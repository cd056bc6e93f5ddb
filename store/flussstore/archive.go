package flussstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// checkpointSchema has a row for each part of a checkpoint. The parts of several writers may
// be interleaved.
var checkpointSchema = row.Schema{
	{Name: "checkpoint", Kind: row.STRING, Nullable: true}, // unique
	{Name: "log_offset", Kind: row.BIGINT, Nullable: true}, // see checkpoint.Next
	{Name: "part", Kind: row.INT, Nullable: true},          // from 1
	{Name: "parts", Kind: row.INT, Nullable: true},
	{Name: "first", Kind: row.BIGINT, Nullable: true},    // offset of part 1; -1 in part 1
	{Name: "previous", Kind: row.BIGINT, Nullable: true}, // offset of the last part of the previous checkpoint, or -1
	{Name: "checksum", Kind: row.BIGINT, Nullable: true}, // of all parts
	{Name: "data", Kind: row.BYTES, Nullable: true},
}

// checkpointPart is a row of the table.
type checkpointPart struct {
	offset          int64
	id              string
	next            int64
	part, parts     int64
	first, previous int64
	checksum        int64
	data            string
}

// partSize is the maximum size of a part.
const partSize = 256 << 10

// checkpoints implements [archive] with a table.
type checkpoints struct{ sideTable }

func newCheckpoints(c *fluss.Client, log *fluss.TableInfo) *checkpoints {
	ttl := log.Properties[propTTL] // a checkpoint must last as long as the events after it
	if disabled(ttl) {
		ttl = checkpointTTL
	}
	return &checkpoints{sideTable{
		c: c, log: log, suffix: "_checkpoints", schema: checkpointSchema, comment: "intentlog: what workers start from",
		properties: map[string]string{propTTL: ttl},
	}}
}

// latest implements [archive].
func (a *checkpoints) latest(ctx context.Context, bucket int, use func([]byte) bool) error {
	_, err := a.last(ctx, bucket, func(t *fluss.Table, p checkpointPart) (bool, error) {
		content, err := a.collect(ctx, t, bucket, p)
		return content != nil && use(content), err
	})
	return err
}

// newest implements [archive].
func (a *checkpoints) newest(ctx context.Context, bucket int) (int64, error) {
	p, err := a.last(ctx, bucket, func(*fluss.Table, checkpointPart) (bool, error) { return true, nil })
	return p.next, err
}

// last returns the last part of the last complete checkpoint that use accepts. Its
// offset is -1 if there is none.
func (a *checkpoints) last(ctx context.Context, bucket int, use func(*fluss.Table, checkpointPart) (bool, error)) (checkpointPart, error) {
	none := checkpointPart{offset: -1}
	t, err := a.open(ctx, false)
	if errors.Is(err, store.ErrNotFound) {
		return none, nil
	}
	if err != nil {
		return none, err
	}
	begin, err := t.Offset(ctx, bucket, fluss.Earliest)
	if err != nil {
		return none, a.fail(err)
	}
	end, err := t.End(ctx, bucket)
	if err != nil {
		return none, a.fail(err)
	}
	for at := end - 1; at >= begin; {
		p := none
		err := a.read(ctx, t, bucket, at, at+1, func(one checkpointPart) { p = one })
		if err != nil {
			return none, err
		}
		if p.offset == at && p.part == p.parts {
			if ok, err := use(t, p); ok || err != nil {
				return p, err
			}
		}
		// Parts of an incomplete checkpoint also refer to the previous one.
		if p.offset == at && begin <= p.previous && p.previous < at {
			at = p.previous
		} else {
			at--
		}
	}
	return none, nil
}

// collect returns the content of a checkpoint by its last part, or nil if it is
// damaged.
func (a *checkpoints) collect(ctx context.Context, t *fluss.Table, bucket int, last checkpointPart) ([]byte, error) {
	if last.parts == 1 {
		if content := []byte(last.data); checksum(content) == last.checksum {
			return content, nil
		}
		return nil, nil
	}
	if last.first < 0 || last.first > last.offset {
		return nil, nil
	}
	content := make([]byte, 0, int(min(max(last.parts-1, 0), last.offset-last.first, 256))*partSize+len(last.data))
	want := int64(1)
	err := a.read(ctx, t, bucket, last.first, last.offset+1, func(p checkpointPart) {
		if p.id == last.id && p.part == want {
			content, want = append(content, p.data...), want+1
		}
	})
	if err != nil || want != last.parts+1 || checksum(content) != last.checksum {
		return nil, err
	}
	return content, nil
}

// notDamage lists the read errors that don't mean that a checkpoint is damaged.
var notDamage = []fluss.Reason{fluss.NoProgress, fluss.Refused, fluss.Regressed, fluss.Remote}

// read calls fn for the parts in [from, to). It omits damaged and expired ones.
func (a *checkpoints) read(ctx context.Context, t *fluss.Table, bucket int, from, to int64, fn func(checkpointPart)) error {
	err := t.Read(ctx, bucket, from, to, func(r *fluss.Records) error {
		for r.Next() {
			v := r.Row()
			if len(v) != len(checkpointSchema) || slices.ContainsFunc(v, func(v row.Value) bool { return v.IsNull() }) {
				continue
			}
			fn(checkpointPart{
				offset: r.Offset(), id: v[0].Text(), next: v[1].Int64(), part: v[2].Int64(), parts: v[3].Int64(),
				first: v[4].Int64(), previous: v[5].Int64(), checksum: v[6].Int64(), data: v[7].Text(),
			})
		}
		return nil
	})
	if re := (*fluss.ReadError)(nil); errors.As(err, &re) && !slices.Contains(notDamage, re.Reason) {
		return nil
	}
	return a.fail(err)
}

// add implements [archive].
func (a *checkpoints) add(ctx context.Context, bucket int, next int64, content []byte) error {
	before, err := a.last(ctx, bucket, func(*fluss.Table, checkpointPart) (bool, error) { return true, nil })
	if err != nil {
		return err
	}
	t, err := a.open(ctx, true)
	if err != nil {
		return err
	}
	id, sum, first := uuid.NewString(), checksum(content), int64(-1)
	parts := (len(content) + partSize - 1) / partSize
	for n := 1; len(content) > 0; n++ {
		data := content[:min(partSize, len(content))]
		content = content[len(data):]
		offset, err := t.Append(ctx, bucket, []row.Value{
			row.String(id), row.Bigint(next), row.Int(int32(n)), row.Int(int32(parts)), row.Bigint(first),
			row.Bigint(before.offset), row.Bigint(sum), row.Bytes(string(data)),
		})
		if err != nil {
			return a.fail(err)
		}
		if n == 1 {
			first = offset
		}
	}
	return nil
}

func checksum(content []byte) int64 {
	sum := sha256.Sum256(content)
	return int64(binary.BigEndian.Uint64(sum[:]))
}
