package flusstest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// FakeOptions configure a Fake. The zero value is one coordinator and one tablet
// server without authentication.
type FakeOptions struct {
	Tablets int               // tablet servers. Defaults to 1
	Users   map[string]string // passwords by user; when set, every connection must authenticate by SASL/PLAIN
	TCP     bool              // listen on loopback ports; otherwise only Dial reaches the fake
}

// Fake is an in-memory Fluss cluster that implements the real protocol. Like a real
// server, it assigns offsets, checks leaders, and remembers the last five batches of
// each writer. A hook can inject a fault into any request.
//
// Unless FakeOptions.TCP is set, clients connect through [Fake.Dial], which uses net.Pipe. The fake
// only ever waits on channels and timers, so it works in a testing/synctest bubble. Close it before
// the test ends.
type Fake struct {
	opts  FakeOptions
	nodes []*node // the coordinator, then the tablet servers
	done  chan struct{}
	tasks sync.WaitGroup

	mu      sync.Mutex
	hook    func(Request) Action
	count   map[wire.API]int
	conns   map[*fakeConn]struct{}
	closed  bool
	tables  map[fluss.Path]*fakeTable
	tableID int64
	writer  int64
	skew    time.Duration // of the servers' clocks

	databases  map[string]bool
	lakeTables map[fluss.Path]bool // the tables in the lakehouse, which outlive those in Fluss
}

type node struct {
	id       int32
	tablet   bool
	addr     string
	listener net.Listener
	down     bool // guarded by Fake.mu
}

// NewFake starts a fake cluster.
func NewFake(o FakeOptions) (*Fake, error) {
	if o.Tablets == 0 {
		o.Tablets = 1
	}
	f := &Fake{
		opts: o, done: make(chan struct{}), count: map[wire.API]int{}, conns: map[*fakeConn]struct{}{},
		tables: map[fluss.Path]*fakeTable{}, lakeTables: map[fluss.Path]bool{},
		databases: map[string]bool{"fluss": true}, // every cluster starts with this one
	}

	for i := range o.Tablets + 1 {
		// The coordinator and the first tablet server are both number 0, as in a
		// real cluster.
		n := &node{id: int32(max(i-1, 0)), tablet: i > 0, addr: fmt.Sprintf("127.0.0.1:%d", 9100+i)}
		if o.TCP {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				f.Close()
				return nil, err
			}
			n.listener = l
			n.addr = l.Addr().String()
			f.tasks.Go(func() { f.accept(n) })
		}
		f.nodes = append(f.nodes, n)
	}
	return f, nil
}

// Bootstrap is the address of the coordinator.
func (f *Fake) Bootstrap() string { return f.nodes[0].addr }

// Tablet is the address of a tablet server.
func (f *Fake) Tablet(id int) string { return f.nodes[id+1].addr }

// Dial connects to the fake server with the given address. Use it as a client's Dial option.
func (f *Fake) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if f.opts.TCP {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	for _, n := range f.nodes {
		if n.addr != addr {
			continue
		}
		client, server := net.Pipe()
		if !f.serve(n, server) {
			_ = client.Close()
			break
		}
		return client, nil
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("no listener at %s", addr)}
}

// Close stops the fake and waits for its goroutines.
func (f *Fake) Close() {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return
	}
	f.closed = true
	close(f.done)
	for c := range f.conns {
		_ = c.nc.Close()
	}
	f.mu.Unlock()
	for _, n := range f.nodes {
		if n.listener != nil {
			_ = n.listener.Close()
		}
	}
	f.tasks.Wait()
}

// Stop cuts all connections to a tablet server and refuses new ones until Start.
func (f *Fake) Stop(tablet int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[tablet+1].down = true
	for c := range f.conns {
		if c.node == f.nodes[tablet+1] {
			_ = c.nc.Close()
		}
	}
}

// Start undoes Stop.
func (f *Fake) Start(tablet int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[tablet+1].down = false
}

// SetHook sets the function that chooses the Action for each request that is read
// from now on. A nil hook removes it. The hook runs in one goroutine per connection,
// and must not call the client that it serves.
func (f *Fake) SetHook(hook func(Request) Action) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hook = hook
}

// Count returns the number of requests that have arrived for an API.
func (f *Fake) Count(api wire.API) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count[api]
}

// Move makes a tablet server the leader of a bucket. -1 leaves the bucket without a
// leader.
func (f *Fake) Move(path fluss.Path, bucket, tablet int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b := f.tables[path].buckets[bucket]
	b.leader = int32(tablet)
	b.epoch++
}

// Forget simulates a coordinator that missed the creation of a table, whose buckets then never get
// a leader.
func (f *Fake) Forget(path fluss.Path) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range f.tables[path].buckets {
		b.leader = -1
		b.unknown = true
	}
}

// Trim deletes the log of a bucket below an offset, as retention does.
func (f *Fake) Trim(path fluss.Path, bucket int, below int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tables[path].buckets[bucket].start = below
}

// Truncate cuts the log of a bucket back to the batches that end at or below an
// offset, as a failover can.
func (f *Fake) Truncate(path fluss.Path, bucket int, to int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tables[path].buckets[bucket].truncate(to)
}

// Reset simulates a restart after ZooKeeper has lost its data. All connections are cut, all tables
// are gone, and their IDs are handed out again.
func (f *Fake) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.tables)
	f.tableID = 0
	for c := range f.conns {
		_ = c.nc.Close()
	}
}

// LoseDisks simulates a restart of the tablet servers with empty disks. All connections are cut,
// and all tables still exist, but are empty.
func (f *Fake) LoseDisks() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.tables {
		for i, b := range t.buckets {
			t.buckets[i] = newFakeBucket(b.leader, b.epoch+1)
		}
	}
	for c := range f.conns {
		_ = c.nc.Close()
	}
}

// ForgetWriters makes a bucket forget all writers, as a real server does when they have been idle
// for a long time.
func (f *Fake) ForgetWriters(path fluss.Path, bucket int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.tables[path].buckets[bucket].writers)
}

// SetSkew makes the clocks of the servers run ahead of the local one, or behind it.
func (f *Fake) SetSkew(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.skew = d
}

// TableID returns the ID of a table, or -1 if there is none.
func (f *Fake) TableID(path fluss.Path) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t := f.tables[path]; t != nil {
		return t.id
	}
	return -1
}

// End returns the offset after the last record of a bucket.
func (f *Fake) End(path fluss.Path, bucket int) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tables[path].buckets[bucket].end
}

// Batches returns copies of the batches in the log of a bucket.
func (f *Fake) Batches(path fluss.Path, bucket int) [][]byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out [][]byte
	for _, b := range f.tables[path].buckets[bucket].log {
		out = append(out, slices.Clone(b.bytes))
	}
	return out
}

// AppendRaw appends unchecked bytes to a bucket, as a batch of n offsets that starts
// at base.
func (f *Fake) AppendRaw(path fluss.Path, bucket int, base, n int64, bytes []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tables[path].buckets[bucket].push(base, n, bytes)
}

func (f *Fake) accept(n *node) {
	for {
		nc, err := n.listener.Accept()
		if err != nil {
			return
		}
		if !f.serve(n, nc) {
			_ = nc.Close()
		}
	}
}

// serve starts serving a connection. It returns false if the server is down.
func (f *Fake) serve(n *node, nc net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || n.down {
		_ = nc.Close()
		return false
	}
	c := &fakeConn{fake: f, node: n, nc: nc, writing: make(chan struct{}, 1)}
	f.conns[c] = struct{}{}
	f.tasks.Go(c.serve)
	return true
}

// Request is a request as a hook sees it.
type Request struct {
	Addr    string // of the server that received it
	API     wire.API
	Version int16
	Message proto.Message
}

// Action says how the fake handles a request. With the zero Action, it responds like a real
// server. The fields apply in order.
type Action struct {
	DropRequest bool                         // neither apply the request nor respond
	Skip        bool                         // don't apply the request; a code determines the response
	Duplicate   bool                         // apply the request twice
	Edit        func(response proto.Message) // change the response
	Code        wire.Code                    // refuse the request as a whole
	BucketCode  wire.Code                    // refuse it for its bucket

	// Delay delays the response. Responses to later requests may overtake it.
	Delay time.Duration

	DropResponse bool
	Half         bool // write half of the response, and close the connection
	Close        bool // close the connection instead of responding
}

// Refuse returns an Action that skips a request, and responds with a code for its bucket.
func Refuse(code wire.Code) Action { return Action{Skip: true, BucketCode: code} }

// EditFetch returns an Action that changes the result of a fetch.
func EditFetch(edit func(*wire.FetchLogResponse_Result)) Action {
	return Action{Edit: func(m proto.Message) {
		if response, ok := m.(*wire.FetchLogResponse); ok {
			edit(response.Tables[0].Results[0])
		}
	}}
}

// fakeConn is a connection to a server of the fake. Its requests take effect in order.
type fakeConn struct {
	fake          *Fake
	node          *node
	nc            net.Conn
	writing       chan struct{} // a lock that synctest can wait for
	authenticated bool
}

func (c *fakeConn) serve() {
	r := bufio.NewReader(c.nc)
	for {
		frame, err := wire.ReadRequest(r)
		if err != nil {
			break
		}
		c.handle(frame)
	}
	_ = c.nc.Close()
	c.fake.mu.Lock()
	defer c.fake.mu.Unlock()
	delete(c.fake.conns, c)
}

func (c *fakeConn) handle(frame wire.Request) {
	f := c.fake
	req := Request{Addr: c.node.addr, API: frame.API, Version: frame.Version, Message: newRequest(frame.API)}
	if proto.Unmarshal(frame.Body, req.Message) != nil || !c.node.serves(req.API) {
		return // a real server doesn't respond either
	}

	f.mu.Lock()
	f.count[req.API]++
	hook := f.hook
	f.mu.Unlock()
	var act Action
	if hook != nil {
		act = hook(req)
	}
	if act.DropRequest {
		return
	}

	var response proto.Message
	if !act.Skip {
		response = c.apply(req, wire.Code_NONE)
	}
	if act.Duplicate {
		c.apply(req, wire.Code_NONE)
	}
	if act.Edit != nil {
		act.Edit(response)
	}
	if act.Code != wire.Code_NONE {
		response = refusal(act.Code)
	}
	if act.BucketCode != wire.Code_NONE {
		response = c.apply(req, act.BucketCode)
	}
	f.tasks.Go(func() { c.respond(frame.ID, response, act) })
}

func (c *fakeConn) respond(id int32, response proto.Message, act Action) {
	if act.Delay > 0 {
		select {
		case <-time.After(act.Delay):
		case <-c.fake.done:
		}
	}
	if act.Close || act.Half {
		defer c.nc.Close()
	}
	if act.Close || act.DropResponse {
		return
	}

	kind := wire.KindSuccess
	if _, refused := response.(*wire.ErrorResponse); refused {
		kind = wire.KindError
	}
	frame, err := wire.EncodeResponse(kind, id, response)
	if err != nil {
		panic(err) // the fake or a hook has left out a required field
	}
	if act.Half {
		frame = frame[:len(frame)/2]
	}
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	_, _ = c.nc.Write(frame) // the client may have left
}
