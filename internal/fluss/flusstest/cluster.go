// Package flusstest provides real and fake Fluss clusters for tests and examples.
//
// A [Cluster] runs ZooKeeper, a coordinator and tablet servers in separate JVMs, on
// free loopback ports. Maven downloads the jars once, to the user's cache directory.
// Tests use [SharedCluster], or start their own with [NewCluster]. Both skip the
// test if Java is missing; see package testenv. Other programs call [StartCluster].
//
// A [Fake] implements the same protocol in the test's process. A test can make it
// corrupt, delay or drop responses.
package flusstest

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// Version is the release of the Fluss servers that a [Cluster] runs. INTENTLOG_FLUSS selects another.
var Version = cmp.Or(os.Getenv("INTENTLOG_FLUSS"), "1.0.0")

// OldVersion is the other release that is supported.
const OldVersion = "0.9.1-incubating"

//go:embed cluster_pom.xml
var clusterPOM []byte

//go:embed cluster_lake_pom.xml
var lakePOM []byte

// jars returns the servers' jars, and then those of their plugins.
func (o ClusterOptions) jars() []javatest.Bundle {
	version := cmp.Or(o.Version, Version)
	server := javatest.Bundle{Name: "fluss-server", POM: clusterPOM, Properties: []string{"fluss.version=" + version}}
	if o.S3 {
		server.Standalone = []string{"org.apache.fluss:fluss-fs-s3:" + version}
	}
	if !o.Lake {
		return []javatest.Bundle{server}
	}

	plugin := "org.apache.fluss:fluss-lake-" + cmp.Or(o.Config["datalake.format"], "paimon") + ":" + version
	paimon := "2.0.0" // Each release's plugin is built for one release of Paimon.
	if version == OldVersion {
		paimon = "1.3.1"
	}
	return []javatest.Bundle{server, {Name: "fluss-lake", POM: lakePOM, Properties: []string{"paimon.version=" + paimon}, Standalone: []string{plugin}}}
}

// ClusterOptions configures a cluster. The zero value selects one tablet server, a replication
// factor of 1, and no authentication.
type ClusterOptions struct {
	// Version is the release of the servers and their plugins. Defaults to [Version].
	Version string
	// TabletServers is the number of tablet servers. Defaults to 1.
	TabletServers int
	// ReplicationFactor applies to tables that don't set their own. Defaults to 1.
	ReplicationFactor int
	// MinISR is how many replicas must have a record before it is acknowledged. Defaults to 1.
	MinISR int
	// Users maps names to passwords for SASL/PLAIN. If it is not empty, each server has
	// a second listener that requires authentication; see Cluster.SASLBootstrap.
	Users map[string]string
	// Config has additional settings for every server, such as "log.segment.file-size":
	// "64kb". They override the cluster's defaults.
	Config map[string]string
	// Lake gives the cluster a lakehouse: a Paimon warehouse in a directory. For an Iceberg
	// warehouse, also set datalake.format and the catalog's settings in Config.
	Lake bool
	// S3 adds the servers' plugin for S3. Config must have remote.data.dir and its settings.
	S3 bool
	// Port is the port of the coordinator. Defaults to a free one.
	Port int
	// QuickStart limits the JVMs to the fast compiler, so they start sooner but run
	// more slowly. Use it for tests, not for benchmarks.
	QuickStart bool
}

// Cluster is a running Fluss cluster on loopback ports with its data in a scratch
// directory.
type Cluster struct {
	dir       string
	zookeeper *Server
	coord     *Server
	tablets   []*Server
	release   []func()
}

// startTimeout limits the start of one server. That takes 2 seconds on an idle
// machine, and much longer on a busy one.
const startTimeout = 5 * time.Minute

// StartCluster downloads missing jars, starts all servers, and waits until tables
// can be created. If it fails, it stops the servers and returns an error with the
// end of the failed server's log. ctx limits only the start. The cluster runs until
// Close is called or, on Linux, the process exits.
func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) {
	o.TabletServers = max(o.TabletServers, 1)
	o.ReplicationFactor = max(o.ReplicationFactor, 1)
	o.MinISR = max(o.MinISR, 1)

	var classPath []string
	for _, bundle := range o.jars() {
		jars, err := bundle.Fetch(ctx)
		if err != nil {
			return nil, err
		}
		classPath = append(classPath, jars)
	}

	c := &Cluster{}
	if err := c.start(ctx, strings.Join(classPath, string(os.PathListSeparator)), o); err != nil {
		c.Close()
		return nil, fmt.Errorf("start Fluss cluster: %w", err)
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, classPath string, o ClusterOptions) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	dir, release, err := javatest.Scratch("intentlog-fluss-")
	if err != nil {
		return err
	}

	c.dir = dir
	c.release = append(c.release, release)
	ports, release, err := javatest.Ports(1 + 2*(1+o.TabletServers))
	if err != nil {
		return err
	}

	c.release = append(c.release, release)
	if o.Port != 0 {
		// Fail if the port is taken. Otherwise the wait below could mistake another cluster for
		// this one.
		probe, err := net.Listen("tcp", address(o.Port))
		if err != nil {
			return err
		}
		_ = probe.Close()
		ports[1] = o.Port
	}

	if err := c.layOut(classPath, ports, o); err != nil {
		return err
	}
	if err := c.zookeeper.launch(); err != nil {
		return err
	}

	// Wait for ZooKeeper first, because a server that can't reach it waits for a second before
	// trying again.
	if err := c.zookeeper.proc.WaitPort(ctx, c.zookeeper.addr); err != nil {
		return err
	}

	servers := append([]*Server{c.coord}, c.tablets...)
	for _, s := range servers {
		if err := s.launch(); err != nil {
			return err
		}
	}

	for _, s := range servers {
		if err := s.awaitReady(ctx, len(c.tablets)); err != nil {
			return err
		}
	}
	return nil
}

// layOut writes the configuration files and creates the servers without starting
// them. ZooKeeper uses the first port, and each Fluss server uses two.
func (c *Cluster) layOut(classPath string, ports []int, o ClusterOptions) error {
	args := []string{
		"--add-opens=java.base/java.nio=ALL-UNNAMED", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Djava.io.tmpdir=" + c.dir, // a killed server leaves its native libraries there
	}
	if o.QuickStart {
		args = append(args, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xverify:none")
	}

	server := func(name, heap, class string, port int, classArgs ...string) *Server {
		return &Server{
			cluster: c,
			name:    name,
			addr:    address(port),
			dir:     filepath.Join(c.dir, name),
			command: javatest.Command{
				Name: name, ClassPath: classPath, Class: class, Args: classArgs,
				JVMArgs: append([]string{"-Xmx" + heap}, args...), Log: filepath.Join(c.dir, name+".log"),
			},
		}
	}

	zoo := filepath.Join(c.dir, "zoo.cfg")
	c.zookeeper = server("zookeeper", "256m", zooKeeperClass, ports[0], zoo)
	c.coord = server("coordinator", "512m", coordinatorClass, ports[1], "--configDir", filepath.Join(c.dir, "coordinator"))
	c.coord.saslAddr = address(ports[2])
	c.coord.id = -1
	for i := range o.TabletServers {
		name := "tablet-" + strconv.Itoa(i)
		s := server(name, "1g", tabletClass, ports[3+2*i], "--configDir", filepath.Join(c.dir, name))
		s.id = i
		s.saslAddr = address(ports[4+2*i])
		c.tablets = append(c.tablets, s)
	}

	errs := []error{os.WriteFile(zoo, zooKeeperConfig(c.zookeeper.dir, ports[0]), 0o644)}
	for _, s := range append([]*Server{c.coord}, c.tablets...) {
		errs = append(errs,
			os.MkdirAll(s.dir, 0o755),
			os.WriteFile(filepath.Join(s.dir, "server.yaml"), s.config(o), 0o644))
	}
	return errors.Join(errs...)
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Bootstrap returns the host:port address that clients should connect to. It is the coordinator's
// listener without authentication.
func (c *Cluster) Bootstrap() string { return c.coord.addr }

// SASLBootstrap returns the address of the coordinator's listener that requires SASL/PLAIN. The
// listener exists only if ClusterOptions.Users is set.
func (c *Cluster) SASLBootstrap() string { return c.coord.saslAddr }

// TabletServer returns the tablet server with the given id, from 0.
func (c *Cluster) TabletServer(id int) *Server { return c.tablets[id] }

// RemoteDir returns the directory that serves as remote storage for old log segments and snapshots.
func (c *Cluster) RemoteDir() string { return filepath.Join(c.dir, "remote") }

// Close kills all servers and removes their data. It is safe to call more than once.
func (c *Cluster) Close() {
	for _, s := range append(append([]*Server(nil), c.tablets...), c.coord, c.zookeeper) {
		if s != nil {
			s.Kill()
		}
	}
	for _, release := range slices.Backward(c.release) {
		release()
	}
	c.release = nil
}

// LakeDir returns the directory of the warehouse: see ClusterOptions.Lake.
func (c *Cluster) LakeDir() string { return filepath.Join(c.dir, "lake") }

// LakeConfig returns the settings that enable the lakehouse. The tiering job needs
// the same settings.
func (c *Cluster) LakeConfig() map[string]string {
	return map[string]string{
		"datalake.format": "paimon", "datalake.paimon.metastore": "filesystem", "datalake.paimon.warehouse": c.LakeDir(),
	}
}

// NewCluster starts a cluster and closes it when the test ends. See [RequireCluster] for what
// happens without Fluss.
func NewCluster(tb testing.TB, o ClusterOptions) *Cluster {
	tb.Helper()
	o.requireJars(tb)
	c, err := StartCluster(tb.Context(), o)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	return c
}

// SharedCluster returns a cluster with one tablet server that all tests of a binary
// share. The first call starts it. Tests must use unique database names and must not
// kill its servers. The cluster is never closed; on Linux it exits with the test
// binary.
func SharedCluster(tb testing.TB) *Cluster {
	tb.Helper()
	RequireCluster(tb)
	c, err := shared()
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

// shared also caches an error, so that if the cluster can't start, the remaining tests fail
// quickly.
var shared = sync.OnceValues(func() (*Cluster, error) {
	return StartCluster(context.Background(), ClusterOptions{
		QuickStart: true,
		// No test kills these servers, so a long stall on a busy machine is not a failure.
		Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
	})
})

// RetryMissedTables calls create, and fails the test if that returns an error. On a busy machine,
// the coordinator of Fluss 0.9.1 sometimes misses a new table, which then never gets a leader. In
// that case only, create is called again, so it must use new names or drop the table.
func RetryMissedTables(tb testing.TB, create func() error) {
	tb.Helper()
	const maxTries = 20 // Under load, a test that creates many tables can lose four tries in ten.

	err := create()
	for try := 1; try < maxTries && errors.Is(err, fluss.ErrNoLeader); try++ {
		tb.Log(err)
		err = create()
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// RequireCluster skips or fails the test if Java is missing or Maven can't download
// the jars. The first download is 86 MB. With go test -short, nothing is downloaded.
func RequireCluster(tb testing.TB) {
	tb.Helper()
	ClusterOptions{}.requireJars(tb)
}

func (o ClusterOptions) requireJars(tb testing.TB) {
	tb.Helper()
	for _, bundle := range o.jars() {
		testenv.Feature(tb, testenv.Fluss, func() error { return bundle.Available(tb.Context()) })
	}
}
