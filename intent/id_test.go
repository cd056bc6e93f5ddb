package intent_test

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
)

func ExampleID() {
	fmt.Println(intent.ID("order-1729"))
	fmt.Println(intent.ID("ada+shop@example.com"))
	// Output:
	// order-1729
	// ada_shop_example.com:h:a95fe2acfea4f4a79836ea7a4449ad67
}

// The vectors must never change, because a job whose ID changes is sent again.
func TestIDVectors(t *testing.T) {
	text, err := os.ReadFile("testdata/ids.json")
	require.NoError(t, err)
	var vectors []struct{ Text, ID string }
	require.NoError(t, json.Unmarshal(text, &vectors))
	require.NotEmpty(t, vectors)

	for _, v := range vectors {
		require.Equal(t, v.ID, intent.ID(v.Text), v.Text)
		require.Equal(t, v.ID, intent.ID(v.ID))
	}
}

func FuzzID(f *testing.F) {
	f.Add("a@b", "a+b")
	f.Add("\xff", "\xfe")
	f.Fuzz(func(t *testing.T, a, b string) {
		id := intent.ID(a)
		require.Equal(t, a == b || id == b || a == intent.ID(b), id == intent.ID(b))
		require.Equal(t, id, intent.ID(id))
		if a != "" {
			require.NoError(t, intent.Intent{}.WithAction(id, "send").Check())
		}
	})
}
