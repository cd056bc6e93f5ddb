package sqlitestore_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/store/storetest"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

func TestConformance(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		path := filepath.Join(t.TempDir(), "log.db")
		st, err := sqlitestore.Open(t.Context(), path, nil)
		require.NoError(t, err)
		again := func() (store.Store, error) {
			st, err := sqlitestore.Open(t.Context(), path, nil)
			if err != nil {
				return nil, err
			}
			return st, st.Verify(t.Context())
		}
		return storetest.Harness{Store: st, Reopen: again, Another: again}
	})
}
