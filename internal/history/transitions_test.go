package history

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

func TestThrottled(t *testing.T) {
	heldWith := func(from string) *Action {
		h := Hold{Reason: receipt.ReasonThrottled, Unsent: true, From: from}
		h.SetResponse(receipt.Response{StatusCode: 429})
		detail, err := Encode(h)
		require.NoError(t, err)

		a := &Action{Status: Requested, Sent: 1}
		require.NoError(t, a.apply(&store.Record{Type: store.HoldUnknown, Detail: detail}))
		return a
	}
	require.False(t, heldWith(FromLookup).Throttled, "a lookup has failed since the 429")

	for _, unsent := range []bool{true, false} {
		a := heldWith("")
		claim := &store.Record{Step: 9}
		a.grant(claim, Claim{})
		a.endGrant(claim, unsent)
		require.Equal(t, unsent, a.Throttled)
	}
}
