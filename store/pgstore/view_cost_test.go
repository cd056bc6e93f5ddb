package pgstore_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

func TestActionsViewIsLinear(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	c := connect(t, url)
	exec(t, url, fmt.Sprintf(`
		SELECT %[1]q.enqueue('usual', 'a' || i, 'bank', 'POST', '/', '{}') FROM generate_series(1, 100) i;
		SELECT %[1]q.enqueue('large', 'a' || i, 'bank', 'POST', '/', '{}') FROM generate_series(1, 1000) i;
		SELECT %[1]q.enqueue('job-' || i, 'a', 'bank', 'POST', '/', '{}') FROM generate_series(1, 2000) i;
		ANALYZE %[1]q.job_events`, schema))

	pages := func(wantRows int, query string) int {
		var plans []struct {
			Plan struct {
				Rows float64 `json:"Actual Rows"`
				Hit  int     `json:"Shared Hit Blocks"`
				Read int     `json:"Shared Read Blocks"`
			}
		}
		require.NoError(t, c.QueryRow(t.Context(), "EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) "+fmt.Sprintf(query, schema)).Scan(&plans))
		plan := plans[0].Plan
		require.EqualValues(t, wantRows, plan.Rows)
		t.Logf("%d pages: %s", plan.Hit+plan.Read, query)
		return plan.Hit + plan.Read
	}

	require.Less(t, pages(100, `SELECT * FROM %q.actions WHERE job_id = 'usual'`), 100)
	require.Less(t, pages(1000, `SELECT * FROM %q.actions WHERE job_id = 'large'`), 1000)
	require.Less(t, pages(2, `SELECT * FROM (VALUES ('job-1'), ('job-2')) o (id) JOIN %q.actions a ON a.job_id = o.id AND a.action = 'a'`), 30)
	require.Less(t, pages(2, `SELECT * FROM (VALUES ('job-1'), ('other')) o (id) LEFT JOIN %q.actions a ON a.job_id = o.id AND a.action = 'a'`), 30)
	require.Less(t, pages(3100, `SELECT * FROM %q.actions`), 4*3100)
}

func TestActionsViewCastsNULToJSONB(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	log := open(t, url, schema)
	c := connect(t, url)

	for i, body := range []string{"a\x00b", "\x00\x00", `\u0000`, "\\\x00\\\\u0000\x01", "plain"} {
		job := fmt.Sprint("job-", i)
		send := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Body: []byte(body)}, nil
		}
		_, err := recovery.Send(t.Context(), log, intent.Intent{Target: "bank"}.WithAction(job, "a"), intentlog.Target{Send: send}, nil)
		require.NoError(t, err)

		var got string
		require.NoError(t, c.QueryRow(t.Context(), fmt.Sprintf(`SELECT detail::jsonb->>'body' FROM %q.actions WHERE job_id = $1`, schema), job).Scan(&got))
		require.Equal(t, strings.ReplaceAll(body, "\x00", "\uFFFD"), got)

		recorded, err := recovery.Receipt(t.Context(), log, job, "a")
		require.NoError(t, err)
		require.Equal(t, body, string(recorded.Body))
	}
}

func TestEnqueueShortensOversizedNames(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	c := connect(t, asRole(s.URL("postgres")))

	for i := range 5 {
		args := []any{"job", "action", "bank", "POST", "/"}
		args[i] = strings.Repeat("a", 100_000)
		_, err := c.Exec(t.Context(), fmt.Sprintf(`SELECT %q.enqueue($1, $2, $3, $4, $5, '{}')`, schema), args...)
		require.ErrorContains(t, err, "invalid")
		require.Less(t, len(err.Error()), 1000)
	}
}
