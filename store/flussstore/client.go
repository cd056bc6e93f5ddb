package flussstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// client is everything that the store needs from a Fluss client, so that an official client can
// replace package fluss one day. The methods and their errors are documented in that package.
type client interface {
	CreateTable(ctx context.Context, path fluss.Path, d fluss.Descriptor) error
	OpenTable(ctx context.Context, path fluss.Path) (table, error)
	SetProperty(ctx context.Context, path fluss.Path, key, value string) error
	Close() error
}

// table is a table that a [client] has opened.
type table interface {
	Info() *fluss.TableInfo
	AwaitLeader(ctx context.Context) error
	ServerSettings(ctx context.Context) ([]map[string]string, error)

	Append(ctx context.Context, bucket int, rows []record.Row) (base int64, err error)
	AppendIfLost(ctx context.Context, bucket int, probe, report record.Row) (appended bool, err error)
	Read(ctx context.Context, bucket int, from, to int64, fn func([]fluss.Record) error) error
	Start(ctx context.Context, bucket int) (int64, error)
	End(ctx context.Context, bucket int) (int64, error)
	Ping(ctx context.Context, bucket int) error
	Time(ctx context.Context, bucket int) (ms int64, err error)
	Term(bucket int) int

	Put(ctx context.Context, rows []record.Row) error
	Delete(ctx context.Context, keys []string) error
	Lookup(ctx context.Context, keys []string) ([]record.Row, error)
	Scan(ctx context.Context, bucket int) ([]record.Row, error)
}

// ownClient adapts the client of package fluss.
type ownClient struct{ *fluss.Client }

// checkBootstrap refuses the fluss:// address that intentctl takes, and any other connection string.
// The error doesn't quote it, because it may contain a password.
func checkBootstrap(bootstrap string) error {
	if ids.Hide(bootstrap) != bootstrap {
		return errors.New("the address is a URL: pass only HOST:PORT, or several separated by commas, and set Database, Table, User and the rest in Options")
	}
	return nil
}

// checkNames refuses a connection string in place of a name, which other errors would quote.
func checkNames(o Options) error {
	if ids.Hide(o.Database) != o.Database || ids.Hide(o.Table) != o.Table {
		return errors.New("Options.Database or Options.Table is a URL or a connection string: set it to a name")
	}
	return nil
}

func newClient(bootstrap string, o Options) client {
	var c ownClient
	options := fluss.Options{
		Bootstrap: strings.FieldsFunc(bootstrap, func(r rune) bool { return r == ',' || r == ' ' }),
		Dial:      o.Dial, TLS: o.TLS, AllowAddr: o.AllowAddr, Timeout: o.Timeout, Logger: o.Logger,
		User: o.User, Password: string(o.Password), AllowPlaintextCredentials: o.AllowPlaintextCredentials,
	}
	if o.ReadRemote != nil {
		options.ReadRemote = func(ctx context.Context, path string, p []byte, offset int64) (int, error) {
			return o.ReadRemote(ctx, remoteFile(c.Client, path), p, offset)
		}
	}
	c.Client = fluss.New(options)
	return c
}

func (c ownClient) OpenTable(ctx context.Context, path fluss.Path) (table, error) {
	t, err := c.Client.OpenTable(ctx, path)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// storeError wraps an error from the client with the matching error of package store, if any.
func storeError(err error) error {
	var kind error
	switch code := fluss.CodeOf(err); {
	case errors.Is(err, fluss.ErrRegressed), errors.Is(err, fluss.ErrDropped), code == wire.Code_TABLE_NOT_EXIST:
		kind = store.ErrLogRegressed
	case errors.Is(err, fluss.ErrCorrupt), errors.Is(err, fluss.ErrExpired):
		kind = store.ErrCorrupt
	case errors.Is(err, fluss.ErrUnsupported):
		kind = store.ErrVersion
	case errors.Is(err, fluss.ErrTooLarge), code == wire.Code_RECORD_TOO_LARGE:
		kind = store.ErrTooLarge
	case errors.Is(err, fluss.ErrNotFound):
		kind = store.ErrNotFound
	case errors.Is(err, fluss.ErrClosed):
		kind = store.ErrClosed
	default:
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// isAny reports whether err matches one of the targets.
func isAny(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
