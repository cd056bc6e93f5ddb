package fluss_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

type fetchResult = wire.FetchLogResponse_Result

func TestReadRange(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, want := filled(t, c, 20)
		for from := range 20 {
			for to := from + 1; to <= 20; to++ {
				got, err := readAll(t, table, from, to)
				require.NoError(t, err)
				require.Equal(t, want[from:to], got, "[%d, %d)", from, to)
			}
		}
		stop := errors.New("enough")
		require.Equal(t, stop, table.Read(t.Context(), 0, 0, 9, func([]fluss.Record) error { return stop }))
	})
}

func TestReadErrorCodes(t *testing.T) {
	eachCode(t, func(t *testing.T, code wire.Code, transient bool) {
		onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
			table, _ := filled(t, c, 3)
			for _, act := range []flusstest.Action{flusstest.Refuse(code), {Code: code}} {
				fake.SetHook(nth(wire.API_FETCH_LOG, 1, 1, act))
				got, err := readAll(t, table, 0, 3)
				require.Equal(t, transient || code == wire.Code_LOG_OFFSET_OUT_OF_RANGE, err == nil, err)
				require.Equal(t, err == nil, len(got) == 3)

				fake.SetHook(nth(wire.API_FETCH_LOG, 1, always, act))
				began := time.Now()
				_, err = readAll(t, logTable(t, c), 0, 3)
				require.Error(t, err)
				require.LessOrEqual(t, time.Since(began), 30*time.Second)
			}
		})
	})
}

func TestReadIncompleteLog(t *testing.T) {
	edit := func(edit func(r *fetchResult, batches [][]byte)) func(*flusstest.Fake) {
		return func(f *flusstest.Fake) {
			batches := f.Batches(path, 0)
			f.SetHook(nth(wire.API_FETCH_LOG, 1, always, flusstest.EditFetch(func(r *fetchResult) { edit(r, batches) })))
		}
	}
	for why, tt := range map[string]struct {
		want error
		harm func(*flusstest.Fake)
	}{
		"the prefix has expired": {fluss.ErrExpired, func(f *flusstest.Fake) { f.Trim(path, 0, 2) }},
		"the prefix is in the lakehouse": {fluss.ErrExpired, func(f *flusstest.Fake) {
			f.Trim(path, 0, 2)
			edit(func(r *fetchResult, _ [][]byte) { r.Code = nil })(f)
		}},
		"the prefix is remote":  {fluss.ErrRemote, edit(func(r *fetchResult, _ [][]byte) { r.Remote = &wire.RemoteLog{Dir: new("s3://dir")} })},
		"the log is shorter":    {context.DeadlineExceeded, func(f *flusstest.Fake) { f.Truncate(path, 0, 3) }},
		"responses are empty":   {context.DeadlineExceeded, edit(func(r *fetchResult, _ [][]byte) { r.Records = nil })},
		"only old batches come": {context.DeadlineExceeded, edit(func(r *fetchResult, b [][]byte) { r.Records = b[0] })},
		"a batch is missing":    {fluss.ErrCorrupt, edit(func(r *fetchResult, b [][]byte) { r.Records = slices.Concat(b[0], b[2]) })},
		"the first is missing":  {fluss.ErrCorrupt, edit(func(r *fetchResult, b [][]byte) { r.Records = b[1] })},
		"the first is cut":      {fluss.ErrCorrupt, edit(func(r *fetchResult, b [][]byte) { r.Records = b[0][:50] })},
		"a bit has flipped":     {fluss.ErrCorrupt, edit(func(r *fetchResult, _ [][]byte) { r.Records[60] ^= 4 })},
		"another schema": {fluss.ErrUnsupported, edit(func(r *fetchResult, _ [][]byte) {
			r.Records = record.Encode(record.Header{SchemaID: 2}, schema, rowsOf("a"))
		})},
	} {
		t.Run(why, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				filled(t, c, 6)
				tt.harm(fake)
				_, err := readAll(t, logTable(t, c), 0, 6)
				require.ErrorIs(t, err, tt.want)
				require.Less(t, fake.Count(wire.API_FETCH_LOG), 100, "no spinning")
			})
		})
	}
}

func TestReadOtherTable(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 3)
		fake.SetHook(nth(wire.API_FETCH_LOG, 1, always, flusstest.Action{Edit: func(m proto.Message) {
			m.(*wire.FetchLogResponse).Tables[0].TableId = proto.Int64(99)
		}}))
		_, err := readAll(t, table, 0, 3)
		require.ErrorContains(t, err, "other tables")
	})
}

func TestReadTransientErrors(t *testing.T) {
	for why, act := range map[string]flusstest.Action{
		"a response is lost":                  {DropResponse: true},
		"the connection ends":                 {Close: true},
		"the connection ends in mid-response": {Half: true},
		"a response is empty":                 flusstest.EditFetch(func(r *fetchResult) { r.Records = nil }),
		"out of range for a moment":           flusstest.Refuse(wire.Code_LOG_OFFSET_OUT_OF_RANGE),
	} {
		t.Run(why, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				table, want := filled(t, c, 30)
				fake.SetHook(nth(wire.API_FETCH_LOG, 3, 1, act))
				requireRecords(t, table, 30, want...)
			})
		})
	}
}

func TestReadLeaderChange(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 30)
		next := int64(0)
		require.NoError(t, table.Read(t.Context(), 0, 0, 30, func(records []fluss.Record) error {
			require.Equal(t, next, records[0].Offset)
			next += int64(len(records))
			switch next {
			case 6:
				fake.Move(path, 0, 1)
			case 15:
				fake.Move(path, 0, 0)
				fake.Stop(1)
			}
			return nil
		}))
		require.EqualValues(t, 30, next)
	})
}

// Calls that are too short for a request to time out still find the successor of a frozen leader.
func TestEndFrozenLeader(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 3)
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			return flusstest.Action{DropRequest: r.Addr == fake.Tablet(0)}
		})
		fake.Move(path, 0, 1)
		var err error
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err = table.End(ctx, 0)
			cancel()
		}
		require.NoError(t, err)
	})
}

func TestReadRemote(t *testing.T) {
	var segment []byte
	o := fluss.Options{FetchBytes: 500, ReadRemote: func(_ context.Context, path string, p []byte, offset int64) (int, error) {
		require.Equal(t, "file:/remote/id/00000000000000000000.log", path)
		return bytes.NewReader(segment).ReadAt(p, offset)
	}}
	onFakeWith(t, flusstest.FakeOptions{}, o, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, want := filled(t, c, 40)
		large := strings.Repeat("x", 100_000) // more than the first read gets
		mustAppend(t, table, large)
		var positions []int32 // by offset, where its batch begins
		for _, b := range fake.Batches(path, 0) {
			batch, _, err := record.Next(b)
			require.NoError(t, err)
			positions = append(positions, slices.Repeat([]int32{int32(len(segment))}, batch.Count)...)
			segment = append(segment, b...)
		}
		segments := []*wire.RemoteLog_Segment{{Id: new("id"), StartOffset: proto.Int64(0), Size: new(int32(len(segment)))}}
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			return flusstest.EditFetch(func(result *fetchResult) {
				offset := r.Message.(*wire.FetchLogRequest).Tables[0].Buckets[0].GetOffset()
				position := positions[max(0, offset-4)] // a server's index is sparse
				result.Records = nil
				result.Remote = &wire.RemoteLog{Dir: new("file:/remote"), FirstPosition: &position, Segments: segments}
			})
		})
		requireRecords(t, table, 41, append(want, "40:"+large)...)
		segment = nil
		_, err := readAll(t, table, 0, 1)
		require.ErrorIs(t, err, fluss.ErrRemote)

		segments[0].StartOffset = proto.Int64(8) // The server has lost the first segment.
		_, err = readAll(t, table, 0, 1)
		require.ErrorIs(t, err, fluss.ErrCorrupt)
		require.ErrorContains(t, err, "skips to offset 8")
	})
}

// A batch without rows takes an offset.
func TestReadEmptyBatch(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 1)
		for _, offset := range []int64{1, 3} {
			empty := make([]byte, 48)
			empty[8] = 36
			binary.LittleEndian.PutUint32(empty[21:], crc32.Checksum(empty[25:], crc32.MakeTable(crc32.Castagnoli)))
			record.Stamp(empty, offset, 0)
			fake.AppendRaw(path, 0, offset, 1, empty)
			mustAppend(t, table, "after")
		}
		requireRecords(t, table, 4, "0:r0", "2:after")
	})
}

// If a log loses its end and is filled again, its offsets still grow, so they can't reveal the
// loss.
func TestRegressedLog(t *testing.T) {
	for refill := range 9 { // to less, as much, and more than it had
		onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
			writer, want := filled(t, c, 6)
			reader := logTable(t, c)
			requireRecords(t, reader, 6, want...)
			fake.Truncate(path, 0, 1)
			fake.ForgetWriters(path, 0)
			for range refill {
				mustAppend(t, logTable(t, c), "other")
			}
			fake.Stop(0)
			fake.Start(0)
			for range 2 {
				_, err := writer.Append(t.Context(), 0, rowsOf("a"))
				require.ErrorIs(t, err, fluss.ErrRegressed)
			}
			mustAppend(t, logTable(t, c), "other", "other")
			got, err := readAll(t, reader, 6, 7)
			require.ErrorIs(t, err, fluss.ErrRegressed)
			require.Empty(t, got)
		})
	}
}

// It isn't a loss if the last seen batch has simply expired.
func TestExpiredLastBatch(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 3)
		mustAppend(t, logTable(t, c), "r3", "r4")
		fake.Trim(path, 0, 4)
		time.Sleep(time.Minute)
		start, err := table.Start(t.Context(), 0)
		require.NoError(t, err)
		end, err := table.End(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, [2]int64{4, 5}, [2]int64{start, end})
		time.Sleep(time.Minute)
		require.Equal(t, 5, mustAppend(t, table, "r5"))
	})
}

func TestTime(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		now := time.Now()
		for skew, want := range map[time.Duration]int64{
			0: now.UnixMilli(), time.Hour: now.UnixMilli(), -2 * time.Second: now.Add(-time.Minute).UnixMilli(),
			-2 * time.Hour: 0, 9999 * time.Hour: 0,
		} {
			fake.SetSkew(skew)
			got, err := table.Time(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, want, got, skew)
		}
	})
}
