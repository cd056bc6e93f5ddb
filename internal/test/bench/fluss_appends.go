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

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// flussAppends compares appends of one event with raw round trips of a prebuilt request, which
// has a row for each caller.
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

	alone := &contest{work: "fluss-append", unit: "us", entrants: []entrant{
		{name: "intentlog", call: func() error { return own(0) }},
		{name: "raw round trip", call: func() error { return raw.produce(one) }},
	}}
	together := &contest{work: "fluss-append64", unit: "rows/s", higher: true, entrants: []entrant{
		{name: "intentlog", run: func() (float64, error) { return rate(20_000, 64, own) }},
		{name: "raw round trip", run: func() (float64, error) {
			n, err := rate(500, 1, func(int) error { return raw.produce(many) })
			return 64 * n, err
		}},
	}}
	return errors.Join(alone.run(*rounds, r), together.run(*rounds, r))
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
	e := firstEvent("job-raw")
	batch := record.Encode(record.Header{SchemaID: info.SchemaID, WriterID: -1, Sequence: -1}, info.Schema, slices.Repeat([]record.Row{{
		record.String(""), record.String(e.EventID), record.Int(0), record.Int(0), record.String("BARRIER"),
		record.String(e.ActionID), record.String(e.PayloadDigest), record.Bigint(0), record.String(e.Detail),
	}}, n))
	return wire.EncodeRequest(wire.API_PRODUCE_LOG, 0, 1, &wire.ProduceLogRequest{
		Acks: proto.Int32(-1), TableId: &info.ID, TimeoutMs: proto.Int32(10_000), Batches: []*wire.Batch{{Bucket: proto.Int32(0), Records: batch}},
	})
}

// rawLog is a connection to the server of a log that has no other writer.
type rawLog struct {
	conn net.Conn
	in   *bufio.Reader
	info *fluss.TableInfo
}

func dialRaw(ctx context.Context, c *flusstest.Cluster) (*rawLog, error) {
	st, err := flussstore.Open(ctx, c.Bootstrap(), &flussstore.Options{Create: true, Table: "raw", Replicas: 1})
	if err != nil {
		return nil, err
	}
	defer st.Close()

	client := fluss.New(fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	defer client.Close()
	table, err := client.OpenTable(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: "raw"})
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", c.TabletServer(0).Addr())
	return &rawLog{conn: conn, in: bufio.NewReaderSize(conn, 64<<10), info: table.Info()}, err
}

// produce sends a request of produceRequest, and waits for its response.
func (l *rawLog) produce(frame []byte) error {
	if _, err := l.conn.Write(frame); err != nil {
		return err
	}
	response, err := wire.ReadResponse(l.in)
	if err != nil {
		return err
	}

	var m wire.WriteResponse
	if proto.Unmarshal(response.Body, &m) != nil || len(m.Results) != 1 || m.Results[0].GetBaseOffset() < 0 {
		return fmt.Errorf("raw request failed: %.200q", response.Body)
	}
	return nil
}
