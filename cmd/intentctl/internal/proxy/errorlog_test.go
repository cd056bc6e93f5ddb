package proxy

import (
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// exhaustedListener has no file descriptors left until it is closed.
type exhaustedListener struct {
	net.Listener
	closesAt time.Time
}

func (l exhaustedListener) Accept() (net.Conn, error) {
	if time.Now().After(l.closesAt) {
		return nil, net.ErrClosed
	}
	return nil, syscall.EMFILE
}

func (exhaustedListener) Close() error { return nil }

func TestAcceptErrorsGetLouder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		server := &http.Server{ErrorLog: newErrorLog(slog.New(slog.NewTextHandler(&logged, nil)))}
		require.ErrorIs(t, server.Serve(exhaustedListener{closesAt: time.Now().Add(time.Hour)}), net.ErrClosed)

		require.Regexp(t, `^.*level=WARN.*Accept error.*\n.*level=ERROR.*Accept error.*\n$`, logged.String())
	})
}
