package webui_test

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A bulk decision doesn't hide an earlier one, whether or not the store has an index.
func TestFindDecisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
		require.NoError(t, err)
		defer file.Close()
		for _, log := range []store.WorkerStore{memstore.New(nil), file} {
			d := &bareLog{log: log}
			require.NoError(t, holds.Fill(t.Context(), log, 251))
			_, page := ask(t, d, "/job?id=order-2", nil)
			ask(t, d, "/decide", formOf(page, "decision", "reject", "why", "not in the book"))
			for _, auto := range []string{"false", "true"} {
				_, page = ask(t, d, "/list?order=amount&auto="+auto, nil)
				_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm", "anyway", "yes"))
				if strings.Contains(page, "save again") {
					ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
				}
			}
			_, page = ask(t, d, "/find?decided=1h", nil)
			for _, want := range []string{"251 decisions found, 4 shown", "<b>250 requests</b>", "not in the book", "If it turns out to have happened"} {
				require.Contains(t, page, want)
			}
			_, page = ask(t, d, "/find?decided=1h&text=asked+the+service", nil)
			require.Contains(t, page, "250 decisions found, 100 shown")
			_, page = ask(t, d, "/find?decided=1h&as=csv", nil)
			require.Equal(t, 252, strings.Count(page, "\n"))
		}
	})
}

// failsLate is a log whose scans fail after the last job.
type failsLate struct {
	store.WorkerStore
	before func()
}

func (s failsLate) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	defer s.before()
	return cmp.Or(s.WorkerStore.Scan(ctx, all, fn), io.ErrUnexpectedEOF)
}

func TestFindIncomplete(t *testing.T) {
	t.Parallel()
	d := filled(t, 2100)
	res := httptest.NewRecorder()
	early := ""
	d.log = failsLate{d.log, func() { early = res.Body.String() }}
	webui.Handler(d.log, nil, webui.Options{}).ServeHTTP(res, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/find?text=ferrand", nil))
	require.Contains(t, early, "Atelier Ferrand", "results appear during the search")
	require.Contains(t, res.Body.String(), "The search is incomplete")
	require.Contains(t, res.Body.String(), "stopped after 2,100 jobs")
}
