package history

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/store"
)

// The frozen log has every event type and every key.
func TestEraseKeepsOutcomes(t *testing.T) {
	histories := map[string]*store.History{}
	for _, e := range frozen.Release("v0.2.0").Events(t) {
		if e.Step == 1 {
			histories[e.JobID] = &store.History{Job: e.JobID}
		}
		h := histories[e.JobID]
		h.Records = append(h.Records, store.Record{CommitMS: e.EmittedAtMS, Event: e})
	}

	for job, h := range histories {
		before, err := Read(h)
		require.NoError(t, err)
		events, err := Erase(h)
		if before.Index().State != store.Ended {
			require.ErrorIs(t, err, store.ErrJobOpen, job)
			continue
		}
		require.NoError(t, err)
		if job == "job-without-result" {
			require.Empty(t, events)
			continue
		}

		last := len(events) - 1
		for _, e := range events[:last] {
			h.Records[e.Step-1].Event = e
		}
		if len(before.Actions) > 0 {
			_, err = Read(h)
			require.ErrorIs(t, err, ErrMalformed, "%s has lost its last event", job)
		}
		h.Records = append(h.Records, store.Record{CommitMS: before.LastMS + 1, Event: events[last]})

		for _, r := range h.Records {
			require.NotRegexp(t, `charges|amount|application/|"body"|base64|declined|statement|withdrawn|Dashboard|timeout|urgent|refunded|loops|grüße`, r.Detail)
		}
		after, err := Read(h)
		require.NoError(t, err)
		require.Equal(t, before.LastMS+1, after.ErasedMS)
		require.Equal(t, store.Ended, after.Index().State)
		require.Equal(t, before.End.By, after.End.By)
		for i := range before.Actions {
			require.True(t, after.Actions[i].Erased)
			require.Equal(t, kept(&before.Actions[i]), kept(&after.Actions[i]), job)
		}

		events, err = Erase(h)
		require.NoError(t, err)
		require.Empty(t, events, "%s has no data left", job)
	}
}

func kept(a *Action) []any {
	return []any{
		a.ID, a.Target(), a.Digest, a.Status, a.Hold.Reason, a.Hold.Code, a.Reference, a.OperatorReference, a.By,
		a.RequestedMS, a.SettledMS, a.Sent, a.Terms, a.Sandbox, a.FailedObjects,
	}
}
