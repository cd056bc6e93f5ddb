package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// flussAppends compares appends of one event with raw round trips of a prebuilt request, which
// has a row for each caller. Only a fetch tells the commit time, which the store must return.
func flussAppends(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	rounds := fs.Int("rounds", 9, "number of rounds")
	if err := fs.Parse(args); err != nil {
		return err
	}
	c, st, err := newFlussLog(ctx, 1)
	if err != nil {
		return err
	}
	defer c.Close()
	defer st.Close()
	raw, err := dialRaw(ctx, c)
	if err != nil {
		return err
	}
	defer raw.conn.Close()
	var jobs atomic.Int64
	template := firstEvent("")
	own := func(int) error {
		e := template
		e.JobID = "job-" + strconv.FormatInt(jobs.Add(1), 10)
		e.EventID = e.JobID + e.EventID
		_, err := st.Append(ctx, e.JobID, store.Head{}, []store.Event{e}, store.Index{State: store.Ended})
		return err
	}
	one, errOne := produceRequest(raw.info, 1)
	many, errMany := produceRequest(raw.info, 64)
	if err := errors.Join(errOne, errMany); err != nil {
		return err
	}
	alone := &contest{work: "fluss-append", unit: "us", entrants: []entrant{{name: "intentlog", call: func() error { return own(0) }}}}
	together := &contest{work: "fluss-append64", unit: "rows/s", higher: true, entrants: []entrant{
		{name: "intentlog", run: func() (float64, error) { return rate(20_000, 64, own) }},
	}}
	for i, name := range []string{"raw round trip", "raw round trip with a fetch"} {
		alone.entrants = append(alone.entrants, entrant{name: name, call: func() error { return raw.produce(one, 1, i == 1) }})
		together.entrants = append(together.entrants, entrant{name: name, run: func() (float64, error) {
			n, err := rate(500, 1, func(int) error { return raw.produce(many, 64, i == 1) })
			return 64 * n, err
		}})
	}
	return errors.Join(alone.hold(*rounds, r), together.hold(*rounds, r))
}

func firstEvent(job string) store.Event {
	return store.Event{
		JobID: job, EventID: ids.Event(job, 1, "00000000-0000-4000-8000-000000000000", 1), Attempt: 1, Step: 1, Type: store.Started,
		ActionID: ids.Action(job, "pay"), PayloadDigest: intent.Digest(payload), Detail: string(payload),
	}
}

// produceRequest returns a request that appends n rows. It has no writer ID, so it can be
// repeated.
func produceRequest(info *fluss.TableInfo, n int) ([]byte, error) {
	enc, err := record.NewEncoder(info.Schema, record.Arrow)
	if err != nil {
		return nil, err
	}
	e := firstEvent("job-raw")
	batch, err := enc.Append(nil, record.Meta{SchemaID: int16(info.SchemaID), WriterID: -1, Sequence: -1}, slices.Repeat([]row.Value{
		row.String(""), row.String(e.EventID), row.Int(0), row.Int(0), row.String("BARRIER"),
		row.String(e.ActionID), row.String(e.PayloadDigest), row.Bigint(0), row.String(e.Detail),
	}, n))
	frame := wire.AppendRequest(nil, int16(msg.KeyProduceLog), 0, 0, 0)
	frame = append(msg.AppendBatchPrefix(frame, msg.KeyProduceLog, info.ID, 10_000, 0, len(batch)), batch...)
	wire.SetRequest(frame, 1)
	return frame, err
}

// rawLog is a connection to the server of a log that has no other writer.
type rawLog struct {
	conn net.Conn
	in   *bufio.Reader
	info *fluss.TableInfo
	end  int64
	body []byte
}

func dialRaw(ctx context.Context, c *flusstest.Cluster) (*rawLog, error) {
	st, err := flussstore.Open(ctx, c.Bootstrap(), &flussstore.Options{Create: true, Table: "raw"})
	if err != nil {
		return nil, err
	}
	defer st.Close()
	client := fluss.New(fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	defer client.Close()
	info, err := client.TableInfo(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: "raw"})
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", c.TabletServer(0).Addr())
	return &rawLog{conn: conn, in: bufio.NewReaderSize(conn, 64<<10), info: info}, err
}

// produce sends a request of produceRequest, and optionally a fetch of its rows in the same
// write. It waits for the responses.
func (l *rawLog) produce(frame []byte, rows int64, fetch bool) error {
	requests := net.Buffers{frame}
	if fetch {
		m := msg.FetchLogRequest{FollowerID: -1, MaxBytes: 1, MinBytes: 1, Tables: []msg.FetchLogTable{{
			TableID: l.info.ID, Buckets: []msg.FetchLogBucket{{Offset: l.end, MaxBytes: 1}},
		}}}
		requests = append(requests, m.Append(wire.AppendRequest(nil, int16(m.Key()), 0, 0, 0)))
		wire.SetRequest(requests[1], 2)
	}
	responses := len(requests)
	if _, err := requests.WriteTo(l.conn); err != nil {
		return err
	}
	for range responses {
		h, err := wire.ReadHeader(l.in, new([9]byte), wire.DefaultMaxFrame)
		if err == nil {
			l.body, err = wire.ReadBody(l.in, h.Body, l.body)
		}
		if err != nil {
			return err
		}
		var m msg.ProduceLogResponse
		stored := h.ID == 1 && m.Decode(l.body) == nil && len(m.Buckets) == 1 && m.Buckets[0].Code == msg.None
		if fetched := h.ID == 2 && h.Body > len(frame)/2; h.Kind != wire.KindSuccess || !stored && !fetched {
			return fmt.Errorf("raw request failed: %.200q", l.body)
		}
	}
	l.end += rows
	return nil
}
