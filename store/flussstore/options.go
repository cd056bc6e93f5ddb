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

// Password is a secret that does not print.
type Password = fluss.Password

// Options configure [Open]. Nil and zero mean the defaults.
type Options struct {
	Database string // defaults to DefaultDatabase
	Table    string // defaults to DefaultTable

	// Create creates the database and the table if they do not exist. A table that
	// exists is validated, never changed.
	Create   bool
	Buckets  int // of a new table; defaults to 1
	Replicas int // of a new table; defaults to the cluster's

	// Retention is how long the log keeps a job after it has ended. It must be at least
	// that of the workers. A new table records it, and gets a TTL of three times as
	// much. Open refuses a table with another retention or a shorter TTL. Defaults to
	// the table's; a new table then keeps all events for ever.
	Retention time.Duration

	// ReadRemote reads segments of the log that the cluster has moved to its remote
	// storage: see [RemoteDir] for one in a directory. Open then accepts a table that
	// does not keep all segments on the servers' disks, and creates such a table.
	ReadRemote ReadRemote

	// Lake lets the cluster copy a new table into its lakehouse. Such a table has one
	// bucket: the lake looks for a job's events where its own rules put them.
	Lake bool

	// Jobs keeps the table [JobsTable] current, for Flink SQL and lookups. The store
	// writes the row of each job that it appends to, within a second. The row of a
	// worker that was killed may be behind. Nothing in this library reads the table.
	Jobs bool

	// Require refuses a log that promises less. Zero fields require nothing. What
	// cannot be verified counts as not met. An operator can lower the settings of a
	// running cluster: with a heartbeat, the store looks again once a minute, and
	// returns a store.ErrNotDurableEnough for each append until they are back.
	Require Durability

	// User and Password authenticate by SASL/PLAIN. Without TLS they are sent to
	// loopback addresses only, unless AllowPlaintextCredentials is set. A server names
	// the others, so the password goes only to hosts of the bootstrap list, to
	// addresses that AllowAddr has allowed, and over TLS to names that the certificate
	// proves.
	User                      string
	Password                  Password
	AllowPlaintextCredentials bool
	// TLS is put on every connection. Fluss speaks no TLS itself: a proxy in front of
	// it must.
	TLS *tls.Config
	// Dial opens connections. Defaults to a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// AllowAddr is called before an address is dialled that the cluster named. If nil,
	// all are allowed.
	AllowAddr func(addr string) error

	// Timeout bounds a request with its retries. Defaults to 30 s, which is also the
	// most: an append must arrive within [store.Landing].
	Timeout time.Duration

	Logger *slog.Logger // if nil, nothing is logged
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
