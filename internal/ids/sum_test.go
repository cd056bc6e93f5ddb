package ids_test

import (
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
)

func TestSum(t *testing.T) {
	for _, n := range []int{0, 1, 1023, 1024, 1025, 100_000} {
		text := strings.Repeat("abc", n)[:n]
		require.Equal(t, sha256.Sum256([]byte("head"+text)), ids.Sum([]byte("head"), text))
		require.Zero(t, testing.AllocsPerRun(1, func() { ids.Sum(nil, text) }))
	}
}
