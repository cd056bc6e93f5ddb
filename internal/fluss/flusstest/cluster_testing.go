package flusstest

import (
	"context"
	"sync"
	"testing"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// NewCluster starts a cluster and closes it when the test ends. See [RequireCluster] for what
// happens without Fluss.
func NewCluster(tb testing.TB, o ClusterOptions) *Cluster {
	tb.Helper()
	RequireCluster(tb)
	if o.Lake {
		testenv.Feature(tb, testenv.Fluss, func() error { return lakeJars.Available(tb.Context()) })
	}
	c, err := StartCluster(tb.Context(), o)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	return c
}

// SharedCluster returns the one cluster that all tests of a test binary share, and
// starts it for the first. It has one tablet server, so tests choose names of their own
// for databases and kill nothing. It is not closed: it ends, on Linux, with the test
// binary, in whatever way that ends.
func SharedCluster(tb testing.TB) *Cluster {
	tb.Helper()
	RequireCluster(tb)
	c, err := shared()
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

// shared keeps the error too: a cluster that does not start fails all its tests quickly.
var shared = sync.OnceValues(func() (*Cluster, error) {
	return StartCluster(context.Background(), ClusterOptions{
		QuickStart: true,
		// No test kills these servers, so a long pause on a busy machine is not a failure.
		Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
	})
})

// RequireCluster skips or fails the test where a cluster cannot be started: without
// Java, or where Maven cannot fetch the jars. The first time they are 86 megabytes; go
// test -short fetches nothing.
func RequireCluster(tb testing.TB) {
	tb.Helper()
	testenv.Feature(tb, testenv.Fluss, func() error { return clusterJars.Available(tb.Context()) })
}
