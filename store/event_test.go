package store_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// If a job is deleted and started again during a read, its head and its records can agree on the
// number of events, and still belong to different histories.
func TestCheckCompleteLastEvent(t *testing.T) {
	h := store.History{
		Job:    "order",
		Events: 1, Last: "first",
		Records: []store.Record{{JobID: "order", EventID: "first", Step: 1}},
	}
	require.NoError(t, h.CheckComplete())

	h.Last = "other"
	require.ErrorIs(t, h.CheckComplete(), store.ErrCorrupt)
}
