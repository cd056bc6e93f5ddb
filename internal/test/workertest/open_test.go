package workertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestOpenNilStore(t *testing.T) {
	_, err := intentlog.Open(t.Context(), nil, nil)
	require.ErrorContains(t, err, "store is nil")
}

// Open refuses a contract whose keys would not reach the service or are not unique.
func TestOpenInvalidKeys(t *testing.T) {
	for name, target := range map[string]intentlog.Target{
		"key_not_sent": {Base: "https://a.example", Contract: receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{KeyHeader: "-"}}},
		"constant_key": {Base: "https://a.example", Contract: receipt.Contract{HTTP: receipt.HTTP{Key: func(string) string { return "key" }}}},
		"truncated_key": {Base: "https://a.example", Contract: receipt.Contract{HTTP: receipt.HTTP{Key: func(action string) string {
			return action[:min(len(action), 255)]
		}}}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{"a": target}})
			require.Error(t, err)
		})
	}
}

// A URL must identify one target, or the wrong account could be charged.
func TestOpenDuplicateBase(t *testing.T) {
	for other, ok := range map[string]bool{
		"https://pay.example/v1": false, "https://PAY.example:443/v1/": false, "https://pay.example/v2": true, "http://pay.example/v1": true,
	} {
		w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{WorkerID: "w", Targets: intentlog.Targets{
			"a": {Base: "https://pay.example/v1"}, "b": {Base: other},
		}})
		if ok {
			require.NoError(t, err, other)
			require.NoError(t, w.Close())
			continue
		}
		require.ErrorContains(t, err, `"a" and "b" have the same Base, so a request's URL can't tell them apart`, other)
	}
}

func TestOpenWithBookmark(t *testing.T) {
	// A worker has performed the jobs "first" and "last". Its log is then replaced.
	for name, row := range map[string]struct {
		events  int  // of the job "last" in the new log, out of 3
		deleted bool // the job is deleted there
		again   bool // and performed again
		want    error
	}{
		"complete":               {events: 3},
		"event_lost":             {events: 2, want: store.ErrLogRegressed},
		"job_lost":               {want: store.ErrLogRegressed},
		"job_lost_and_redone":    {again: true, want: store.ErrLogRegressed},
		"job_deleted":            {events: 3, deleted: true},
		"job_deleted_and_redone": {events: 3, deleted: true, again: true},
	} {
		runBubble(t, name, func(t *testing.T) {
			target, log, replaced := (&fakeService{}).target(receipt.Contract{}), memstore.New(), memstore.New()
			w := open(t, log, "w", target)
			for job, n := range map[string]int{"first": 3, "last": row.events} {
				_, err := w.Do(t.Context(), job, "charge", pay(1))
				require.NoError(t, err)
				var events []store.Event
				require.NoError(t, w.Records(t.Context(), job, func(r *store.Record) error {
					events = append(events, r.Event)
					return nil
				}))
				_, err = replaced.Append(t.Context(), job, store.Head{}, events[:n], store.Index{State: store.Ended})
				require.NoError(t, err)
			}
			time.Sleep(time.Minute)
			if row.deleted {
				require.NoError(t, replaced.Delete(t.Context(), "last"))
			}
			if row.again {
				_, err := open(t, replaced, "other", target).Do(t.Context(), "last", "charge", pay(1))
				require.NoError(t, err)
			}
			next, err := intentlog.Open(t.Context(), replaced, &intentlog.Options{Bookmark: w.Bookmark()})
			if err == nil {
				defer next.Close()
				require.Contains(t, next.Bookmark(), "@first/", "an idle worker keeps the bookmark")
			}
			require.ErrorIs(t, err, row.want)
		})
	}
}

func TestOpenBookmarkTooOld(t *testing.T) {
	log := memstore.New()
	w := open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
	_, err := w.Do(t.Context(), "order", "charge", pay(1))
	require.NoError(t, err)
	deleteJobs(t, log, "order")
	_, err = intentlog.Open(t.Context(), log, &intentlog.Options{Bookmark: w.Bookmark()})
	require.ErrorContains(t, err, "too old")
	require.NotErrorIs(t, err, store.ErrLogRegressed)
}
