package sqlitestore

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sqlite3 "modernc.org/sqlite/lib"
)

func walSize(t *testing.T, s *Store) int64 {
	info, err := os.Stat(s.files.wal)
	require.NoError(t, err)
	return info.Size()
}

func TestAppendRarelyExtendsWAL(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	sizes := map[int64]bool{}
	for n := range 200 {
		require.NoError(t, put(s, fmt.Sprint("job-", n), 0, ""))
		sizes[walSize(t, s)] = true
	}
	require.Less(t, len(sizes), 20)

	wal, err := os.ReadFile(s.files.wal)
	require.NoError(t, err)
	require.NotContains(t, wal[len(wal)-pageSize:], byte(0), "zeros could complete a torn page")
}

func TestAppendReusesWAL(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	const pages = 100 // of each append
	for n := range 3 * checkpointPages / pages {
		require.NoError(t, put(s, fmt.Sprint("job-", n), 0, strings.Repeat("x", pages*pageSize)))
	}
	require.Less(t, walSize(t, s), int64(checkpointPages*frameSize*5/4))
}

// The writer keeps its read lock between transactions, and so its view of the file.
func TestAppendAfterOtherProgramWrote(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	other, err := openConn(s.Path(), sqlite3.SQLITE_OPEN_READWRITE)
	require.NoError(t, err)
	defer other.close()

	require.NoError(t, put(s, "job", 0, ""))
	other.run("CREATE INDEX by_type ON job_events (event_type)")
	require.NoError(t, other.err)
	require.NoError(t, put(s, "job", 1, ""))

	other.run("BEGIN IMMEDIATE")
	other.run("DROP INDEX by_type")
	done := make(chan error)
	go func() { done <- put(s, "job", 2, "") }()
	<-time.After(20 * time.Millisecond) // the append finds the file locked
	other.run("COMMIT")
	require.NoError(t, other.err)
	require.NoError(t, <-done)
	require.Equal(t, int32(3), count(t, s, "job"))
	require.NoError(t, s.Verify(t.Context()))
}
