package flussstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/store"
)

// The default names of the database and of the log's table.
const (
	DefaultDatabase = "intentlog"
	DefaultTable    = "job_events"
)

// Password is a string type for a secret; convert a string with flussstore.Password(s). Printing or
// logging it shows a placeholder.
type Password string

const redacted = "[redacted]"

// Format implements [fmt.Formatter]. It writes a placeholder for every verb.
func (Password) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, redacted) }

// MarshalText returns a placeholder, which hides the password from text and JSON encoders.
func (Password) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// Options configures [Open]. The zero value of each field selects its default.
type Options struct {
	Database string // defaults to DefaultDatabase
	Table    string // defaults to DefaultTable

	// Create creates the log: its table, its side tables and, if necessary, the database. The
	// command "intentctl create" does the same.
	//
	// Like os.O_EXCL, it makes Open fail if the log's table exists, with an error that matches
	// fs.ErrExist. So a program can't leave it on, and start a new log unnoticed after the old one
	// was lost. Before it fails, Open creates any side tables that are missing.
	//
	// On a cluster with access control, it needs a user who may create tables. After that, workers
	// need only READ and WRITE.
	Create  bool
	Buckets int // the number of buckets of a new table; defaults to 1

	// Replicas is the replication factor of a new log. It defaults to 3, which takes at least three
	// tablet servers. Set it to 1 only for a trial: killing that server loses the latest events.
	Replicas int

	// Retention is how long the log keeps a job after it has ended. It defaults to the table's
	// retention; a new table then keeps all jobs forever, and also the row that each [Store.Load]
	// appends. Any other value must be at least 61 seconds, and should outlast redeliveries and
	// every KeyTTL. It frees disk space only in whole segments of 1 GiB, and on Fluss 0.9.1 only with
	// ReadRemote.
	//
	// A new table records the value, and gets a TTL three times as long. Open refuses a table with
	// a different retention or a shorter TTL, and worker.Open refuses a worker with a different
	// Retention.
	Retention time.Duration

	// ReadRemote reads segments that the cluster has moved to remote storage; see [RemoteDir].
	// If nil, the table must keep all segments on the servers' disks. On Fluss 0.9.1, leave it nil
	// for a table with several replicas: a change of leader can make remote segments unreadable.
	//
	// Even if it is nil, the servers copy full segments to their remote.data.dir, and a new leader
	// must be able to read that directory.
	ReadRemote ReadRemote

	// Lake lets the cluster copy a new table to its lakehouse. The table must have a single bucket,
	// because the lakehouse assigns jobs to buckets differently.
	Lake bool

	// SQLTables maintains two more tables for Flink SQL: jobs has a row for each job, and
	// events_by_id has a row for each event that counts. They are updated in the background. A new
	// log records this option, which then applies to every store that opens the log. Recovery never
	// reads these tables. See also [Store.FillSQLTables].
	SQLTables bool

	// Require is the minimum durability that the cluster must offer. Zero fields require nothing,
	// and a setting that can't be read counts as not met. Open checks it, and the store checks it
	// again once a minute. While it isn't met, appends return store.ErrNotDurableEnough.
	Require Durability

	// User and Password are the credentials for SASL/PLAIN. Without TLS, the password is sent only
	// to loopback addresses, unless AllowPlaintextCredentials is set.
	//
	// A server can announce any address as another member of the cluster. So the password is also
	// restricted to hosts in the bootstrap list, addresses that AllowAddr accepts, and hosts with a
	// verified certificate.
	User                      string
	Password                  Password
	AllowPlaintextCredentials bool
	// TLS enables TLS on all connections. Fluss itself doesn't support TLS, so this requires a
	// proxy in front of each server.
	TLS *tls.Config
	// Dial opens connections. Defaults to a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// AllowAddr checks each address that the cluster announces, before it is dialed. If nil,
	// all are allowed.
	AllowAddr func(addr string) error

	// Timeout limits a request, including its retries. Defaults to 30 seconds. That is also
	// the maximum, because an append must arrive within [store.MaxAppendDelay].
	Timeout time.Duration

	// Logger receives the failures of work in the background, such as checkpoints. If nil, warnings
	// and errors go to [slog.Default]. To silence them, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
}

func (o *Options) withDefaults() Options {
	var out Options
	if o != nil {
		out = *o
	}
	out.Database = cmp.Or(out.Database, DefaultDatabase)
	out.Table = cmp.Or(out.Table, DefaultTable)
	out.Buckets = cmp.Or(out.Buckets, 1)
	out.Logger = safelog.New(out.Logger)
	if limit := store.MaxAppendDelay / 2; out.Timeout == 0 || out.Timeout > limit {
		out.Timeout = limit
	}
	return out
}

// logReplicas returns the replication factor of a new log. The default doesn't apply to a
// [Projection], which can be filled again.
func (o *Options) logReplicas() int { return cmp.Or(o.Replicas, 3) }

// check returns an error if a duration is invalid.
func (o *Options) check() error {
	return cmp.Or(
		duration.Check("Options.Retention", o.Retention, history.MinRetention),
		duration.Check("Options.Timeout", o.Timeout, time.Millisecond),
		duration.Check("Options.Require.CheckpointEvery", o.Require.CheckpointEvery, time.Millisecond),
	)
}
