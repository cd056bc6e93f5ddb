package httpcall_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

func service(t *testing.T, s httpcall.Service) *httpcall.Service {
	t.Helper()
	if s.Base == "" {
		s.Base = "https://api.example/v1"
	}
	require.NoError(t, s.Check())
	return &s
}

func request(t *testing.T, body string, header ...string) *http.Request {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://api.example/v1/charges", strings.NewReader(body))
	require.NoError(t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}
	return req
}

func save(t *testing.T, s *httpcall.Service, req *http.Request, path string) (history.Request, error) {
	body, err := httpcall.BufferBody(req)
	saved := s.Save(req, body, path, nil)
	saved.Target = "pay"
	return saved, err
}

func TestBelow(t *testing.T) {
	for _, row := range []struct{ base, url, path string }{
		{"https://api.example/v1", "https://api.example/v1/charges?expand=1", "/charges?expand=1"},
		{"https://api.example/v1/", "https://api.example/v1/charges", "/charges"},
		{"https://api.example", "https://api.example", ""},
		{"https://api.example", "https://api.example/", "/"},
		{"https://api.example:443", "https://API.example/x", "/x"},
		{"https://hooks.example/hooks/x", "https://hooks.example/hooks/x", ""},
		{"https://hooks.example/hooks/x", "https://hooks.example/hooks/x?a=b", "?a=b"},
		{"https://hooks.example/hook?code=x", "https://hooks.example/hook?code=x", ""},
		{"https://hooks.example/hook?code=x", "https://hooks.example/hook/2?code=x&a=b", "/2?a=b"},
		{"https://hooks.example/hook?code=x", "https://hooks.example/hook?code=xy", "-"},
		{"https://hooks.example/hook?code=x", "https://hooks.example/hook", "-"},
		{"https://api.example/v1", "https://api.example/v1/files/a%2Fb", "/files/a%2Fb"},
		{"https://api.example/v1", "https://api.example/v11/charges", "-"},
		{"https://api.example/v1", "http://api.example/v1/charges", "-"},
		{"https://api.example/v1", "https://other.example/v1/charges", "-"},
	} {
		t.Run(row.url, func(t *testing.T) {
			s := service(t, httpcall.Service{Base: row.base})
			u, err := url.Parse(row.url)
			require.NoError(t, err)
			path, _, ok := s.Below(u)
			require.Equal(t, row.path != "-", ok)
			if ok {
				require.Equal(t, row.path, path)
			}
		})
	}
}

func TestCheckInvalidBase(t *testing.T) {
	for _, base := range []string{"", "api.example", "ftp://api.example", "https://", "https://hidden\x7f"} {
		err := (&httpcall.Service{Base: base}).Check()
		require.Error(t, err, base)
		require.NotContains(t, err.Error(), "hidden")
	}
}

func TestSaveHeaders(t *testing.T) {
	s := service(t, httpcall.Service{Contract: receipt.Contract{HTTP: receipt.HTTP{SignificantHeaders: []string{"Stripe-Account"}}}})
	saved, err := save(t, s, request(t, "amount=1",
		"Content-Type", "application/x-www-form-urlencoded", "Stripe-Account", "acct_1", // significant
		"Accept", "application/json", "User-Agent", "sdk/1", "Stripe-Version", "2026", // recorded
		"Authorization", "Bearer secret", "Cookie", "secret", "X-Api-Key", "secret", // only the name is recorded
		"Idempotency-Key", "random", "Traceparent", "00-1", "Accept-Encoding", "gzip", "Connection", "close", // not recorded
	), "/charges")
	require.NoError(t, err)
	require.Equal(t, http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Stripe-Account": {"acct_1"}}, saved.Header)
	require.Equal(t, http.Header{"Accept": {"application/json"}, "User-Agent": {"sdk/1"}, "Stripe-Version": {"2026"}}, saved.Also)
	require.Equal(t, []string{"Authorization", "Cookie", "X-Api-Key"}, saved.Missing)
	saved.Action = "order-1/charge"
	text, err := saved.Encode()
	require.NoError(t, err)
	require.NotContains(t, text, "secret")
	again, err := history.ParseRequest(saved.Action, text)
	require.NoError(t, err)
	require.Equal(t, saved, again)
}

func TestSaveSecretInQuery(t *testing.T) {
	s := service(t, httpcall.Service{})
	saved, err := save(t, s, request(t, ""), "/x?a=1&token=secret&b=%20")
	require.NoError(t, err)
	require.Equal(t, "/x?a=1&b=%20", saved.Path)
	require.Equal(t, []string{"?token"}, saved.Missing)
	saved, err = save(t, s, request(t, ""), "/x?sig=secret")
	require.NoError(t, err)
	require.Equal(t, "/x", saved.Path)
}

// Signed URLs that differ only in their timestamps are the same request.
func TestSaveSignedURL(t *testing.T) {
	s := service(t, httpcall.Service{})
	for path, want := range map[string]string{
		"/orders/1.json?se=2026-01-01T00%3A00%3A00Z&sig=secret&sp=w&sv=2025":                          "/orders/1.json?sp=w&sv=2025",
		"/1.json?X-Amz-Date=20260101T000000Z&X-Amz-Expires=900&X-Amz-Signature=secret&x-id=PutObject": "/1.json?x-id=PutObject",
		"/order?symbol=BTC&timestamp=1700000000000&signature=secret":                                  "/order?symbol=BTC",
		"/posts?expires=2026-01-01&st=1":                                                              "/posts?expires=2026-01-01&st=1",
	} {
		saved, err := save(t, s, request(t, ""), path)
		require.NoError(t, err)
		require.Equal(t, want, saved.Path)
	}
}

func TestSaveBodyLengths(t *testing.T) {
	s := service(t, httpcall.Service{})
	longest := strings.Repeat("x", intent.MaxPayload)
	for name, row := range map[string]struct {
		length int64
		body   string
		ok     bool
	}{
		"declared":              {8, "12345678", true},
		"length is unknown":     {-1, "12345678", true},
		"a length of 0":         {0, "12345678", true}, // what http.NewRequest makes of a pipe
		"longest":               {-1, longest, true},
		"too long":              {-1, longest + "x", false},
		"shorter than declared": {8, "1234567", false},
	} {
		t.Run(name, func(t *testing.T) {
			req := request(t, "")
			req.Body = io.NopCloser(strings.NewReader(row.body))
			req.ContentLength = row.length
			saved, err := save(t, s, req, "/")
			if !row.ok {
				require.ErrorIs(t, err, intent.ErrInvalid)
				return
			}
			require.NoError(t, err)
			require.Equal(t, row.body, string(saved.Payload))
		})
	}
}

func TestSaveSecretInBody(t *testing.T) {
	s := service(t, httpcall.Service{Contract: receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"token"}}}})
	for _, row := range []struct{ media, body, want string }{
		{"application/x-www-form-urlencoded", "channel=C1&token=xoxb&text=a%20b", "channel=C1&text=a%20b"},
		{"application/x-www-form-urlencoded", "tok%65n=xoxb", ""},
		{"application/x-www-form-urlencoded", "text=token", "text=token"},
		{"application/json", `{"token":"xoxb","a": 1.0,"b":{"token":2}}`, `{"a": 1.0,"b":{"token":2}}`},
		{"application/json", `{"a": 1.0, "token":"xoxb"}`, `{"a": 1.0}`},
		{"application/json; charset=utf-8", `{"token":"xoxb"}`, `{}`},
		{"application/json", `{"a":1}`, `{"a":1}`},
		{"text/plain", "token", "token"},
	} {
		saved, err := save(t, s, request(t, row.body, "Content-Type", row.media), "/chat.postMessage")
		require.NoError(t, err, row.body)
		require.Equal(t, row.want, string(saved.Payload))
	}
	saved, err := save(t, s, request(t, "token=xoxb&a=b", "Content-Type", "application/x-www-form-urlencoded"), "/")
	require.NoError(t, err)
	require.Equal(t, "a=b", string(saved.Payload))
	require.Equal(t, []string{"body:token"}, saved.Missing)
}
