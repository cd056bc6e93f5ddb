package bothapis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestIDsFromOtherSystems(t *testing.T) {
	Run(t, "distinct", func(t *testing.T, api API) {
		s := &service{}
		p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{}))
		texts := []string{"ada+shop@example.com", "ada@shop+example.com", "+4915112345678", "#1001", "YQ+/ab==", "2030-01-02T15:04:05+01:00", "注文-1001", "返品-1001"}
		for _, text := range texts {
			_, err := p.Do(text, name, order)
			require.ErrorIs(t, err, intent.ErrInvalid)
			require.ErrorContains(t, err, "intent.ID; don't replace")

			// A loop that resumes unfinished jobs passes the job's ID to the same handler.
			for _, delivered := range []string{text, text, intent.ID(text)} {
				_, err = p.Do(intent.ID(delivered), name, order)
				require.NoError(t, err)
			}
		}
		require.EqualValues(t, len(texts), s.writes.Load())
	})
}
