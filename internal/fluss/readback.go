package fluss

import (
	"context"
	"errors"
	"math"
)

// ReadBack makes the table send a fetch right behind each batch of appends, on the same
// connection. A writer then learns the commit time of its rows, and what precedes them,
// without a second round trip. The table calls f with each fetched batch before the appends
// return. The calls for one bucket are sequential, and f must not append to the table.
//
// The fetch is never retried, so f may miss any batch. Call ReadBack before the first append.
func (t *Table) ReadBack(f func(ctx context.Context, bucket int, r *Records) error) {
	t.readBack = f
}

// write sends a copy of the batch. For [Table.ReadBack], it adds to the first copy a fetch of what
// follows the last batch that the client has seen. A server starts the requests of a connection
// in order, so the response usually has the batch in flight.
func (a *appender) write(ctx context.Context) (err error) {
	f := &a.f
	if a.t.readBack == nil || f.floor == 0 || f.copies > 0 {
		f.cl, _, err = f.cn.startFrame(ctx, a.api, f.frame, nil, nil)
		return err
	}
	if a.reader == nil {
		a.reader = a.t.newReader(int(a.bucket), 0, math.MaxInt64)
	}
	a.reader.next, a.reader.size = f.floor, len(f.frame)+shortFetch
	req, buf := a.reader.request(f.floor)
	var cl *call
	if f.cl, cl, err = f.cn.startFrame(ctx, a.api, f.frame, req, buf); err == nil {
		f.fetch = &fetch{r: a.reader, cn: f.cn, cl: cl, used: f.used}
	}
	return err
}

// finishReadBack delivers the response of the fetch, if the batch was stored at the first
// attempt. Otherwise the response may be from a server that has lost its leadership.
func (a *appender) finishReadBack(ctx context.Context, stored bool) {
	fetch, r := a.f.fetch, a.reader
	if a.f.fetch = nil; fetch == nil {
		return
	}
	if !stored || a.f.copies > 1 {
		fetch.drop()
		return
	}
	body, err := fetch.cn.wait(ctx, fetch.cl, r.hold)
	if errors.Is(err, errWait) {
		fetch.drop()
	}
	if err != nil || r.scan(ctx, body) != nil || len(r.batches) == 0 {
		return
	}
	a.t.seen[a.bucket].add(idOf(&r.batches[len(r.batches)-1]))
	_ = r.deliver(ctx, func(rec *Records) error { return a.t.readBack(ctx, r.bucket, rec) })
	if r.spare = body; cap(body) > a.t.c.o.FetchBytes {
		a.reader = nil // release the memory of a large batch
	}
}
