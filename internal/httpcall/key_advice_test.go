package httpcall_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// Only a body helps behind every proxy, so that advice comes first.
func TestEmptyBodyAdvice(t *testing.T) {
	err := httpcall.CheckEmptyBody(receipt.Contract{}, intent.POST("bank", "/capture", nil))
	require.Regexp(t, `^[^;]*; give it a body, such as \{\}`, err)
	require.NoError(t, httpcall.CheckEmptyBody(receipt.Contract{}, intent.POST("bank", "/capture", struct{}{})))
}
