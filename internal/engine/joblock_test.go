package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
)

func TestLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s jobLocks
		inA, unlockA, err := s.Lock(t.Context(), "a")
		require.NoError(t, err)
		inB, unlockB, err := s.Lock(t.Context(), "b")
		require.NoError(t, err)

		_, _, err = s.Lock(inA, "a")
		require.ErrorIs(t, err, intentlog.ErrJobCycle)
		brief, cancel := context.WithTimeout(inB, time.Second)
		defer cancel()
		_, _, err = s.Lock(brief, "a")
		require.ErrorIs(t, err, context.DeadlineExceeded)

		got := make(chan error)
		go func() {
			_, _, err := s.Lock(inA, "b")
			got <- err
		}()
		synctest.Wait()
		_, _, err = s.Lock(inB, "a")
		require.ErrorIs(t, err, intentlog.ErrJobCycle)
		unlockB()
		require.NoError(t, <-got)
		unlockA()
		require.False(t, s.Held("a"))
		require.True(t, s.Held("b"))
	})
}
