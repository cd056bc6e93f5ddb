package flussstore_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/flussstore"
)

// Another process reads the time of recording from the log. The writer may only have the store's
// estimate, which is up to a second early, but never late.
func TestRecordedOnFluss(t *testing.T) {
	t.Parallel()
	bootstrap := flusstest.SharedCluster(t).Bootstrap()
	opts := newTable(t, bootstrap, flussstore.Options{Buckets: 1})
	first := mustOpen(t, bootstrap, opts)

	begun := time.Now().Truncate(time.Millisecond)
	claim, err := recovery.Record(t.Context(), first, intent.New("order", "charge", 1799), intentlog.Target{}, nil)
	require.NoError(t, err)
	returned := time.Now()
	require.NoError(t, first.Close())

	decisions, err := recovery.Recover(t.Context(), mustOpen(t, bootstrap, opts), nil, &recovery.Options{Alone: true})
	require.NoError(t, err)
	require.Len(t, decisions, 1)
	recorded := decisions[0].Recorded
	require.WithinRange(t, recorded, begun, returned)
	require.WithinRange(t, claim.Recorded, recorded.Add(-time.Second), recorded)
}
