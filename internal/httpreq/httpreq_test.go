package httpreq_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpreq"
)

func request(body, contentType string) *http.Request {
	req := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	req.Header.Set("Content-Type", contentType)
	return req
}

func TestSetField(t *testing.T) {
	for _, row := range []struct{ media, body, want string }{
		{"application/json", `{"a":1}`, `{"routing_key":"R 1","a":1}`},
		{"application/json", ` { } `, ` {"routing_key":"R 1" } `},
		{"application/json", `{"a":1,"routing_key":"old"}`, `{"routing_key":"R 1","a":1}`},
		{"application/x-www-form-urlencoded", `a=1`, `a=1&routing_key=R+1`},
	} {
		req := request(row.body, row.media)
		require.NoError(t, httpreq.SetField(req, "routing_key", "R 1"))
		body, err := io.ReadAll(req.Body)
		require.NoError(t, err)
		require.Equal(t, row.want, string(body))
		require.EqualValues(t, len(body), req.ContentLength)
	}
	require.Error(t, httpreq.SetField(request("a", "text/plain"), "routing_key", "R1"))
	get, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://api.example", nil)
	require.NoError(t, err)
	require.NoError(t, httpreq.SetField(get, "routing_key", "R1"))
}
