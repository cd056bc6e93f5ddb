package safelog_test

import (
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/safelog"
)

func TestNew(t *testing.T) {
	var out strings.Builder
	safelog.New(slog.New(slog.NewTextHandler(&out, nil))).With("a", 1).WithGroup("g").Info("hello", "b", 2)
	require.Contains(t, out.String(), "msg=hello a=1 g.b=2")

	// Every method of this handler panics, because the embedded one is nil.
	broken := safelog.New(slog.New(struct{ slog.Handler }{}))
	require.NotPanics(t, func() {
		broken.With("a", 1).WithGroup("g").Info("hello")
		_ = broken.Handler().Handle(t.Context(), slog.Record{})
	})
}

func TestNilLogger(t *testing.T) {
	logger := safelog.New(nil).With("a", 1).WithGroup("g")

	// SetDefault also redirects package log, and restoring the default doesn't undo that.
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	var out strings.Builder
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))

	logger.Info("routine")
	require.Empty(t, out.String())
	logger.Warn("trouble", "b", 2)
	require.Contains(t, out.String(), "level=WARN msg=trouble a=1 g.b=2")
}
