package flusstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/javatest"
)

// Server is the coordinator or a tablet server of a [Cluster]. It keeps its address
// and data across restarts. Its methods are safe for concurrent use.
type Server struct {
	cluster  *Cluster
	name     string
	id       int // of a tablet server; -1 for the coordinator
	addr     string
	saslAddr string
	dir      string
	command  javatest.Command

	mu   sync.Mutex        // serializes starting and stopping
	proc *javatest.Process // the last one started, perhaps ended; nil before the first
}

// Addr returns the server's address without authentication, as host:port.
func (s *Server) Addr() string { return s.addr }

// DataDir returns the directory of a tablet server's logs and tables.
func (s *Server) DataDir() string { return filepath.Join(s.dir, "data") }

// Pid returns the ID of the server's process.
func (s *Server) Pid() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.proc.Pid()
}

// Kill sends SIGKILL to the server and waits for it to exit. The rest of the cluster notices about
// six seconds later, when the server's ZooKeeper session expires.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		s.proc.Kill()
	}
}

// Restart starts the server again with its existing data, stopping it first if it is running. It
// returns once the server has rejoined the cluster. After a Kill, that can't happen until the old
// ZooKeeper session has expired.
func (s *Server) Restart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		s.proc.Stop(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := s.launch(); err != nil {
		return fmt.Errorf("restart %s: %w", s.name, err)
	}
	if err := s.awaitReady(ctx, 1); err != nil {
		return fmt.Errorf("restart %s: %w", s.name, err)
	}
	return nil
}

func (s *Server) launch() error {
	p, err := javatest.Start(s.command)
	if err != nil {
		return err
	}
	s.proc = p
	return nil
}

// awaitReady waits until the server knows of at least n tablet servers, including itself if it is
// one. A tablet server gets that list from the coordinator, so this also shows that the coordinator
// has accepted it.
func (s *Server) awaitReady(ctx context.Context, n int) error {
	return s.proc.Await(ctx, fmt.Sprintf("metadata of %d tablet servers", n), func(ctx context.Context) error {
		known, err := s.knownTablets(ctx)
		if err != nil {
			return err
		}
		knowsItself := slices.ContainsFunc(known, func(t *wire.MetadataResponse_Server) bool { return int(t.GetId()) == s.id })
		if len(known) < n || (s.id >= 0 && !knowsItself) {
			return fmt.Errorf("it knows %d tablet servers: %v", len(known), known)
		}
		return nil
	})
}

// knownTablets asks the server which tablet servers are alive.
func (s *Server) knownTablets(ctx context.Context) ([]*wire.MetadataResponse_Server, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request, err := wire.EncodeRequest(wire.API_GET_METADATA, 0, 1, &wire.MetadataRequest{})
	if err := errors.Join(err, conn.SetDeadline(time.Now().Add(5*time.Second))); err != nil {
		return nil, err
	}

	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	response, err := wire.ReadResponse(conn)
	if err != nil {
		return nil, err
	}
	if response.Kind != wire.KindSuccess {
		return nil, fmt.Errorf("the server refuses: %q", response.Body)
	}
	var m wire.MetadataResponse
	err = proto.Unmarshal(response.Body, &m)
	return m.Tablets, err
}

// The main classes. ZooKeeper comes inside the Fluss server's jar.
const (
	zooKeeperClass   = "org.apache.fluss.shaded.zookeeper3.org.apache.zookeeper.server.quorum.QuorumPeerMain"
	coordinatorClass = "org.apache.fluss.server.coordinator.CoordinatorServer"
	tabletClass      = "org.apache.fluss.server.tablet.TabletServer"
)

func zooKeeperConfig(dataDir string, port int) []byte {
	return fmt.Appendf(nil, `dataDir=%s
clientPort=%d
clientPortAddress=127.0.0.1
maxClientCnxns=0
admin.enableServer=false
tickTime=1000
`, dataDir, port)
}

// config returns the text of a coordinator's or tablet server's server.yaml.
func (s *Server) config(o ClusterOptions) []byte {
	listeners := "FLUSS://" + s.addr
	entries := map[string]string{
		"zookeeper.address":   s.cluster.zookeeper.addr,
		"zookeeper.path.root": "/fluss",
		// Shorten the failover, which starts when a dead server's session expires. The default is a
		// minute.
		"zookeeper.client.session-timeout": "6s",
		"default.bucket.number":            "1",
		"default.replication.factor":       strconv.Itoa(o.ReplicationFactor),
		// With several replicas, every append waits for the followers' long poll, which takes half
		// a second by default.
		"log.replica.fetch.wait-max-time":         "10ms",
		"log.replica.min-in-sync-replicas-number": strconv.Itoa(o.MinISR),
		"remote.data.dir":                         s.cluster.RemoteDir(),
		"internal.listener.name":                  "FLUSS",
		"kv.snapshot.interval":                    "10s",
		// Fluss 1.0 would refuse appends on a developer's disk that is 85% full.
		"server.data-disk.write-limit-ratio": "1.0",
	}
	if s.id >= 0 {
		entries["tablet-server.id"] = strconv.Itoa(s.id)
		entries["data.dir"] = s.DataDir()
	}
	if len(o.Users) > 0 {
		listeners += ", CLIENT://" + s.saslAddr
		entries["security.protocol.map"] = "FLUSS:PLAINTEXT, CLIENT:SASL"
		entries["security.sasl.enabled.mechanisms"] = "PLAIN"
		entries["security.sasl.plain.jaas.config"] = jaas(o.Users)
	}

	entries["bind.listeners"] = listeners
	entries["advertised.listeners"] = listeners
	if o.Lake {
		maps.Copy(entries, s.cluster.LakeConfig())
	}

	maps.Copy(entries, o.Config)
	var b bytes.Buffer
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		fmt.Fprintf(&b, "%s: %s\n", key, entries[key])
	}
	return b.Bytes()
}

func jaas(users map[string]string) string {
	var b strings.Builder
	b.WriteString("org.apache.fluss.security.auth.sasl.plain.PlainLoginModule required")
	for _, name := range slices.Sorted(maps.Keys(users)) {
		fmt.Fprintf(&b, " user_%s=%q", name, users[name])
	}
	return b.String() + ";"
}
