package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

// Bytes and allocations may be about a tenth above what -v prints. The test counts all allocations
// of the process and all writes of a server, so each case has a server of its own, and they run in
// parallel only for the calls after a break.
func TestCostOfALoneCall(t *testing.T) {
	var b library
	for _, tc := range []struct {
		name     string
		location func(*testing.T) string
		through  api
		atMost   callCost
	}{
		{"SQLite/Do", newFile, b.do, callCost{Commits: 2, QuietCommits: 2, WALBytes: 62_000, Allocations: 750}},
		{"SQLite/Send", newFile, b.send, callCost{Commits: 2, QuietCommits: 2, WALBytes: 64_000, Allocations: 710}},
		{"PostgreSQL/Do", newServer, b.do, callCost{Commits: 2, QuietCommits: 3, WALBytes: 2750, Allocations: 520}},
		{"PostgreSQL/Send", newServer, b.send, callCost{Commits: 2, QuietCommits: 3, WALBytes: 2700, Allocations: 480}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := count(t.Context(), tc.location(t), tc.through, 0, t.Parallel)
			require.NoError(t, err)
			t.Logf("%v commits, %.0f WAL bytes, %.0f allocations", got.Commits, got.WALBytes, got.Allocations)

			// A call records its request and then its outcome, so anything less is a broken meter.
			assert.GreaterOrEqual(t, got.Commits, 2.0, "commits")
			assert.Greater(t, got.WALBytes, float64(len(payload)), "WAL bytes")

			assert.LessOrEqual(t, got.Commits, tc.atMost.Commits, "commits")
			assert.InDelta(t, tc.atMost.QuietCommits, got.QuietCommits, 0, "commits after a break")
			assert.LessOrEqual(t, got.WALBytes, tc.atMost.WALBytes, "WAL bytes")
			if !testenv.RaceDetector() { // It makes sync.Pool drop objects at random.
				assert.LessOrEqual(t, got.Allocations, tc.atMost.Allocations, "allocations")
			}
		})
	}
}

func newFile(t *testing.T) string { return filepath.Join(t.TempDir(), "intents.db") }

func newServer(t *testing.T) string {
	url := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	return url
}
