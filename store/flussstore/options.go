package flussstore

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/store"
)

// The default names of the database and of the log's table.
const (
	DefaultDatabase = "intentlog"
	DefaultTable    = "job_events"
)

// Password is a secret. Printing or logging it shows a placeholder.
type Password = fluss.Password

// Options configures [Open]. The zero value of each field selects its default.
type Options struct {
	Database string // defaults to DefaultDatabase
	Table    string // defaults to DefaultTable

	// Create creates the database and the table if they do not exist. A table that
	// exists is validated, never changed.
	Create   bool
	Buckets  int // of a new table; defaults to 1
	Replicas int // of a new table; defaults to the cluster's

	// Retention is how long the log keeps a job after it has ended. A new table records it,
	// and gets a TTL three times as long. Open refuses a table with another retention or a
	// shorter TTL, and intentlog.Open refuses a worker with another Retention. Defaults to the
	// table's retention; a new table then keeps all jobs.
	Retention time.Duration

	// ReadRemote reads segments that the cluster has moved to remote storage; see [RemoteDir].
	// If nil, the table must keep all segments on the servers' disks.
	ReadRemote ReadRemote

	// Lake lets the cluster copy a new table to its lakehouse. The table must have one bucket,
	// because the lakehouse assigns jobs to buckets by other rules.
	Lake bool

	// Jobs makes the store update the table [JobsTable] within a second of each append, for
	// Flink SQL and lookups. A killed worker may leave rows out of date. The library never
	// reads the table.
	Jobs bool

	// Require is the minimum durability. Zero fields require nothing, and a setting that can't
	// be read counts as not met. Heartbeats check it again once a minute. While it isn't met,
	// appends return store.ErrNotDurableEnough.
	Require Durability

	// User and Password authenticate with SASL/PLAIN. Without TLS, they are sent only to
	// loopback addresses, unless AllowPlaintextCredentials is set. A server could announce any
	// address, so they are sent only to bootstrap hosts, to addresses that AllowAddr accepts,
	// and to hosts with a verified certificate.
	User                      string
	Password                  Password
	AllowPlaintextCredentials bool
	// TLS enables TLS on all connections. Fluss doesn't support TLS, so it needs a proxy.
	TLS *tls.Config
	// Dial opens connections. Defaults to a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// AllowAddr checks each address that the cluster announces, before it is dialed. If nil,
	// all are allowed.
	AllowAddr func(addr string) error

	// Timeout limits a request, including its retries. Defaults to 30 seconds. That is also
	// the maximum, because an append must arrive within [store.Landing].
	Timeout time.Duration

	Logger *slog.Logger // if nil, logging is disabled
}

func (o *Options) withDefaults() Options {
	var out Options
	if o != nil {
		out = *o
	}
	if out.Database == "" {
		out.Database = DefaultDatabase
	}
	if out.Table == "" {
		out.Table = DefaultTable
	}
	if out.Buckets == 0 {
		out.Buckets = 1
	}
	if most := store.Landing / 2; out.Timeout <= 0 || out.Timeout > most {
		out.Timeout = most
	}
	if out.Logger == nil {
		out.Logger = slog.New(slog.DiscardHandler)
	}
	return out
}
