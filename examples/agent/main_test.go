package main

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent/intenttest"
)

// TestMain runs main if the test binary was started as an agent process.
func TestMain(m *testing.M) {
	if os.Getenv(logEnv) != "" {
		main()
		return
	}
	m.Run()
}

func TestKilledAndResumed(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	require.NoError(t, err)
	defer out.Close()

	require.NoError(t, runDemo(t.Context(), out))

	printed, err := os.ReadFile(out.Name())
	require.NoError(t, err)
	require.Equal(t, `first run
  model: call refund
  shop: processed /refunds
  killed
second run
  shop: deduplicated /refunds
  model: call email
  shop: processed /emails
  model: answer
  answer: Refunded: {"id":1}
redelivery
  answer: Refunded: {"id":1}
`, string(printed))
}

func TestEndlessModel(t *testing.T) {
	w := intenttest.Open(t, nil)
	asked := 0
	endless := func(context.Context, []message) (message, error) {
		asked++
		return message{Role: "model", Call: &toolCall{ID: rand.Text(), Tool: "imagined"}}, nil
	}

	for range 2 {
		_, err := runAgent(t.Context(), w, "ticket-1", "Never stop.", endless)
		require.ErrorIs(t, err, intentlog.ErrGivenUp)
	}
	require.Equal(t, maxTurns, asked)
}
