package arrowgo

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/row"
)

var nine = row.Schema{
	{Name: "job_id", Kind: row.STRING, Nullable: true},
	{Name: "event_id", Kind: row.STRING, Nullable: true},
	{Name: "attempt", Kind: row.INT, Nullable: true},
	{Name: "step", Kind: row.INT, Nullable: true},
	{Name: "event_type", Kind: row.STRING, Nullable: true},
	{Name: "action_id", Kind: row.STRING, Nullable: true},
	{Name: "payload_digest", Kind: row.STRING, Nullable: true},
	{Name: "emitted_at_ms", Kind: row.BIGINT, Nullable: true},
	{Name: "detail", Kind: row.STRING, Nullable: true},
}

// events are n records of an intent log, each with so many bytes of detail.
func events(n, detail int) (rows []row.Value) {
	for i := range n {
		job := fmt.Sprintf("job-%d", i%4)
		rows = append(rows,
			row.String(job), row.String(fmt.Sprintf("%s.owner/%d", job, i)), row.Int(int32(1+i)), row.Int(int32(-i)),
			row.String("ACTION_REQUESTED"), row.String(fmt.Sprintf("action-%d", i)), row.String(strings.Repeat("9f86d081884c7d65", 4)),
			row.Bigint(1700000000000+int64(i)), row.String(strings.Repeat("d", detail)))
	}
	return rows
}

var benchSizes = []int{1, 16, 64, 2000}

func BenchmarkEncode(b *testing.B) {
	for _, n := range benchSizes {
		rows := events(n, 460)
		for _, format := range []record.Format{record.Arrow, record.Indexed} {
			b.Run(fmt.Sprintf("format=%s/rows=%d/by=ours", strings.ToLower(format.String()), n), func(b *testing.B) {
				enc, err := record.NewEncoder(nine, format)
				require.NoError(b, err)
				var buf []byte
				b.ReportAllocs()
				for b.Loop() {
					if buf, err = enc.Append(buf[:0], meta, rows); err != nil {
						b.Fatal(err)
					}
				}
				perRow(b, n)
			})
		}
		b.Run(fmt.Sprintf("format=arrow/rows=%d/by=arrow-go", n), func(b *testing.B) {
			peer := newArrowPeer(b, nine)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := peer.message(rows); err != nil {
					b.Fatal(err)
				}
			}
			perRow(b, n)
		})
	}
}

// BenchmarkRead reads batches as a fetch delivers them, checksum included, and touches
// every value.
func BenchmarkRead(b *testing.B) {
	for _, n := range benchSizes {
		rows := events(n, 460)
		for _, format := range []record.Format{record.Arrow, record.Indexed} {
			b.Run(fmt.Sprintf("format=%s/rows=%d/by=ours", strings.ToLower(format.String()), n), func(b *testing.B) {
				enc, err := record.NewEncoder(nine, format)
				require.NoError(b, err)
				batch, err := enc.Append(nil, meta, rows)
				require.NoError(b, err)
				dec, err := record.NewDecoder(nine, format, nil)
				require.NoError(b, err)
				b.SetBytes(int64(len(batch)))
				b.ReportAllocs()
				for b.Loop() {
					rows := 0
					if err := read(dec, batch, func([]row.Value) { rows++ }); err != nil || rows != n {
						b.Fatal(rows, "rows were read:", err)
					}
				}
				perRow(b, n)
			})
		}
		b.Run(fmt.Sprintf("format=arrow/rows=%d/by=arrow-go", n), func(b *testing.B) {
			peer := newArrowPeer(b, nine)
			message, err := peer.message(rows)
			require.NoError(b, err)
			b.SetBytes(int64(len(message)))
			b.ReportAllocs()
			for b.Loop() {
				if err := peer.read(message, func(rec arrow.RecordBatch) { values(rec) }); err != nil {
					b.Fatal(err)
				}
			}
			perRow(b, n)
		})
	}
}

// read decodes every record of all batches. A row is only valid during its call.
func read(dec *record.Decoder, fetched []byte, sink func([]row.Value)) error {
	scan := record.NewScanner(fetched)
	for {
		batch, err := scan.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = dec.Reset(batch, 0)
		}
		for err == nil && dec.Next() {
			sink(dec.Row())
		}
		if err := errors.Join(err, dec.Err()); err != nil {
			return err
		}
	}
}

func perRow(b *testing.B, rows int) {
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(rows), "ns/row")
}
