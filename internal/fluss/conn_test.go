package fluss_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// openOn opens a table on a server that the test writes by hand.
func openOn(t *testing.T, o fluss.Options, serve func(net.Conn)) error {
	o.Bootstrap = []string{"fluss.example:9123"}
	o.Dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			serve(server)
		}()
		return client, nil
	}
	c := fluss.New(o)
	defer c.Close()
	_, err := c.OpenTable(t.Context(), path)
	return err
}

func TestConnMalformedResponse(t *testing.T) {
	for response, says := range map[string]string{
		"HTTP/1.1 400 Bad Request\r\n":             "web server",
		"\x00\x00\x00\x08\x02\x08\x30\x12\x03bye":  "bye",
		"\x00\x00\x00\x06\x00\x00\x00\x00\x01\xff": "violates the protocol",
		"\x00\x00\x00\x06\x01\x00\x00\x00\x01\xff": "violates the protocol",
	} {
		synctest.Test(t, func(t *testing.T) {
			err := openOn(t, fluss.Options{}, func(nc net.Conn) {
				_, _ = wire.ReadRequest(nc)
				_, _ = io.WriteString(nc, response)
				_, _ = io.Copy(io.Discard, nc)
			})
			require.ErrorContains(t, err, says)
			require.Equal(t, wire.Code_NONE, fluss.CodeOf(err))
		})
	}
}

func TestConnTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := make(chan byte, 10)
		require.Error(t, openOn(t, fluss.Options{TLS: &tls.Config{}}, func(nc net.Conn) {
			var b [1]byte
			_, _ = nc.Read(b[:])
			first <- b[0]
		}))
		require.EqualValues(t, 0x16, <-first, "a TLS handshake record")
	})
}

// slowConn reads one byte at a time, and breaks off its fourth write.
type slowConn struct {
	net.Conn
	writes *int
}

func (c slowConn) Read(p []byte) (int, error) { return c.Conn.Read(p[:1]) }

func (c slowConn) Write(p []byte) (int, error) {
	*c.writes++
	if *c.writes != 4 {
		return c.Conn.Write(p)
	}
	n, _ := c.Conn.Write(p[:len(p)/2])
	return n, os.ErrDeadlineExceeded
}

func TestConnPartialWrite(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *fluss.Client) {
		dials := 0
		writes := 0
		c := fluss.New(fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := fake.Dial(ctx, network, addr)
			if addr == fake.Tablet(0) {
				dials++
				nc = slowConn{nc, &writes}
			}
			return nc, err
		}})
		defer c.Close()
		table, want := filled(t, c, 9)
		requireRecords(t, table, 9, want...)
		require.Equal(t, 2, dials)
		require.EqualValues(t, 9, fake.End(path, 0))
	})
}

// If a caller stops waiting, its response is neither given to another caller nor blocks later ones.
func TestConnLateResponse(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 3)
		connections := fake.Count(wire.API_API_VERSIONS)
		fake.SetHook(nth(wire.API_LIST_OFFSETS, 1, always, flusstest.Action{Delay: 2 * time.Second}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := table.Start(ctx, 0)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		began := time.Now()
		mustAppend(t, table, "a")
		require.Zero(t, time.Since(began))
		fake.Trim(path, 0, 1)
		start, err := table.Start(t.Context(), 0)
		require.NoError(t, err)
		require.EqualValues(t, 1, start)
		require.Equal(t, connections, fake.Count(wire.API_API_VERSIONS))
	})
}

func TestConnSilentPeer(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table, _ := filled(t, c, 1)
		connections := fake.Count(wire.API_API_VERSIONS)
		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, flusstest.Action{DropRequest: true}))
		mustAppend(t, table, "a")
		require.Equal(t, connections+1, fake.Count(wire.API_API_VERSIONS), "the connection was replaced")
	})
}

func TestConnVersions(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		version := int16(-1)
		fake.SetHook(func(r flusstest.Request) (act flusstest.Action) {
			switch r.API {
			case wire.API_LOOKUP:
				version = r.Version
			case wire.API_API_VERSIONS:
				act.Edit = func(m proto.Message) {
					for _, r := range m.(*wire.APIVersionsResponse).Ranges {
						*r.Max = 0
						if r.GetApi() == wire.API_PUT_KV {
							*r.Min = 7
							*r.Max = 9
						}
					}
				}
			}
			return act
		})
		table := newTable(t, c, path, fluss.Descriptor{Schema: schema, PrimaryKey: []string{"id"}, Buckets: 1})
		_, err := table.Lookup(t.Context(), []string{"a"})
		require.NoError(t, err)
		require.Zero(t, version)
		require.ErrorIs(t, table.Put(t.Context(), rowsOf("a")), fluss.ErrUnsupported)
	})
}

func TestAuthentication(t *testing.T) {
	fo := flusstest.FakeOptions{Users: map[string]string{"worker": "s3cret"}}
	for _, o := range []fluss.Options{{}, {User: "worker", Password: "guess"}} {
		onFakeWith(t, fo, o, func(t *testing.T, _ *flusstest.Fake, c *fluss.Client) {
			_, err := c.OpenTable(t.Context(), path)
			require.Equal(t, wire.Code_AUTHENTICATION, fluss.CodeOf(err), err)
			require.NotContains(t, err.Error(), "guess")
		})
	}
	onFakeWith(t, fo, fluss.Options{User: "worker", Password: "s3cret"}, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		fake.SetHook(nth(wire.API_AUTHENTICATE, 1, 2, flusstest.Refuse(wire.Code_RETRIABLE_AUTHENTICATION)))
		filled(t, c, 1)
	})
}

func TestPasswordWithoutTLS(t *testing.T) {
	for _, tt := range []struct {
		addr string
		o    fluss.Options
		sent bool
	}{
		{"10.0.0.1:9123", fluss.Options{}, false},
		{"fluss.example:9123", fluss.Options{}, false},
		{"127.0.0.1:9123", fluss.Options{}, true},
		{"[::1]:9123", fluss.Options{}, true},
		{"localhost:9123", fluss.Options{}, true},
		{"10.0.0.1:9123", fluss.Options{AllowPlaintextCredentials: true}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake, err := flusstest.NewFake(flusstest.FakeOptions{Users: map[string]string{"u": "p"}})
			require.NoError(t, err)
			defer fake.Close()
			o := tt.o
			o.Bootstrap = []string{tt.addr}
			o.User = "u"
			o.Password = "p"
			o.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return fake.Dial(ctx, network, fake.Bootstrap())
			}
			c := fluss.New(o)
			defer c.Close()
			_, err = c.OpenTable(t.Context(), path)
			require.Equal(t, tt.sent, fake.Count(wire.API_AUTHENTICATE) > 0, tt.addr)
			require.Equal(t, !tt.sent, errors.Is(err, fluss.ErrUnsafePassword), "%v", err)
		})
	}
}
