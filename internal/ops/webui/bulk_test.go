package webui_test

import (
	"context"
	"fmt"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
)

func TestFormNamesLaterRequests(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.enqueue("old", "bank", "payout")
		time.Sleep(time.Hour)
		b.enqueue("other", "bank", "refund")
		for i := range 204 {
			b.enqueue(fmt.Sprint("j", i), "bank", "payout", "paid")
		}

		_, page := b.ask("/list?state=active&since=10m", nil)
		require.Contains(t, page, "By action: paid (204), payout (204), refund (1).")
		require.NotContains(t, page, "will still be sent")

		for _, since := range []string{"10m", "2000-01-01 00:30"} {
			_, page = b.ask("/list?state=active&action=payout&since="+url.QueryEscape(since), nil)
			require.Regexp(t, `By action: payout \(204\)\..* 204 later requests will still be sent.* By action: paid \(204\)`, page)
		}
		_, page = b.ask("/list?state=active&action=payout&since=10m", nil)
		time.Sleep(time.Hour)
		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "cancel"))
		require.Contains(t, page, "204 requests canceled</h1>")
		require.Contains(t, page, "Still open with this filter: nothing")

		_, page = b.ask("/find?action=payout&since=2000-01-01", nil)
		require.Contains(t, page, "204 canceled, 1 in progress.")
	})
}

// The whole list has no later requests, but the row that the operator has ticked does.
func TestSelectedRowsReleaseLaterRequest(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.enqueue("j", "bank", "payout", "paid")
		_, page := b.ask("/job?id=j", nil)
		require.Contains(t, page, "the job goes on to send: paid (1).")

		_, page = b.ask("/list?state=active", nil)
		ticked := []string{"scope", "selected", "hold", marksOf(page)[0], "count", "1", "decision", "cancel"}
		_, page = b.ask("/decide", formOf(page, ticked...))
		require.Regexp(t, "(?s)Nothing was done.*1 later request will still be sent, such as j/paid", page)
		_, page = b.ask("/decide", formOf(page, ticked...))
		require.Contains(t, page, "1 request canceled</h1>")
	})
}

// arriving is a log in which a hold arrives each time that its jobs have been counted.
type arriving struct {
	store.WorkerStore
	arrive func()
}

func (l arriving) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	defer l.arrive()
	return l.WorkerStore.Count(ctx, f)
}

func TestDecideListWhileHoldsArrive(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		jobs := 0
		arrive := func() {
			jobs++
			b.hold(fmt.Sprint("j", jobs))
		}
		arrive()
		busy := &bareLog{arriving{b.worker.Log(), arrive}}

		_, page := ask(t, busy, "/list", nil)
		require.Contains(t, page, "By action: pay (2).")
		_, page = ask(t, busy, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
		require.Contains(t, page, "2 decisions saved</h1>")
	})
}

func TestLongListIsCountedBeforeItIsDecided(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := filled(t, 0)
		require.NoError(t, holds.Outage(t.Context(), d.log, 5001))
		_, page := ask(t, d, "/list", nil)
		require.NotContains(t, page, "By action")

		_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "cancel"))
		require.Regexp(t, `(?s)Nothing was done.*By action: payout \(5,001\)`, page)
		require.Regexp(t, preselected, page)
		_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "cancel"))
		require.Contains(t, page, "5,001 requests canceled</h1>")
	})
}
