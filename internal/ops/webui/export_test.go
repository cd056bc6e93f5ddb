package webui_test

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/webui"
)

// These tests put the console behind what other routers do to a handler.

// download gets a file from a real server. The error is that of reading the body.
func download(t *testing.T, h http.Handler, path string) (*http.Response, string, error) {
	server := httptest.NewServer(h)
	defer server.Close()
	resp, err := server.Client().Get(server.URL + path)
	require.NoError(t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	return resp, string(body), err
}

// recovering swallows every panic, as the middleware of gin and gorilla does.
func recovering(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { _ = recover() }()
		next.ServeHTTP(w, r)
	})
}

func TestExportFails(t *testing.T) {
	t.Parallel()
	const lastLine = `(?s)Atelier Ferrand.*\nThis export is incomplete: unexpected EOF\n$`
	d := filled(t, 10)
	d.log = failsLate{d.log, func() {}}
	console := webui.Handler(d.log, nil, webui.Options{})

	for _, format := range []string{"csv", "json"} {
		path := "/find?text=ferrand&as=" + format
		_, body, err := download(t, console, path)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF, "the download fails")
		require.Regexp(t, lastLine, body)
		require.False(t, json.Valid([]byte(body)))

		_, body, err = download(t, recovering(console), path)
		require.NoError(t, err)
		require.Regexp(t, lastLine, body)

		// Without net/http's server, as on Fiber, a panic could end the process.
		_, body = ask(t, d, path, nil)
		require.Regexp(t, lastLine, body)

		resp, body, err := download(t, recovering(console), "/find?text=nobody&as="+format)
		require.NoError(t, err)
		require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode, "it failed before the first row")
		require.Empty(t, resp.Header.Get("Content-Disposition"))
		require.True(t, strings.HasPrefix(body, "<!doctype html>"), body)
	}
}

// compressor is like chi's: it announces its encoding in WriteHeader, which Flush doesn't call.
type compressor struct {
	http.ResponseWriter
	gzip  *gzip.Writer
	begun bool
}

func (c *compressor) WriteHeader(status int) {
	c.begun = true
	c.Header().Set("Content-Encoding", "gzip")
	c.ResponseWriter.WriteHeader(status)
}

func (c *compressor) Write(b []byte) (int, error) {
	if !c.begun {
		c.WriteHeader(http.StatusOK)
	}
	return c.gzip.Write(b)
}

func (c *compressor) Flush() {
	c.gzip.Flush()
	c.ResponseWriter.(http.Flusher).Flush()
}

func TestCompressedExport(t *testing.T) {
	t.Parallel()
	console := webui.Handler(filled(t, 10).log, nil, webui.Options{})
	compressed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &compressor{ResponseWriter: w, gzip: gzip.NewWriter(w)}
		defer c.gzip.Close()
		console.ServeHTTP(c, r)
	})

	for path, want := range map[string]string{
		"/export?as=csv": "\ufefftarget,state,", "/export?as=json": "[\n{", "/find?text=nobody&as=json": "[]", "/find?text=ferrand": "<!doctype html>",
	} {
		_, body, err := download(t, compressed, path)
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(body, want), "%s: %.20q", path, body)
	}
}
