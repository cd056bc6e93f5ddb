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

// shared keeps the error too: a cluster that does not start fails all its tests quickly.
var shared = sync.OnceValues(func() (*Cluster, error) {
	return StartCluster(context.Background(), ClusterOptions{
		QuickStart: true,
		// No test kills these servers, so a long pause on a busy machine is not a failure.
		Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
	})
})

// RequireCluster skips or fails the test if Java is missing or Maven can't download
// the jars. The first download is 86 MB. With go test -short, nothing is downloaded.
func RequireCluster(tb testing.TB) {
	tb.Helper()
	testenv.Feature(tb, testenv.Fluss, func() error { return clusterJars.Available(tb.Context()) })
}
