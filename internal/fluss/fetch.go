package fluss

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

// fetch is one FetchLog request in flight.
type fetch struct {
	r    *reader
	cn   *conn
	cl   *call
	used *routes
}

// begin sends a fetch for an offset. It doesn't use the routes bad.
func (r *reader) begin(ctx context.Context, offset int64, bad *routes) (*fetch, error) {
	cn, used, err := r.t.leader(ctx, msg.KeyFetchLog, r.bucket, bad)
	if err != nil {
		return nil, &failedFetch{used, err}
	}
	if r.want.next == 0 && offset > r.t.seen[r.bucket].base() {
		// The response won't include the last seen batch, so verify that separately.
		if err := r.t.verify(ctx, r.bucket, used.via(cn, int32(r.bucket))); err != nil {
			return nil, &failedFetch{used, err}
		}
	}
	req, buf := r.request(offset)
	cl, err := cn.start(ctx, req, buf)
	if err != nil {
		return nil, &failedFetch{used, err}
	}
	return &fetch{r: r, cn: cn, cl: cl, used: used}, nil
}

// request returns a fetch for an offset, and a buffer for its response.
func (r *reader) request(offset int64) (*msg.FetchLogRequest, []byte) {
	o := r.t.c.o
	size := int32(min(r.size, math.MaxInt32))
	req := msg.FetchLogRequest{
		FollowerID: -1, MaxBytes: size, MinBytes: 1, MaxWaitMs: int32(min(r.hold, time.Minute).Milliseconds()),
		Tables: []msg.FetchLogTable{{
			TableID: r.t.info.ID,
			Buckets: []msg.FetchLogBucket{{Bucket: int32(r.bucket), Offset: offset, MaxBytes: size}},
		}},
	}
	buf := r.spare
	r.spare = nil
	if full := o.FetchBytes + fetchOverhead; r.bulk && cap(buf) < full && full <= o.MaxFrame {
		buf = make([]byte, 0, full)
	}
	return &req, buf
}

// fetchOverhead is extra space in a fetch buffer, for the envelope and a slightly larger
// batch.
const fetchOverhead = 64 << 10

// failedFetch keeps the routes with which a fetch could not be sent.
type failedFetch struct {
	used *routes
	err  error
}

func (e *failedFetch) Error() string { return e.err.Error() }
func (e *failedFetch) Unwrap() error { return e.err }

// wait returns the body of the response. The reader owns it.
func (f *fetch) wait(ctx context.Context) ([]byte, error) {
	body, err := f.cn.wait(ctx, f.cl, f.r.t.c.o.RequestTimeout+fetchWait)
	if err != nil && errors.Is(err, errWait) {
		f.cn.abandon(f.cl, err)
	}
	return body, err
}

// drop abandons the fetch.
func (f *fetch) drop() { f.cn.abandon(f.cl, errWait) }

// maxOutOfRange is the number of consecutive out-of-range errors that fail a read.
const maxOutOfRange = 4

// retry handles a failed fetch. It pauses and returns nil if the fetch should be retried.
func (r *reader) retry(ctx context.Context, used *routes, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var failed *failedFetch
	if errors.As(err, &failed) {
		used = failed.used
	}
	var read *ReadError
	var changed *TableChangedError
	if errors.As(err, &read) || errors.As(err, &changed) {
		return err
	}
	if errors.Is(err, ErrRegressed) {
		return r.fail(Regressed, err)
	}
	r.failures++
	code := CodeOf(err)
	if code == msg.LogOffsetOutOfRange {
		if r.ranges++; r.ranges >= maxOutOfRange {
			return r.fail(OutOfRange, err)
		}
	} else if !retryable(err, r.failures-1) {
		if code != msg.None {
			return r.fail(Refused, err)
		}
		return err
	}
	if time.Since(r.progress) > progressTimeout {
		return r.fail(NoProgress, err)
	}
	if err := sleep(ctx, backoff(r.failures)); err != nil {
		return err
	}
	if used != nil && used == r.t.routes.Load() && (code == msg.None || code.StaleMetadata() || code == msg.LogOffsetOutOfRange) {
		_, err := r.t.refresh(ctx, used)
		var changed *TableChangedError
		if errors.As(err, &changed) {
			return err
		}
	}
	return nil
}
