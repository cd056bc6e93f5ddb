package fluss_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

func TestAppendErrorCodes(t *testing.T) {
	eachCode(t, func(t *testing.T, code wire.Code, transient bool) {
		onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
			table := logTable(t, c)
			for _, act := range []flusstest.Action{flusstest.Refuse(code), {Skip: true, Code: code}} {
				fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, always, act))
				began := time.Now()
				_, err := table.Append(t.Context(), 0, rowsOf("refused"))
				require.Equal(t, code, fluss.CodeOf(err))
				require.LessOrEqual(t, time.Since(began), 30*time.Second)
			}

			fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, flusstest.Action{BucketCode: code}))
			_, err := table.Append(t.Context(), 0, rowsOf("stored, and then refused"))
			require.Equal(t, transient, err == nil, err)
			require.Equal(t, 1, mustAppend(t, table, "next"), "it is not taken for a retry")
			requireRecords(t, table, 2, "0:stored, and then refused", "1:next")
		})
	})
}

func TestAppendRetry(t *testing.T) {
	for why, act := range map[string]flusstest.Action{
		"the response was lost":                 {DropResponse: true},
		"the request was lost":                  {DropRequest: true},
		"the connection ended after the append": {Close: true},
		"the connection ended in mid-response":  {Half: true},
		"the network doubled the request":       {Duplicate: true, DropResponse: true},
		"the response is late":                  {Delay: time.Minute},
	} {
		t.Run(why, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				table := logTable(t, c)
				mustAppend(t, table, "before")
				fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, act))
				require.Equal(t, 1, mustAppend(t, table, "a"))
				require.Equal(t, 3, fake.Count(wire.API_PRODUCE_LOG))
				require.Len(t, fake.Batches(path, 0), 2, "stored once")
			})
		})
	}
}

func TestAppendForgottenWriter(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, want := filled(t, c, 3)
		fake.ForgetWriters(path, 0)
		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, flusstest.Refuse(wire.Code_NOT_LEADER_OR_FOLLOWER)))
		mustAppend(t, table, "r3")
		require.Equal(t, 2, fake.Count(wire.API_INIT_WRITER))
		requireRecords(t, table, 4, append(want, "3:r3")...)
		require.EqualValues(t, 4, fake.End(path, 0))
	})
}

func TestAppendWithoutOffset(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, always, flusstest.Action{Edit: func(m proto.Message) {
			m.(*wire.WriteResponse).Results[0].BaseOffset = nil
		}}))
		_, err := logTable(t, c).Append(t.Context(), 0, rowsOf("a"))
		require.ErrorContains(t, err, "without an offset")
	})
}

func TestAppendCanceled(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		mustAppend(t, table, "first")
		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, flusstest.Action{DropResponse: true}))
		ctx, cancel := context.WithCancel(t.Context())
		errs := make(chan error)
		for _, id := range []string{"in flight", "waiting"} {
			go func() {
				_, err := table.Append(ctx, 0, rowsOf(id))
				errs <- err
			}()
			synctest.Wait()
		}
		cancel()
		require.ErrorIs(t, <-errs, context.Canceled)
		require.ErrorIs(t, <-errs, context.Canceled)
		mustAppend(t, table, "last")
		requireRecords(t, table, 3, "0:first", "1:in flight", "2:last")
	})
}

func TestAppendInvalidRows(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		for _, rows := range [][]record.Row{nil, {{record.String("a")}}, {{{}, record.Bigint(1)}}} {
			_, err := table.Append(t.Context(), 0, rows)
			require.Error(t, err)
		}
		_, err := table.Append(t.Context(), 0, rowsOf(strings.Repeat("x", fluss.MaxBatch)))
		require.ErrorIs(t, err, fluss.ErrTooLarge)
		require.ErrorIs(t, table.Put(t.Context(), rowsOf("a")), fluss.ErrUnsupported)
		require.Zero(t, fake.Count(wire.API_PRODUCE_LOG))
	})
}

func TestAppendLeaderChange(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		for i, tablet := range []int{0, 1, 0} {
			fake.Move(path, 0, tablet)
			require.Equal(t, i, mustAppend(t, table, "a"))
		}
		fake.Move(path, 0, 1)
		fake.Stop(0)
		fake.Stop(-1) // the coordinator: tablet servers know the leaders too
		require.Equal(t, 3, mustAppend(t, table, "a"))
		fake.Move(path, 0, -1)
		_, err := table.Append(t.Context(), 0, rowsOf("a"))
		require.ErrorContains(t, err, "no leader")
	})
}

func TestDroppedTable(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 3)
		require.NoError(t, c.DropTable(t.Context(), path))
		for range 2 { // before and after it is created again
			_, err := table.Append(t.Context(), 0, rowsOf("a"))
			require.ErrorIs(t, err, fluss.ErrDropped)
			_, err = readAll(t, table, 0, 1)
			require.ErrorIs(t, err, fluss.ErrDropped)
			logTable(t, c)
		}
		require.Empty(t, fake.Batches(path, 0))
	})
}

func TestCloseDuringAppend(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, always, flusstest.Action{DropResponse: true}))
		time.AfterFunc(time.Second, func() { _ = c.Close() })
		for range 2 {
			_, err := table.Append(t.Context(), 0, rowsOf("a"))
			require.ErrorIs(t, err, fluss.ErrClosed)
		}
	})
}

func TestPrimaryKeyTable(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		fake.SetHook(nth(wire.API_PUT_KV, 1, 1, flusstest.Action{DropResponse: true}))
		checkPrimaryKeyTable(t, c, path)
	})
}

func checkPrimaryKeyTable(t *testing.T, c *fluss.Client, path fluss.Path) {
	table := newTable(t, c, path, fluss.Descriptor{Schema: schema, PrimaryKey: []string{"id"}, Buckets: 3})
	var keys []string
	for n := range 30 { // several batches for each bucket
		keys = append(keys, strings.Repeat("k", 1+n*5000))
	}
	require.NoError(t, table.Put(t.Context(), rowsOf(keys...)))
	want := rowsOf(keys[1:]...)
	want[0][1] = record.Value{}
	require.NoError(t, table.Put(t.Context(), want[:1]))
	require.NoError(t, table.Delete(t.Context(), keys[:1]))
	got, err := table.Lookup(t.Context(), keys)
	require.NoError(t, err)
	require.ElementsMatch(t, want, got)
	got = nil
	for bucket := range 3 {
		rows, err := table.Scan(t.Context(), bucket)
		require.NoError(t, err)
		got = append(got, rows...)
	}
	require.ElementsMatch(t, want, got)
}
