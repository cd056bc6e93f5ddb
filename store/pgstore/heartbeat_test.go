package pgstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

func TestHeartbeatNotes(t *testing.T) {
	t.Parallel()
	s := share(t)
	st := open(t, asRole(s.URL("postgres")), migrate(t, s))
	for _, note := range []string{"", `{"payments":600000}`} {
		_, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "a", ID: "1", Note: note})
		require.NoError(t, err)
		others, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "b", ID: "2"})
		require.NoError(t, err)
		require.Len(t, others, 1)
		require.Equal(t, note, others[0].Note)
	}
}
