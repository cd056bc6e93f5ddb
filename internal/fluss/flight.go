package fluss

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// flight is the state of a batch in flight. Another goroutine can take it over if the leader's
// context ends.
type flight struct {
	calls []*waiter
	buf   []byte // memory of frame
	frame []byte // the whole request; nil until encoded. Identical on every attempt but for the header

	began    time.Time
	attempts int     // attempts made, sent or not
	copies   int     // copies that may have been sent
	inDoubt  bool    // some copy may be in the log
	renewed  bool    // a second writer ID was tried
	slow     bool    // the next pause is a long one
	bad      *routes // routes with which the last attempt failed
	used     *routes
	pause    bool  // wait before the next attempt
	last     error // why the last attempt failed

	cn    *conn
	cl    *call  // in flight, else nil
	fetch *fetch // see Table.ReadBack; may be nil

	checksum uint32 // of the batch
	rows     int64  // in the batch
	floor    int64  // end of the last seen batch when the first copy was sent
	acked    bool   // a copy was acknowledged at base, but confirm hasn't finished
	base     int64
}

func (f *flight) start(a *appender, w *waiter) {
	*f = flight{calls: append(f.calls[:0], w), buf: f.buf}
}

// sent reports whether a copy may have been sent.
func (f *flight) sent() bool { return f.copies > 0 }

// transmit sends the batch until its outcome is known or RetryTimeout has passed, and sets the
// result of each call. It returns false if ctx ended first; call it again to continue.
func (a *appender) transmit(ctx context.Context) bool {
	f := &a.f
	if f.began.IsZero() {
		f.began = time.Now()
	}
	for {
		if f.acked {
			return a.confirm(ctx)
		}
		if f.cl == nil {
			if f.pause && !a.pause(ctx) {
				return false
			}
			if done, ok := a.send(ctx); !ok {
				return false
			} else if done {
				return true
			}
			if f.cl == nil {
				continue // nothing was sent: retry
			}
		}
		body, err := f.cn.wait(ctx, f.cl, a.t.c.o.RequestTimeout)
		if err != nil && errors.Is(err, errWait) {
			if ctx.Err() != nil {
				return false
			}
			f.cn.abandon(f.cl, err)
		}
		f.cl = nil
		if a.handleResponse(body, err) {
			return true
		}
	}
}

// pause waits before another attempt. It returns false when the context ended.
func (a *appender) pause(ctx context.Context) bool {
	f := &a.f
	d := backoff(f.attempts - 1)
	if f.slow {
		d = slowBackoff(f.attempts - 1)
	}
	a.t.c.o.Logger.WarnContext(ctx, "fluss: retrying append", "table", a.t.info.Path, "bucket", a.bucket, "attempt", f.attempts, "error", f.last)
	if sleep(ctx, d) != nil {
		return false
	}
	f.pause, f.slow = false, false
	return true
}

// send starts an attempt. done reports whether the outcome of the batch is known. ok is false
// if ctx ended before anything was written.
func (a *appender) send(ctx context.Context) (done, ok bool) {
	f := &a.f
	f.attempts++
	cn, used, err := a.t.leader(ctx, a.api, int(a.bucket), f.bad)
	f.used = used
	if err == nil && a.writerID < 0 {
		err = a.newWriter(ctx, cn)
	}
	if err == nil && f.frame == nil {
		if err := a.encode(); err != nil {
			a.end(NotStored, err)
			return true, true
		}
	}
	if err == nil {
		if f.copies == 0 {
			last, lost := a.t.seen[a.bucket].get()
			if lost != nil {
				a.end(NotStored, lost)
				return true, true
			}
			f.floor = last.next
		}
		f.cn = cn
		err = a.write(ctx)
		var t *TransportError
		if err == nil || errors.As(err, &t) && t.Sent {
			f.copies++
			f.inDoubt = f.inDoubt || err != nil
		}
	}
	if err == nil {
		return false, true
	}
	if ctx.Err() != nil {
		f.attempts--
		return false, false
	}
	return a.retry(err, verdict{absent: true, retry: retryable(err, f.attempts-1), stale: true}), true
}

// handleResponse processes the result of an attempt, and reports whether the outcome of the
// batch is known.
func (a *appender) handleResponse(body []byte, err error) bool {
	f := &a.f
	var v verdict
	if err == nil {
		var base int64
		if base, err = a.result(body); err == nil {
			if a.api == msg.KeyProduceLog {
				f.acked, f.base = true, base
				return false
			}
			a.stored(base)
			return true
		}
	}
	var refused *ServerError
	if errors.As(err, &refused) {
		v = classify(refused.Code)
		if refused.Code == msg.UnknownServerError && f.attempts > maxUnknownServerErrors {
			v.retry = false
		}
	} else if !errors.Is(err, ErrBaseOffset) && !errors.Is(err, ErrProtocol) {
		v = verdict{retry: !errors.Is(err, ErrClosed), stale: true} // no response
	}
	if v.renew && !f.renewed && (!f.inDoubt || refused.Code == msg.OutOfOrderSequence && a.sequence > 0) {
		// The leader doesn't know this writer, so its log has no copy. It also refuses a late
		// copy, whose sequence is above 0. So the rows can be sent under a new writer ID.
		a.t.c.o.Logger.Warn("fluss: writer replaced", "table", a.t.info.Path, "bucket", a.bucket, "error", err)
		f.renewed, f.frame, a.writerID = true, nil, -1
		return false
	}
	if v.renew {
		v.absent = false
	}
	return a.retry(err, v)
}

// retry prepares a retry after a failed attempt. If there is none, it sets the outcome and
// returns true.
func (a *appender) retry(err error, v verdict) bool {
	f := &a.f
	f.last = err
	a.failure.Store(&err)
	f.inDoubt = f.inDoubt || !v.absent
	if v.retry && time.Since(f.began) < a.t.c.o.RetryTimeout {
		f.pause, f.slow = true, v.slow
		if !v.stale {
			f.bad = nil
		} else if f.used != nil {
			f.bad = f.used
		}
		return false
	}
	o := NotStored
	if f.inDoubt {
		o = Unknown
	}
	a.end(o, err)
	return true
}

// end fails all calls. It discards the writer ID, because other rows must not reuse the
// sequence while a copy of these may still arrive.
func (a *appender) end(o Outcome, err error) {
	for _, w := range a.f.calls {
		w.err = a.fail(o, err)
	}
	a.writerID = -1
	a.finishReadBack(a.t.c.ctx, false)
}

// stored sets the offset of each call.
func (a *appender) stored(base int64) {
	a.failure.Store(nil)
	if a.sequence == math.MaxInt32 {
		a.sequence = 0
	} else {
		a.sequence++
	}
	for _, w := range a.f.calls {
		w.base, w.err = base, nil
		base += w.count
	}
}

// newWriter requests a writer ID.
func (a *appender) newWriter(ctx context.Context, cn *conn) error {
	var m msg.InitWriterResponse
	if err := cn.roundTrip(ctx, &msg.InitWriterRequest{Tables: []msg.TablePath{a.t.info.Path.wire()}}, &m); err != nil {
		// The batch itself was not sent.
		return &notSent{err}
	}
	if m.WriterID < 0 {
		return fmt.Errorf("%w: writer ID %d", ErrProtocol, m.WriterID)
	}
	a.writerID, a.sequence = m.WriterID, 0
	return nil
}

// encode builds the request. It encodes the batch first, and then the header in front of it.
func (a *appender) encode() error {
	const room = wire.RequestHeaderLen + msg.MaxBatchPrefix
	f := &a.f
	meta := record.Meta{SchemaID: int16(a.t.info.SchemaID), WriterID: a.writerID, Sequence: a.sequence}
	buf := append(f.buf[:0], make([]byte, room)...)
	var err error
	if a.api == msg.KeyPutKv {
		buf, err = record.AppendPuts(buf, meta, a.puts)
	} else {
		buf, err = a.t.enc.Append(buf, meta, a.values)
	}
	f.buf = buf
	if err != nil {
		return err
	}
	if len(buf) > a.t.c.o.MaxFrame {
		return fmt.Errorf("%w: %d bytes", ErrBatchTooLarge, len(buf))
	}
	size := len(buf) - room
	if a.api == msg.KeyProduceLog {
		f.checksum, f.rows = record.Checksum(buf[room:]), int64(len(a.values)/len(a.t.info.Schema))
	}
	var front [room]byte
	head := wire.AppendRequest(front[:0], int16(a.api), 0, 0, 0)
	head = msg.AppendBatchPrefix(head, a.api, a.t.info.ID, a.t.c.o.serverWait(), a.bucket, size)
	f.frame = buf[room-len(head):]
	copy(f.frame, head)
	return nil
}

// result decodes a response, and returns the batch's base offset.
func (a *appender) result(body []byte) (int64, error) {
	var m msg.ProduceLogResponse // PutKvResponse has the same fields
	if err := m.Decode(body); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	i := slices.IndexFunc(m.Buckets, func(r msg.ProduceLogResult) bool { return r.Bucket == a.bucket })
	if i < 0 {
		return 0, fmt.Errorf("%w: %s named no bucket %d", ErrProtocol, a.api, a.bucket)
	}
	r := &m.Buckets[i]
	switch {
	case r.Code == msg.DuplicateSequence && r.BaseOffset >= 0:
	case r.Code != msg.None:
		return 0, serverError(a.api, a.f.cn.addr, r.Code, r.Message)
	case r.BaseOffset < 0 && a.api == msg.KeyProduceLog:
		return 0, ErrBaseOffset
	}
	return r.BaseOffset, nil
}

// notSent marks the failure of a request that prepares a batch.
type notSent struct{ err error }

func (e *notSent) Error() string { return "get a writer ID: " + e.err.Error() }
func (e *notSent) Unwrap() error { return e.err }
