package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// On a slow disk, a write-ahead log needs many seconds to reach its full size.
func TestWarmUpOutlastsGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := load{Callers: 1, Duration: time.Second, WAL: filepath.Join(t.TempDir(), "log.db-wal")}
		calls := 0
		got, err := l.measure(func() error {
			calls++
			if calls > 300 {
				time.Sleep(10 * time.Millisecond)
				return nil
			}
			time.Sleep(30 * time.Millisecond)
			return os.WriteFile(l.WAL, make([]byte, calls), 0o600)
		})
		require.NoError(t, err)
		require.Equal(t, result{Calls: calls, Rate: 100, Median: 10, P99: 10}, got)
	})
}
