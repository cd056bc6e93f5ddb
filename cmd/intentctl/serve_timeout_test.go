package main

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pipenet"
)

func TestServeClosesStalledConnections(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		request string
		limit   time.Duration
	}{
		"no request":  {"", 11 * time.Second},
		"no key":      {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", time.Second},
		"no path":     {"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n", time.Second},
		"idle":        {"GET /?key=k HTTP/1.1\r\nHost: a\r\n\r\n", 3 * time.Minute},
		"half a body": {"POST /?key=k HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nwhy=", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, err := pipenet.Serve(t, consoleServer(http.NotFoundHandler(), "k")).Dial(t.Context(), "", "")
				require.NoError(t, err)
				defer conn.Close()

				require.NoError(t, conn.SetDeadline(time.Now().Add(row.limit)))
				_, err = io.WriteString(conn, row.request)
				require.NoError(t, err)
				_, err = io.ReadAll(conn)
				require.NoError(t, err, "the connection stayed open")
			})
		})
	}
}
