package flinktest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/test/javatest"
)

// Version selects a release of Flink and of its Fluss connector. The zero value is the oldest.
type Version int

// The versions that a Cluster runs.
const (
	Flink120       Version = iota // Flink 1.20, with the connector of Fluss 0.9.1
	Flink22                       // Flink 2.2, with the connector of Fluss 0.9.1
	Flink120Fluss1                // Flink 1.20, with the connector of Fluss 1.0
)

//go:embed pom.xml
var pom []byte

// release returns the Flink release and the connector's jars.
func (v Version) release() (flink string, connector []string) {
	switch v {
	case Flink22:
		return "2.2.0", []string{"org.apache.fluss:fluss-flink-2.2:0.9.1-incubating"}
	case Flink120Fluss1:
		return "1.20.3", []string{"org.apache.fluss:fluss-flink-1.20:1.0.0"}
	}
	return "1.20.3", []string{"org.apache.fluss:fluss-flink-1.20:0.9.1-incubating"}
}

// String returns the full release number, such as 1.20.3.
func (v Version) String() string {
	flink, _ := v.release()
	if v == Flink120Fluss1 {
		flink += "-fluss-1.0.0"
	}
	return flink
}

func (v Version) bundle() javatest.Bundle {
	flink, connector := v.release()
	return javatest.Bundle{Name: "flink-" + v.String(), POM: pom, Properties: []string{"flink.version=" + flink}, Standalone: connector}
}

// Options configures a cluster.
type Options struct {
	Version Version
	// QuickStart restricts the JVMs to the fast compiler. They start in half the time,
	// but run slower. Don't use it for measurements.
	QuickStart bool
	// Lake adds the jars for a Paimon lakehouse. It requires Flink120.
	Lake bool
}

// Cluster is a running Flink session cluster with a SQL gateway.
type Cluster struct {
	options   Options
	classPath string
	dir       string
	rest      string // base URL of the JobManager
	gateway   string // address of the SQL gateway, host:port
	rpcPort   int
	http      *http.Client
	release   []func()
	jobs, sql *javatest.Process // the JobManager and the gateway

	mu    sync.Mutex
	tms   []*TaskManager // every one that was started, even if it has exited
	count int            // how many were started, for their names
}

// startTimeout limits startup, which takes under ten seconds on an idle machine with two cores.
const startTimeout = 5 * time.Minute

// startTries is the number of attempts to start a cluster. On an overloaded machine, Flink's JVMs
// sometimes exit during startup.
const startTries = 3

// Start fetches any missing jars, starts a JobManager, a TaskManager and the SQL
// gateway, and waits until all three respond. On failure it stops them, and the error
// includes the end of the failed process's log. The cluster outlives ctx. It runs until
// Close or, on Linux, until this process exits.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	classPath, err := o.Version.bundle().Fetch(ctx)
	if err != nil {
		return nil, err
	}
	if o.Lake {
		lake, err := lakeJars.Fetch(ctx)
		if err != nil {
			return nil, err
		}
		classPath += string(os.PathListSeparator) + lake
	}
	for try := 1; ; try++ {
		c := &Cluster{options: o, classPath: classPath, http: &http.Client{}}
		err = c.start(ctx)
		if err == nil {
			return c, nil
		}
		c.Close()
		if try == startTries || !errors.Is(err, javatest.ErrEnded) {
			return nil, fmt.Errorf("start Flink %s: %w", o.Version, err)
		}
	}
}

func (c *Cluster) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	dir, release, err := javatest.Scratch("intentlog-flink-")
	if err != nil {
		return err
	}
	c.dir = dir
	c.release = append(c.release, release)
	ports, release, err := javatest.Ports(3)
	if err != nil {
		return err
	}
	c.release = append(c.release, release)
	c.rest = "http://127.0.0.1:" + strconv.Itoa(ports[0])
	c.rpcPort = ports[1]
	c.gateway = "127.0.0.1:" + strconv.Itoa(ports[2])
	if err := errors.Join(
		os.MkdirAll(c.confDir(), 0o755),
		os.MkdirAll(filepath.Join(dir, "tmp"), 0o755),
		os.WriteFile(filepath.Join(c.confDir(), "config.yaml"), config(dir, ports[0], ports[1]), 0o644),
	); err != nil {
		return err
	}
	// All three start at once. A TaskManager keeps trying until it reaches the JobManager.
	c.jobs, err = javatest.Start(c.command("jobmanager", jobManagerClass, jobManagerHeap,
		"--configDir", c.confDir(), "--executionMode", "cluster"))
	if err != nil {
		return err
	}
	c.sql, err = javatest.Start(c.command("gateway", gatewayClass, gatewayHeap,
		"-Dexecution.target=remote", "-Drest.address=127.0.0.1", "-Drest.port="+strconv.Itoa(ports[0]),
		"-Dsql-gateway.endpoint.rest.address=127.0.0.1", "-Dsql-gateway.endpoint.rest.bind-address=127.0.0.1",
		"-Dsql-gateway.endpoint.rest.port="+strconv.Itoa(ports[2])))
	if err != nil {
		return err
	}
	tm, err := c.launchTaskManager()
	if err != nil {
		return err
	}
	if err := c.jobs.Await(ctx, "its REST interface", func(ctx context.Context) error {
		return c.getJSON(ctx, c.rest+"/overview", nil)
	}); err != nil {
		return err
	}
	if err := tm.awaitRegistered(ctx); err != nil {
		return err
	}
	return c.sql.Await(ctx, "its REST interface", func(ctx context.Context) error {
		return c.getJSON(ctx, "http://"+c.gateway+"/info", nil)
	})
}

// Close kills the cluster's processes and removes its files. It is safe to call more than once.
func (c *Cluster) Close() {
	for _, tm := range c.taskManagers() {
		tm.Kill()
	}
	for _, p := range []*javatest.Process{c.sql, c.jobs} {
		if p != nil {
			p.Kill()
		}
	}
	c.http.CloseIdleConnections()
	for _, release := range slices.Backward(c.release) {
		release()
	}
	c.release = nil
}

func (c *Cluster) confDir() string { return filepath.Join(c.dir, "conf") }

func (c *Cluster) taskManagers() []*TaskManager {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*TaskManager(nil), c.tms...)
}
