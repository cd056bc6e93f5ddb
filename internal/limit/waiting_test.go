package limit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

func TestBreakerCountsWrappedCalls(t *testing.T) {
	require.Equal(t, 48, Breaker{Target: "desk"}.Waiting([]store.Group{
		{State: store.Held, Target: "desk", Reason: "awaiting_call", Jobs: 48},
		{State: store.Held, Target: "desk", Reason: "transport", Manual: true, Jobs: 5},
	}))
}
