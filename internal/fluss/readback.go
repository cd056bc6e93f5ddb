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

// startReadBack fetches what follows the last batch that the client has seen. A server starts
// the requests of a connection in order, so the response usually has the batch in flight.
func (a *appender) startReadBack(ctx context.Context) {
	f := &a.f
	if a.t.readBack == nil || f.floor == 0 || f.copies > 1 {
		return
	}
	if a.reader == nil {
		a.reader = a.t.newReader(int(a.bucket), 0, math.MaxInt64)
	}
	a.reader.next, a.reader.size = f.floor, len(f.frame)+shortFetch
	f.fetch, _ = a.reader.send(ctx, f.cn, f.used, f.floor) // the append reports a broken connection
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
