package proxy

import (
	"context"
	"log"
	"log/slog"
	"strings"

	"github.com/intentlog/intentlog/internal/faillog"
)

// newErrorLog returns the ErrorLog of the proxy's server. A server that can't accept connections,
// for example because it has run out of file descriptors, writes to it once a second for as long as
// that lasts.
func newErrorLog(logger *slog.Logger) *log.Logger {
	return log.New(&errorWriter{faillog.Log{Logger: logger, Message: "HTTP server error"}}, "", 0)
}

type errorWriter struct{ failures faillog.Log }

func (w *errorWriter) Write(line []byte) (int, error) {
	w.failures.Failed(context.Background(), "", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}
