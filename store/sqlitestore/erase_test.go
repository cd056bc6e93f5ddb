package sqlitestore_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

// If a damaged index silently hid a job, an erasure would leave its data and report success.
func TestJobsBetweenOnDamagedIndex(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	const sector = 512
	p := newPaidOrders(t)
	slices.Sort(p.jobs)

	detected := 0
	for _, page := range p.pages {
		for at := page; at < page+pageSize; at += sector {
			file := slices.Clone(p.file)
			clear(file[at : at+sector])
			path := filepath.Join(t.TempDir(), "log.db")
			require.NoError(t, os.WriteFile(path, file, 0o600))
			st, db := openShared(t, path, nil)

			for _, prefix := range p.jobs {
				jobs, err := storeadmin.Of(st).JobsBetween(t.Context(), prefix, prefix+"z")
				for i := 0; i < len(jobs) && err == nil; i++ {
					_, err = st.Load(t.Context(), jobs[i])
				}
				if err != nil {
					require.ErrorIs(t, err, store.ErrCorrupt)
					detected++
					continue
				}

				want := slices.DeleteFunc(slices.Clone(p.jobs), func(job string) bool { return !strings.HasPrefix(job, prefix) })
				require.Equal(t, want, jobs, "sector at byte %d", at)
			}
			require.NoError(t, st.Close())
			require.NoError(t, db.Close())
		}
	}
	require.Positive(t, detected)
}
