package control

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

// serve serves the socket of the log at path, and returns once it accepts connections.
func serve(t *testing.T, path string, w Worker) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, path, w, slog.New(slog.DiscardHandler)) }()
	require.Eventually(t, func() bool {
		c, err := Dial(path)
		if err == nil {
			c.Close()
		}
		return err == nil
	}, time.Minute, time.Millisecond)
	return func() {
		cancel()
		require.NoError(t, <-ended)
	}
}

func TestDial(t *testing.T) {
	for name, dir := range map[string]string{"short_path": "d", "long_path": strings.Repeat("d", 200)} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), dir, "intents.db")
			require.NoError(t, os.Mkdir(filepath.Dir(path), 0o755))
			_, err := Dial(path)
			require.ErrorIs(t, err, ErrNoWorker)

			held := recovery.Decision{Reason: receipt.ReasonUnsafeRetry, Message: "no record"}
			held.Job, held.Intent.Action, held.Intent.Payload = "a", "a/b", []byte("secret")
			stop := serve(t, path, Worker{
				Plan: func(_ context.Context, jobs ...string) ([]recovery.Decision, error) {
					require.Equal(t, []string{"a"}, jobs)
					return []recovery.Decision{held}, nil
				},
				ResolveAll: func(_ context.Context, holds []string, decision, by, why string) []error {
					require.Equal(t, "g h confirm ada because", strings.Join(append(holds, decision, by, why), " "))
					return []error{nil, engine.ErrNotHeld}
				},
			})
			info, err := os.Stat(socketPath(path))
			require.NoError(t, err)
			require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), "the same mode as the log")
			c, err := Dial(path)
			require.NoError(t, err)
			defer c.Close()
			all, err := c.Plan(t.Context(), "a")
			require.NoError(t, err)
			held.Intent = intent.Intent{} // must not go through the socket
			require.Equal(t, []recovery.Decision{held}, all)
			errs := c.ResolveAll(t.Context(), []string{"g", "h"}, "confirm", "ada", "because")
			require.NoError(t, errs[0])
			require.ErrorIs(t, errs[1], engine.ErrNotHeld)
			stop()
			_, err = Dial(path)
			require.ErrorIs(t, err, ErrNoWorker)
			left, err := os.ReadDir(filepath.Dir(path))
			require.NoError(t, err)
			require.Empty(t, left)
		})
	}
}

func TestServeStaleSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "intents.db")
	l, err := listen(path)
	require.NoError(t, err)
	require.NoError(t, l.Close()) // leaves the socket's file, as a crash does
	require.FileExists(t, socketPath(path))
	stop := serve(t, path, Worker{})
	_, err = listen(path)
	require.ErrorIs(t, err, errInUse, "a socket in use is not replaced")
	stop()
}

func TestResolveAllFrozenWorker(t *testing.T) {
	path := filepath.Join(t.TempDir(), "intents.db")
	l, err := listen(path)
	require.NoError(t, err)
	defer l.Close()
	c, err := Dial(path)
	require.NoError(t, err)
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			text := make([]byte, 4)
			if n, _ := conn.Read(text); n > 0 { // Dial connects without sending anything
				assert.Equal(t, "GET ", string(text))
				cancel()
			}
		}
	}()
	require.ErrorContains(t, c.ResolveAll(ctx, []string{"h"}, "confirm", "ada", "because")[0], "does not respond")
}
