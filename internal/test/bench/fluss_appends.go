package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// flussAppends compares appends of one event with raw round trips of a prebuilt request, which
// has a row for each caller.
func flussAppends(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	rounds := fs.Int("rounds", 15, "how often both take turns")
	if err := fs.Parse(args); err != nil {
		return err
	}
	c, st, err := newFlussLog(ctx, 1)
	if err != nil {
		return err
	}
	defer c.Close()
	defer st.Close()
	client := fluss.New(fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	defer client.Close()
	info, err := client.TableInfo(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: flussstore.DefaultTable})
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", c.TabletServer(0).Addr())
	if err != nil {
		return err
	}
	defer conn.Close()
	in := bufio.NewReader(conn)
	for _, k := range []int{1, 64} {
		frame, err := produceRequest(info, k)
		if err != nil {
			return err
		}
		var own, raw []float64
		for round := range *rounds {
			events := make([]store.Event, 4000+250*k)
			for i := range events {
				events[i] = firstEvent(fmt.Sprint("job-", k, "-", round, "-", i))
			}
			b, errRaw := rate(len(events)/k, 1, func(int) error { return produce(conn, in, frame) })
			_, errRead := st.Count(ctx) // reads the raw rows
			a, err := rate(len(events), k, func(i int) error {
				_, err := st.Append(ctx, events[i].JobID, store.Head{}, events[i:i+1], store.Index{State: store.Ended})
				return err
			})
			if err := errors.Join(errRaw, errRead, err); err != nil {
				return err
			}
			own, raw = append(own, a), append(raw, b*float64(k))
		}
		ratio := median(own) / median(raw)
		r.print(map[string]any{"work": "appends", "store": "fluss", "callers": k, "per_s": median(own), "raw": ratio},
			"%2d at once: %.0f appends/s, %.2f x raw round trips", k, median(own), ratio)
	}
	return nil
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

// produce sends a request of produceRequest, and waits for its acknowledgement.
func produce(conn net.Conn, in *bufio.Reader, frame []byte) error {
	if _, err := conn.Write(frame); err != nil {
		return err
	}
	h, err := wire.ReadHeader(in, new([9]byte), wire.DefaultMaxFrame)
	if err != nil {
		return err
	}
	body, err := wire.ReadBody(in, h.Body, nil)
	var m msg.ProduceLogResponse
	if err == nil && (h.Kind != wire.KindSuccess || m.Decode(body) != nil || len(m.Buckets) != 1 || m.Buckets[0].Code != msg.None) {
		return fmt.Errorf("raw append refused: %.200q", body)
	}
	return err
}
