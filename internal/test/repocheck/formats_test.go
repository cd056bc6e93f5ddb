package repocheck

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// The query in docs/formats.md finds altered events in PostgreSQL.
func TestDocsChecksumQuery(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "formats.md"))
	require.NoError(t, err)
	_, query, found := strings.Cut(string(page), "```sql\nSELECT event_id FROM intentlog.job_events")
	require.True(t, found)
	query, _, _ = strings.Cut("SELECT event_id FROM intentlog.job_events"+query, "```")

	ctx := t.Context()
	url := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, pgstore.Migrate(ctx, url, nil))
	log, err := pgstore.Open(ctx, url, nil)
	require.NoError(t, err)
	defer log.Close()
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"cafe": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil },
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(ctx, "order-1", "coffee", intent.Intent{Target: "cafe", Payload: []byte("café\n")})
	require.NoError(t, err)

	db, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer db.Close(ctx)
	changed := func() []string {
		rows, err := db.Query(ctx, query)
		require.NoError(t, err)
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		return ids
	}
	require.Empty(t, changed())
	_, err = db.Exec(ctx, "UPDATE intentlog.job_events SET emitted_at_ms = emitted_at_ms + 1 WHERE step = 2")
	require.NoError(t, err)
	require.Len(t, changed(), 1)
}
