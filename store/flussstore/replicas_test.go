package flussstore_test

import (
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/store/flussstore"
)

// defaultLogOf returns what fn writes to the default logger. The test must not be parallel.
func defaultLogOf(fn func()) string {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)

	fn()
	return logged.String()
}

const replicasSetting = "table.replication.factor"

func TestOpenWarnsOfSingleReplica(t *testing.T) {
	for name, row := range map[string]struct {
		options flussstore.Options
		warns   bool
	}{
		"one":      {flussstore.Options{Replicas: 1}, true},
		"two":      {flussstore.Options{Replicas: 2}, false},
		"accepted": {flussstore.Options{Replicas: 1, Require: flussstore.Durability{Replicas: 1}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
				o := row.options
				o.Create = true
				o.Dial = fake.Dial
				byDefault := defaultLogOf(func() { mustOpen(t, fake.Bootstrap(), o) })
				require.Equal(t, row.warns, strings.Contains(byDefault, replicasSetting), byDefault)

				var own strings.Builder
				o.Logger = slog.New(slog.NewTextHandler(&own, nil))
				require.Empty(t, defaultLogOf(func() { mustOpen(t, fake.Bootstrap(), o) }))
				require.Equal(t, row.warns, strings.Contains(own.String(), replicasSetting), own.String())
			})
		})
	}
}

// Nothing in the options mentions replicas, so the table gets the default of a real cluster.
func TestOpenWarnsOfDefaultCluster(t *testing.T) {
	table := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{})

	logged := defaultLogOf(func() { table.open() })
	require.Contains(t, logged, "WARN")
	require.Contains(t, logged, replicasSetting)
}
