package sqlitestore_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// metered is a wrapper as a user would write it.
type metered struct{ store.WorkerStore }

func (m metered) Unwrap() store.Store { return m.WorkerStore }

// opaque is a wrapper that doesn't reveal the store inside.
type opaque struct{ store.WorkerStore }

// plain is a wrapper that has only the methods of store.Store.
type plain struct{ store.Store }

// unwrappable is like plain, but reveals the store inside.
type unwrappable struct{ store.Store }

func (u unwrappable) Unwrap() store.Store { return u.Store }

func has[T any](log store.WorkerStore) bool {
	_, ok := store.As[T](log)
	return ok
}

func TestExtensionsThroughWrappers(t *testing.T) {
	inner := open(t, filepath.Join(t.TempDir(), "log.db"), nil)

	for name, tt := range map[string]struct {
		log  store.WorkerStore
		want bool
	}{
		"bare":            {inner, true},
		"wrapped twice":   {metered{metered{inner}}, true},
		"without Unwrap":  {metered{opaque{inner}}, false},
		"nothing wrapped": {metered{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.want, has[store.Purger](tt.log))
			require.Equal(t, tt.want, has[store.UndeliveredLister](tt.log))
			require.False(t, has[store.RetentionChecker](tt.log))

			require.Equal(t, tt.want, storeadmin.Of(tt.log).ViewAll != nil)
		})
	}
}

func TestRecoverWithDamagedJob(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log.db")
	log := open(t, path, nil)
	target := intentlog.Target{Contract: receipt.Contract{KeyTTL: time.Hour}}
	for _, job := range []string{"a", "b", "c"} {
		_, err := recovery.Record(t.Context(), log, intent.New(job, "charge", 1799), target, nil)
		require.NoError(t, err)
	}

	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec("UPDATE intentlog_job_events SET emitted_at_ms = 1 WHERE job_id = 'b'")
	require.NoError(t, err)

	alone := &recovery.Options{Alone: true}
	all, err := recovery.Recover(t.Context(), log, nil, alone)
	require.NoError(t, err)
	require.Equal(t, "[b: HoldUnknown (corrupt_history) a/charge: Retry c/charge: Retry]", fmt.Sprint(all))

	// That takes List, which a wrapper keeps only if it has Unwrap.
	wrapped, err := recovery.Recover(t.Context(), unwrappable{log}, nil, alone)
	require.NoError(t, err)
	require.Equal(t, fmt.Sprint(all), fmt.Sprint(wrapped))
	_, err = recovery.Recover(t.Context(), plain{log}, nil, alone)
	require.ErrorIs(t, err, store.ErrCorrupt)
}
