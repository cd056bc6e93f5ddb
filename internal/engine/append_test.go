package engine

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// Each row is something that an append can meet. The call then continues as the engine's callers
// do: it appends again, unless it finds its claim in the log.
func TestAppend(t *testing.T) {
	errLost := errors.New("no response")
	for name, row := range map[string]struct {
		rival         bool  // another call appends first
		before, after error // the store's error, before or after it has stored the events
		outage        bool  // the error lasts, and reads fail too

		want    error
		inDoubt bool  // the events may still be stored
		appends int   // how many the call makes in all
		events  int32 // how many the job has in the end
	}{
		"stored":                   {appends: 1, events: 1},
		"conflict":                 {rival: true, want: errStartOver, appends: 2, events: 2},
		"failed":                   {before: errLost, want: errStartOver, inDoubt: true, appends: 2, events: 1},
		"failed_for_good":          {before: store.ErrReadOnly, want: store.ErrReadOnly, inDoubt: true, appends: 2, events: 1},
		"failed_in_an_outage":      {before: errLost, outage: true, want: errLost, inDoubt: true, appends: 2, events: 1},
		"stored_without_an_answer": {after: errLost, appends: 1, events: 1},
		"stored_late":              {before: memstore.Late(time.Second), want: errStartOver, inDoubt: true, appends: 1, events: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				failing := false
				log := memstore.New(&memstore.Options{Fault: func(method, _ string, _ []store.Event) (before, after error) {
					if failing && (method == "Append" || row.outage) {
						return row.before, row.after
					}
					return nil, nil
				}})
				e := New(log, Options{Worker: "w"})
				j := e.newJournal("order")
				j.assume(&history.Job{ID: "order"}, clock{})
				if row.rival {
					rival := e.newJournal("order")
					require.NoError(t, rival.read(ctx))
					require.NoError(t, rival.append(ctx, history.Claim{}))
				}

				firstID := j.id
				failing = true
				require.ErrorIs(t, j.append(ctx, j.workerClaim()), row.want)
				failing = false
				require.Equal(t, row.want != nil, j.state == nil, "after an error, the job must be read again")
				require.Equal(t, row.inDoubt, j.hasStrayAppend)
				require.Equal(t, row.inDoubt, j.id != firstID, "later events must not reuse the IDs of those in doubt")

				time.Sleep(2 * time.Second)
				appends := 1
				require.NoError(t, j.update(ctx, func() error {
					if j.madeClaim() {
						return nil
					}
					appends++
					return j.append(ctx, j.workerClaim())
				}))
				require.Equal(t, row.appends, appends)
				require.Equal(t, name != "stored_late", j.hasClaim(), "a claim that was stored late allows no request")

				h, err := log.Load(ctx, "order")
				require.NoError(t, err)
				require.Equal(t, row.events, h.Events)
				require.Equal(t, h.Head, j.state.Head)
				require.Equal(t, h.Head, j.seen)
			})
		})
	}
}
