package fluss_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

func TestCreateTable(t *testing.T) {
	for why, act := range map[string]flusstest.Action{
		"at once":                       {},
		"the coordinator is on standby": {Skip: true, Code: wire.Code_NOT_COORDINATOR_LEADER},
		"the response is lost":          {Close: true},
		"another client is faster":      {Code: wire.Code_TABLE_ALREADY_EXIST},
	} {
		t.Run(why, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				_, err := c.OpenTable(t.Context(), path)
				require.ErrorIs(t, err, fluss.ErrNotFound)
				d := fluss.Descriptor{
					Schema:     append(record.Schema{{Name: "i", Kind: record.INT}, {Name: "b", Kind: record.BYTES}}, schema...),
					PrimaryKey: []string{"id"}, BucketKey: []string{"id"}, Buckets: 3, Comment: "c",
					Properties: map[string]string{"table.log.ttl": "0 ms"}, Custom: map[string]string{"owner": "me"},
				}
				fake.SetHook(nth(wire.API_CREATE_TABLE, 1, 3, act))
				require.NoError(t, c.CreateTable(t.Context(), path, d))
				table, err := c.OpenTable(t.Context(), path)
				require.NoError(t, err)
				require.Equal(t, d, table.Info().Descriptor)
			})
		})
	}
}

var lakeTable = fluss.Descriptor{Schema: schema, Buckets: 1, Properties: map[string]string{"table.datalake.enabled": "true"}}

// With Iceberg, an attempt to create a lake table in a missing database can't be repeated.
func TestCreateTableInNewDatabase(t *testing.T) {
	for name, row := range map[string]struct {
		descriptor     fluss.Descriptor
		createDatabase flusstest.Action
	}{
		"plain table":                          {descriptor: oneBucket},
		"lake table":                           {descriptor: lakeTable},
		"lake table, another client is faster": {lakeTable, flusstest.Action{Code: wire.Code_DATABASE_ALREADY_EXIST}},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				p := fluss.Path{Database: "new", Table: "events"}
				fake.SetHook(nth(wire.API_CREATE_DATABASE, 1, always, row.createDatabase))
				require.NoError(t, c.CreateTable(t.Context(), p, row.descriptor))
				_, err := c.OpenTable(t.Context(), p)
				require.NoError(t, err)
			})
		})
	}
}

// A user who may create tables in a database is still refused when asking to create that database.
func TestCreateLakeTableWithoutClusterRights(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		fake.SetHook(nth(wire.API_CREATE_DATABASE, 1, always, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
		require.NoError(t, c.CreateTable(t.Context(), path, lakeTable), "the database exists")
		_, err := c.OpenTable(t.Context(), path)
		require.NoError(t, err)

		err = c.CreateTable(t.Context(), fluss.Path{Database: "new", Table: "events"}, lakeTable)
		require.Equal(t, wire.Code_AUTHORIZATION, fluss.CodeOf(err))
	})
}

// Any other failure to create the database must leave the lakehouse untouched.
func TestCreateLakeTableAfterFailure(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		p := fluss.Path{Database: "new", Table: "events"}
		fake.SetHook(nth(wire.API_CREATE_DATABASE, 1, always, flusstest.Action{Skip: true, Code: wire.Code_UNKNOWN_SERVER_ERROR}))
		require.Equal(t, wire.Code_UNKNOWN_SERVER_ERROR, fluss.CodeOf(c.CreateTable(t.Context(), p, lakeTable)))

		fake.SetHook(nil)
		require.NoError(t, c.CreateTable(t.Context(), p, lakeTable))
	})
}

// While another client's table is half created, Fluss refuses both to describe it and to create it.
// The durations are those of the synctest bubble.
func TestConcurrentCreation(t *testing.T) {
	calls := map[wire.API]func(context.Context, *fluss.Client) error{
		wire.API_GET_TABLE_INFO: func(ctx context.Context, c *fluss.Client) error {
			_, err := c.OpenTable(ctx, path)
			return err
		},
		wire.API_CREATE_TABLE: func(ctx context.Context, c *fluss.Client) error {
			return c.CreateTable(ctx, path, fluss.Descriptor{Schema: schema, Buckets: 1})
		},
	}
	for api, call := range calls {
		t.Run(api.String(), func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
				logTable(t, c)
				refuse := nth(api, 1, always, flusstest.Action{Skip: true, Code: wire.Code_UNKNOWN_SERVER_ERROR})

				fake.SetHook(refuse)
				time.AfterFunc(3*time.Second, func() { fake.SetHook(nil) })
				require.NoError(t, call(t.Context(), c), "it waits for a slow coordinator")

				fake.SetHook(refuse)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				require.Equal(t, wire.Code_UNKNOWN_SERVER_ERROR, fluss.CodeOf(call(ctx, c)))
				require.NoError(t, ctx.Err(), "it gives up by itself if the error persists")

				ctx, cancel = context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				began := time.Now()
				require.ErrorIs(t, call(ctx, c), context.DeadlineExceeded)
				require.Equal(t, time.Second, time.Since(began), "it stops when the context ends")
			})
		})
	}
}

// An open table is described again if it is missing from the metadata. That happens inside the
// retries of a request, which must not repeat the wait for a concurrent creation.
func TestMissingTableCannotBeDescribed(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			if r.API == wire.API_GET_METADATA || r.API == wire.API_GET_TABLE_INFO {
				return flusstest.Action{Skip: true, Code: wire.Code_UNKNOWN_SERVER_ERROR}
			}
			return flusstest.Action{}
		})

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := table.Append(ctx, 0, rowsOf("a"))
		require.Equal(t, wire.Code_UNKNOWN_SERVER_ERROR, fluss.CodeOf(err))
		require.NoError(t, ctx.Err())
	})
}

func editMetadata(edit func(*wire.MetadataResponse)) flusstest.Action {
	return flusstest.Action{Edit: func(m proto.Message) { edit(m.(*wire.MetadataResponse)) }}
}

// The first server that the client asks never learns the leader, or knows only an older table.
func TestStaleMetadata(t *testing.T) {
	for _, edit := range []func(*wire.MetadataResponse){
		func(m *wire.MetadataResponse) { m.Tables[0].Buckets[0].Leader = nil },
		func(m *wire.MetadataResponse) { m.Tables[0].TableId = proto.Int64(-5) },
	} {
		onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
			table := logTable(t, c)
			fake.SetHook(func(r flusstest.Request) flusstest.Action {
				if r.API == wire.API_GET_METADATA && r.Addr == fake.Bootstrap() {
					return editMetadata(edit)
				}
				return flusstest.Action{}
			})
			mustAppend(t, table, "a")
		})
	}
}

func TestUnauthorizedTable(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			switch r.API {
			case wire.API_GET_METADATA:
				return editMetadata(func(m *wire.MetadataResponse) { m.Tables = nil })
			case wire.API_GET_TABLE_INFO:
				return flusstest.Refuse(wire.Code_AUTHORIZATION)
			}
			return flusstest.Action{}
		})
		_, err := table.Append(t.Context(), 0, rowsOf("a"))
		require.Equal(t, wire.Code_AUTHORIZATION, fluss.CodeOf(err))
		require.NotErrorIs(t, err, fluss.ErrDropped)
	})
}

func TestAllowAddr(t *testing.T) {
	o := fluss.Options{AllowAddr: func(string) error { return errors.New("not one of ours") }}
	onFakeWith(t, flusstest.FakeOptions{}, o, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		trusting := fluss.New(fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial})
		defer trusting.Close()
		logTable(t, trusting)
		table, err := c.OpenTable(t.Context(), path)
		require.NoError(t, err)
		_, err = table.Append(t.Context(), 0, rowsOf("a"))
		require.ErrorContains(t, err, "no leader")
		require.Equal(t, 2, fake.Count(wire.API_API_VERSIONS), "one connection of each client")
	})
}
