// Package fluss is a client for Apache Fluss 0.9.1 and 1.0. It implements only what package
// flussstore needs: ARROW log tables, and tables whose primary key is a single STRING column.
//
// A [Client] manages the connections and opens a [Table]. Every call retries until Options.Timeout
// has passed, following a bucket to its new leader if necessary. A write may have happened even if
// it returns an error or its context ends.
//
// Package wire implements the protocol's frames and messages, and package record the row formats.
package fluss

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// Options configures a [Client]. Only Bootstrap is required.
type Options struct {
	// Bootstrap lists the host:port addresses of some of the cluster's servers.
	Bootstrap []string
	// Dial opens connections. Defaults to a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// TLS enables TLS, for a proxy in front of Fluss. Its ServerName defaults to the host of
	// each address.
	TLS *tls.Config
	// AllowAddr checks each address that the cluster announces, before it is dialed.
	AllowAddr func(addr string) error

	// User enables SASL/PLAIN. A server could announce any address, so the password is sent
	// only to hosts of Bootstrap, to addresses that AllowAddr accepts, and to hosts with a
	// verified certificate. Without TLS it is sent only to loopback addresses, unless
	// AllowPlaintextCredentials is set.
	User                      string
	Password                  string
	AllowPlaintextCredentials bool

	// Timeout limits a call with all its retries. One request may take half of it. Defaults to
	// 30 seconds.
	Timeout time.Duration
	// FetchBytes limits what one fetch asks for. Defaults to 512 KiB.
	FetchBytes int
	// ReadRemote reads a segment that the cluster has moved to remote storage, like an
	// io.ReaderAt. If it is nil, a read of such a segment returns [ErrRemote].
	ReadRemote func(ctx context.Context, path string, p []byte, offset int64) (int, error)
	// Logger receives retries at the debug level, and refused addresses. Nil discards them.
	Logger *slog.Logger
}

func (o *Options) requestTimeout() time.Duration { return o.Timeout / 2 }

// Client talks to one cluster. It is safe for concurrent use.
type Client struct {
	opts   Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // one for each connection

	refusals faillog.Log // of Options.AllowAddr

	mu          sync.Mutex
	conns       map[string]*conn // by address
	coordinator string           // empty while it is unknown
	tablets     map[int32]string // addresses by server ID
	preferred   string           // the server that callAny asks first
}

// New returns a client. It connects when it is first used.
func New(o Options) *Client {
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	o.FetchBytes = cmp.Or(o.FetchBytes, 512<<10)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	c := &Client{opts: o, conns: map[string]*conn{}}
	c.refusals = faillog.Log{Logger: o.Logger, Message: "address of a Fluss server refused", Subject: "addr"}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close closes all connections. Calls in flight return [ErrClosed].
func (c *Client) Close() error {
	c.mu.Lock() // no connection starts after this
	c.cancel()
	c.mu.Unlock()
	c.tasks.Wait()
	return nil
}

// CreateTable creates a table and its database, unless they already exist. The table's buckets may
// not have leaders yet when it returns.
func (c *Client) CreateTable(ctx context.Context, path Path, d Descriptor) error {
	// The coordinator creates the lakehouse's table before it notices that the database is missing,
	// and Iceberg then refuses a second attempt. So for a lake table, create the database first. A
	// user who isn't allowed to do that may still create the table if the database exists.
	if d.Properties["table.datalake.enabled"] == "true" {
		err := c.createDatabase(ctx, path.Database)
		if err != nil && CodeOf(err) != wire.Code_AUTHORIZATION {
			return fmt.Errorf("create table %s: %w", path, err)
		}
	}

	req := &wire.CreateTableRequest{Path: path.message(), Json: d.json(), IgnoreIfExists: new(true)}
	createTable := func() error { return c.CallCoordinator(ctx, wire.API_CREATE_TABLE, req, &wire.Empty{}) }
	err := c.retryDuringCreation(ctx, createTable)

	// Asking to create a database requires CREATE on the whole cluster, even if the database
	// exists. So for other tables, don't ask unless it is missing.
	if CodeOf(err) == wire.Code_DATABASE_NOT_EXIST {
		err = c.createDatabase(ctx, path.Database)
		if err == nil {
			err = c.retryDuringCreation(ctx, createTable)
		}
	}
	if err != nil && CodeOf(err) != wire.Code_TABLE_ALREADY_EXIST {
		return fmt.Errorf("create table %s: %w", path, err)
	}
	return nil
}

// createDatabase creates a database, unless it already exists.
func (c *Client) createDatabase(ctx context.Context, name string) error {
	req := &wire.CreateDatabaseRequest{Name: &name, IgnoreIfExists: new(true)}
	err := c.CallCoordinator(ctx, wire.API_CREATE_DATABASE, req, &wire.Empty{})
	if CodeOf(err) == wire.Code_DATABASE_ALREADY_EXIST { // another client was faster
		return nil
	}
	return err
}

// DropTable drops a table, if it exists.
func (c *Client) DropTable(ctx context.Context, path Path) error {
	err := c.CallCoordinator(ctx, wire.API_DROP_TABLE, &wire.DropTableRequest{Path: path.message(), IgnoreIfMissing: new(true)}, &wire.Empty{})
	if err != nil {
		return fmt.Errorf("drop table %s: %w", path, err)
	}
	return nil
}

// SetProperty sets a property of a table.
func (c *Client) SetProperty(ctx context.Context, path Path, key, value string) error {
	property := &wire.AlterTableRequest_Property{Key: &key, Value: &value, Operation: proto.Int32(0)}
	req := &wire.AlterTableRequest{Path: path.message(), IgnoreIfMissing: new(false), Properties: []*wire.AlterTableRequest_Property{property}}
	if err := c.CallCoordinator(ctx, wire.API_ALTER_TABLE, req, &wire.Empty{}); err != nil {
		return fmt.Errorf("set %s of table %s: %w", key, path, err)
	}
	return nil
}

// OpenTable opens a table. It returns [ErrNotFound] if there is none, and [ErrUnsupported] for
// one that this package can't use.
func (c *Client) OpenTable(ctx context.Context, path Path) (*Table, error) {
	info, err := c.describe(ctx, path)
	if err != nil {
		return nil, err
	}
	return newTable(c, info), nil
}

func (c *Client) describe(ctx context.Context, path Path) (info *TableInfo, err error) {
	var m wire.TableInfoResponse
	err = c.retryDuringCreation(ctx, func() error {
		return c.query(ctx, wire.API_GET_TABLE_INFO, &wire.TableInfoRequest{Path: path.message()}, &m)
	})
	if isMissing(err) {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, path)
	}
	if err == nil {
		info, err = parseTable(path, &m, func() ([]columnJSON, error) { return c.columns(ctx, path, firstSchemaID) })
	}
	if err != nil {
		return nil, fmt.Errorf("describe table %s: %w", path, err)
	}
	return info, nil
}

// retryDuringCreation repeats an idempotent request about a table for a few seconds, as long as it
// fails with UNKNOWN_SERVER_ERROR.
//
// Fluss registers a table's schema first and the table itself afterward. In between, it responds
// with that code to anyone else who describes or creates the table, as happens when several
// processes start together. On a busy coordinator, this outlasts the few quick retries that every
// request gets. The code can also mean a permanent failure, so it isn't retried for the whole of
// Options.Timeout.
func (c *Client) retryDuringCreation(ctx context.Context, request func() error) error {
	giveUpAt := time.Now().Add(min(5*time.Second, c.opts.requestTimeout()))
	for n := 0; ; n++ {
		err := request()
		if CodeOf(err) != wire.Code_UNKNOWN_SERVER_ERROR || ctx.Err() != nil || time.Now().After(giveUpAt) {
			return err
		}
		if backOff(ctx, n) != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// columns returns the columns of one version of a table's schema.
func (c *Client) columns(ctx context.Context, path Path, schemaID int16) ([]columnJSON, error) {
	var m wire.TableSchemaResponse
	req := &wire.TableSchemaRequest{Path: path.message(), SchemaId: new(int32(schemaID))}
	err := c.query(ctx, wire.API_GET_TABLE_SCHEMA, req, &m)
	if CodeOf(err) == wire.Code_SCHEMA_NOT_EXIST { // servers don't check the schema ID in a batch
		return nil, fmt.Errorf("%w: the table has no schema %d", ErrUnsupported, schemaID)
	}
	if err != nil {
		return nil, fmt.Errorf("get schema %d: %w", schemaID, err)
	}

	var schema schemaJSON
	if err := json.Unmarshal(m.Json, &schema); err != nil {
		return nil, fmt.Errorf("%w: %w", errProtocol, err)
	}
	return schema.Columns, nil
}

// SecurityToken returns temporary credentials for the cluster's remote storage, and the settings
// of that storage. The token is JSON, or empty if the storage needs none.
func (c *Client) SecurityToken(ctx context.Context) (token []byte, settings map[string]string, err error) {
	var m wire.SecurityTokenResponse
	if err := c.query(ctx, wire.API_GET_SECURITY_TOKEN, &wire.Empty{}, &m); err != nil {
		return nil, nil, fmt.Errorf("get credentials for remote storage: %w", err)
	}
	return m.Token, settingsOf(m.Settings), nil
}

func settingsOf(list []*wire.Setting) map[string]string {
	settings := map[string]string{}
	for _, s := range list {
		settings[s.GetKey()] = s.GetValue()
	}
	return settings
}

// query sends a request that any server can handle. It gives up after a few attempts if the cluster
// is unreachable, so that a wrong address is reported quickly.
func (c *Client) query(ctx context.Context, api wire.API, req, resp proto.Message) error {
	attempts := 0
	return c.retry(ctx, func(ctx context.Context) error {
		err := c.callAny(ctx, api, req, resp)
		// Keep trying during an election, when the only known server may be a coordinator that is
		// about to become the leader.
		attempts++
		if attempts > 3 && err != nil && CodeOf(err) != wire.Code_NOT_COORDINATOR_LEADER {
			return finalError{err}
		}
		return err
	})
}

// CallCoordinator sends an idempotent request to the leading coordinator, and decodes the response
// into resp.
func (c *Client) CallCoordinator(ctx context.Context, api wire.API, req, resp proto.Message) error {
	return c.retry(ctx, func(ctx context.Context) error {
		if _, err := c.metadata(ctx); err != nil {
			return err
		}
		addr := c.coordinatorAddr()
		if addr == "" {
			return fmt.Errorf("%w: no coordinator is known", errNoResponse)
		}

		cn, err := c.connect(ctx, addr)
		if err != nil {
			return err
		}
		if cn.isTablet {
			return cn.closeMisdirected()
		}
		return c.call(ctx, addr, api, req, resp)
	})
}

func (c *Client) coordinatorAddr() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.coordinator
}

// metadata asks for the servers and for the leaders of tables, and updates the list of servers.
func (c *Client) metadata(ctx context.Context, tables ...*wire.TablePath) (*wire.MetadataResponse, error) {
	var m wire.MetadataResponse
	if err := c.callAny(ctx, wire.API_GET_METADATA, &wire.MetadataRequest{Tables: tables}, &m); err != nil {
		return nil, err
	}
	coordinator := c.address(ctx, m.Coordinator)
	tablets := map[int32]string{}
	for _, server := range m.Tablets {
		tablets[server.GetId()] = c.address(ctx, server)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.coordinator = coordinator
	c.tablets = tablets
	return &m, nil
}

// address returns the address of a server, or "" if there is none or it is not allowed.
func (c *Client) address(ctx context.Context, server *wire.MetadataResponse_Server) string {
	if server == nil {
		return ""
	}
	addr := net.JoinHostPort(server.GetHost(), strconv.Itoa(int(server.GetPort())))
	if c.opts.AllowAddr != nil {
		if err := c.opts.AllowAddr(addr); err != nil {
			c.refusals.Failed(ctx, addr, "error", err)
			return ""
		}
		c.refusals.Succeeded(ctx, addr)
	}
	return addr
}

// callAny tries one server after another until one responds. The first round uses a short timeout,
// so that a frozen server doesn't keep the others from being asked.
func (c *Client) callAny(ctx context.Context, api wire.API, req, resp proto.Message) error {
	var errs []error
	for _, patience := range []time.Duration{c.opts.requestTimeout() / 10, c.opts.Timeout} {
		errs = nil
		for _, addr := range c.servers() {
			limited, cancel := context.WithTimeout(ctx, patience)
			err := c.call(limited, addr, api, req, resp)
			cancel()
			if code := CodeOf(err); err == nil || (code != wire.Code_NONE && code != wire.Code_NOT_COORDINATOR_LEADER) {
				return err
			}
			c.preferNext()
			errs = append(errs, err)
			if ctx.Err() != nil {
				return errors.Join(errs...)
			}
		}
		if !errors.Is(errors.Join(errs...), context.DeadlineExceeded) {
			break
		}
	}
	return cmp.Or(errors.Join(errs...), errors.New("the bootstrap list is empty; give the HOST:PORT of a Fluss server"))
}

// servers returns the addresses of all known servers, starting with the preferred one.
func (c *Client) servers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []string
	for _, addr := range slices.Concat(c.opts.Bootstrap, slices.Sorted(maps.Values(c.tablets)), []string{c.coordinator}) {
		if addr != "" && !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	first := max(slices.Index(list, c.preferred), 0)
	return slices.Concat(list[first:], list[:first])
}

// preferNext makes callAny start with another server, because the preferred one has failed or
// may have stale metadata.
func (c *Client) preferNext() {
	if list := c.servers(); len(list) > 1 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.preferred = list[1]
	}
}

// call sends a request to one server.
func (c *Client) call(ctx context.Context, addr string, api wire.API, req, resp proto.Message) error {
	cn, err := c.connect(ctx, addr)
	if err != nil {
		return err
	}
	err = cn.call(ctx, api, req, resp)
	cn.closeIfNotLeader(err)
	return err
}

// connect returns the connection to an address, and dials if there is none.
func (c *Client) connect(ctx context.Context, addr string) (*conn, error) {
	c.mu.Lock()
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		return nil, ErrClosed
	}
	cn := c.conns[addr]
	if cn == nil || cn.ctx.Err() != nil {
		cn = newConn(c.ctx, addr, &c.opts)
		c.conns[addr] = cn
		c.tasks.Go(cn.run)
	}
	c.mu.Unlock()
	return cn, cn.awaitReady(ctx)
}

// retry calls attempt until it succeeds, fails for good, or Options.Timeout has passed.
func (c *Client) retry(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()
	var failure error // from the last attempt that ctx didn't interrupt
	for n := 0; ; n++ {
		err := attempt(ctx)
		switch {
		case err == nil:
			return nil
		case c.ctx.Err() != nil:
			return ErrClosed
		case ctx.Err() != nil:
		case !isTransient(err, n):
			return err
		default:
			failure = err
			c.opts.Logger.DebugContext(ctx, "retrying a request to Fluss", "attempt", n+1, "error", err)
		}
		if backOff(ctx, n) != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), cmp.Or(failure, err))
		}
	}
}

// backOff waits after a failed attempt, for 10 ms at first and up to a second later on. Jitter
// keeps clients from all retrying at the same time.
func backOff(ctx context.Context, attempt int) error {
	d := min(10*time.Millisecond<<min(attempt, 10), time.Second)
	select {
	case <-time.After(d/2 + rand.N(d/2)):
	case <-ctx.Done():
	}
	return ctx.Err()
}
