package browser

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// stallingLog is a log that waits at the end of a scan, and before an append to its last job.
type stallingLog struct {
	store.WorkerStore
	wait func()
}

func (p stallingLog) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	defer p.wait()
	return p.WorkerStore.Scan(ctx, all, fn)
}

func (p stallingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if job == "invoice-3500" {
		p.wait()
	}
	return p.WorkerStore.Append(ctx, job, after, events, index)
}

// The latest progress is visible while a page is still loading, and the result replaces it.
func TestProgress(t *testing.T) {
	ctx := open(t)
	log := memstore.New(nil)
	resume := make(chan struct{})
	defer close(resume)
	require.NoError(t, holds.Fill(t.Context(), log, 3501)) // 2,101 of them need a decision.
	_, page := serve(t, stallingLog{log, func() { <-resume }}, nil)
	shows := func(want, replaced string) {
		t.Helper()
		require.Eventually(t, func() bool {
			text, _ := chromedp.Run(ctx, chromedp.Evaluate[string](`document.querySelector("main").innerText`)) // it fails between two pages
			return strings.Contains(text, want) && !strings.Contains(text, replaced)
		}, patience, 20*time.Millisecond, want)
	}
	send := func(fill string) {
		do(t, ctx, chromedp.Evaluate[chromedp.Void](`var f = document.querySelector(".main-button").form; `+fill+`; f.submit()`))
	}
	watch := func(name, earlier, progress, result string) {
		t.Helper()
		shows(progress, earlier)
		picture(t, ctx, "progress-"+name)
		resume <- struct{}{}
		shows(result, progress)
	}

	do(t, ctx, chromedp.Navigate(page+"find"))
	send(`f.text.value = "ferrand"`)
	watch("find", "… 0 jobs", "2,000 jobs so far", "233 requests found")

	do(t, ctx, chromedp.Navigate(page+"list"))
	send(`f.scope.value = "all"; f.decision.value = "confirm"; f.why.value = "seen"; f.count.value = 2101`)
	shows("Nothing was done. The requests failed in different ways.", "decisions saved")
	send("")
	watch("list", "1,000 of", "2,000 of 2,101", "2,101 decisions saved")
}
