package intent_test

import (
	"bytes"
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
)

func TestPOST(t *testing.T) {
	type charge struct {
		Amount int    `json:"amount"`
		Note   string `json:"note,omitempty"`
	}
	for _, c := range []struct {
		name        string
		body        any
		payload     string
		contentType string
	}{
		{"nothing", nil, "", ""},
		{"bytes", []byte("\x00 {"), "\x00 {", ""},
		{"raw JSON", json.RawMessage(`{ "a":1.0 }`), `{ "a":1.0 }`, "application/json"},
		{"a form", url.Values{"b": {"2 3"}, "a": {"1"}}, "a=1&b=2+3", "application/x-www-form-urlencoded"},
		{"a value", charge{Amount: 1799}, `{"amount":1799}`, "application/json"},
		{"a number", 7, `7`, "application/json"},
	} {
		t.Run(c.name, func(t *testing.T) {
			in := intent.POST("bank", "/pay", c.body)
			require.NoError(t, in.Check())
			require.Equal(t, c.payload, string(in.Payload))
			require.Equal(t, c.contentType, in.Header.Get("Content-Type"))
		})
	}
	for name, body := range map[string]any{
		"string":              "x",
		"strings.Reader":      strings.NewReader("x"),
		"bytes.Buffer":        &bytes.Buffer{},
		"NaN":                 math.NaN(),
		"function":            func() {},
		"invalid number":      json.Number("x"),
		"invalid nested JSON": map[string]any{"a": json.RawMessage("{")},
	} {
		require.ErrorIs(t, intent.POST("bank", "/pay", body).Check(), intent.ErrInvalid, name)
	}
}

func TestNew(t *testing.T) {
	type mail struct {
		To string   `json:"to"`
		CC []string `json:"cc"`
	}
	in := intent.New("order-1", "mail", mail{"ann", []string{}})
	require.NoError(t, in.Check())
	require.Equal(t, "order-1/mail", in.Action)
	require.Equal(t, `{"cc":[],"to":"ann"}`, string(in.Payload))
	require.Equal(t, in, intent.New("order-1", "mail", json.RawMessage(`{"to": "ann", "cc": []}`)))
	require.ErrorIs(t, intent.New("order-1", "mail", math.NaN()).Check(), intent.ErrInvalid)
	require.ErrorIs(t, intent.New("", "mail", 1).Check(), intent.ErrInvalid)
}

func TestWithAction(t *testing.T) {
	in := intent.POST("bank", "/pay", 1)
	named := in.WithAction("order-1", "charge")
	require.NoError(t, named.Check())
	require.Equal(t, "order-1/charge", named.Action)
	require.Empty(t, in.Action, "it returns a copy")
	for _, c := range [][2]string{{"", "charge"}, {"order-1", ""}, {"order-1", "a/b"}, {"order 1", "charge"}, {"order-1", "a\nb"}} {
		require.ErrorIs(t, in.WithAction(c[0], c[1]).Check(), intent.ErrInvalid, "%q", c)
	}
	require.ErrorContains(t, intent.POST("bank", "/pay", "text").WithAction("order-1", "charge").Check(), "string", "it keeps an earlier error")
}

func TestCheckExpires(t *testing.T) {
	for expires, valid := range map[time.Time]bool{
		{}: true,
		time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC):                           true, // the worker rejects it as expired
		time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC):                      true,
		time.Date(9999, 12, 31, 23, 59, 59, 0, time.FixedZone("west", -3600)): false,
		time.Date(1969, 12, 31, 23, 59, 59, 0, time.UTC):                      false,
		time.Time{}.Add(time.Hour):                                            false,
	} {
		err := intent.Intent{Expires: expires}.Check()
		require.Equal(t, valid, err == nil, "%v: %v", expires, err)
	}
}

func TestWithHeaderReplacesContentType(t *testing.T) {
	in := intent.POST("shop", "/items", 1).WithHeader("content-type", "application/vnd.api+json")
	require.Equal(t, http.Header{"Content-Type": {"application/vnd.api+json"}}, in.Header)
}

func TestWithHeaderCopies(t *testing.T) {
	a := intent.POST("bank", "/pay", 1)
	b := a.WithHeader("x-account", "7").WithHeader("X-Account", "8")
	require.Equal(t, http.Header{"Content-Type": {"application/json"}}, a.Header)
	require.Equal(t, []string{"7", "8"}, b.Header["X-Account"])
}

func TestCheckInvalid(t *testing.T) {
	header := func(name, value string) intent.Intent {
		return intent.Intent{Target: "bank", Method: "POST", Path: "/", Header: http.Header{name: {value}}}
	}
	for name, in := range map[string]intent.Intent{
		"a credential":                  header("Authorization", "hunter2"),
		"a credential in mixed case":    header("aUTHORIZATION", "hunter2"),
		"a cookie":                      header("Cookie", "hunter2"),
		"a line end in a header":        header("A", "b\nC: d"),
		"a carriage return in a header": header("A", "b\rc"),
		"a line end in a header's name": header("A: b\nC", "d"),
		"a header without a name":       header("", "d"),
		"an escape sequence":            header("A", "\u009b2J"),
		"invalid UTF-8 in a header":     header("A", "\xff"),
		"a space at the edge":           header("A", " b"),
		"a name that the log uses":      header("Intentlog-Body", "base64"),
		"a header that a proxy obeys":   header("Connection", "Idempotency-Key"),
		"headers over the limit":        header("A", strings.Repeat("x", 64<<10)),
		"a header without a target":     {Header: http.Header{"A": {"b"}}},
		"a path without a target":       {Method: "POST", Path: "/"},
		"a reserved target":             {Target: "-"},
		"a target with a space":         {Target: "the bank"},
		"a lower-case method":           {Target: "bank", Method: "post", Path: "/"},
		"a method with a space":         {Target: "bank", Method: "PO ST", Path: "/"},
		"a path without a method":       {Target: "bank", Path: "/"},
		"CONNECT":                       {Target: "bank", Method: "CONNECT", Path: "/"},
		"TRACE":                         {Target: "bank", Method: "TRACE", Path: "/"},
		"a URL":                         intent.POST("bank", "http://10.0.0.1/", nil),
		"another host":                  intent.POST("bank", "//evil.example/", nil),
		"a URL with a password":         intent.POST("bank", "https://ann:hunter2@bank.example/", nil),
		"a host with a password":        intent.POST("bank", "//ann:hunter2@bank.example/", nil),
		"a URL after a slash":           intent.POST("bank", "/https://ann:hunter2@bank.example/a b", nil),
		"a URL as the target":           intent.POST("https://ann:hunter2@bank.example", "/", nil),
		"a URL in the method":           {Target: "bank", Method: "POST https://ann:hunter2@bank.example/"},
		"a header line as a name":       header("Authorization: Bearer hunter2", ""),
		"a path with a space":           intent.POST("bank", "/a b", nil),
		"a path with a line end":        intent.POST("bank", "/a\nb: c", nil),
		"a fragment":                    intent.POST("bank", "/a#b", nil),
		"a path beyond ASCII":           intent.POST("bank", "/ä", nil),
		"a half escape in a path":       intent.POST("bank", "/discounts/50%", nil),
		"a payload over the limit":      {Payload: make([]byte, intent.MaxPayload+1)},
	} {
		t.Run(name, func(t *testing.T) {
			in.Action = "order-1/charge"
			err := in.Check()
			require.ErrorIs(t, err, intent.ErrInvalid)
			require.ErrorContains(t, err, "order-1/charge")
			require.NotContains(t, err.Error(), "hunter2")
			require.Less(t, len(err.Error()), 300)
		})
	}
	require.NoError(t, intent.Intent{}.Check())
	require.NoError(t, intent.Intent{Target: "queue", Payload: make([]byte, intent.MaxPayload)}.Check())
}

func TestCheckPathTraversal(t *testing.T) {
	for _, path := range []string{"/.", "/..", "/a/../b", "/a/./b", "/a/%2e%2e/b", "/a/%2E./b", "/a/.%2E", "/%2e", "/..?x=1"} {
		require.ErrorIs(t, intent.POST("bank", path, nil).Check(), intent.ErrInvalid, path)
	}
	for _, path := range []string{"", "?a=b", "/", "/...", "/.well-known/x", "/a..b/%2f", "/a?next=/../b"} {
		require.NoError(t, intent.POST("bank", path, nil).Check(), path)
	}
}

func TestCheckCredentialInQuery(t *testing.T) {
	for _, query := range []string{
		"api_key=hunter2", "x=1&access_token=hunter2", "X-Amz-Signature=hunter2", "SESSION=hunter2", "client_secret=hunter2&x=ü",
		"auth_key=hunter2", "password=hunter2", "access%5Ftoken=hunter2", "x=1;%61pi_key=hunter2", "key=hunter2", "sig=hunter2",
	} {
		err := intent.POST("bank", "/v1?"+query, nil).Check()
		require.ErrorIs(t, err, intent.ErrInvalid, query)
		require.NotContains(t, err.Error(), "hunter2")
	}
	require.NoError(t, intent.POST("bank", "/v1?expand=token&limit=1", nil).Check(), "only parameter names count")
}

func TestCheckEveryByte(t *testing.T) {
	const token = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	for c := range 256 {
		s := string([]byte{byte(c)})
		isVisible := c > ' ' && c < 0x7f
		for what, row := range map[string]struct {
			in    intent.Intent
			legal bool
		}{
			"method":      {intent.Intent{Method: s, Path: "/"}, c >= 'A' && c <= 'Z'},
			"path":        {intent.Intent{Method: "POST", Path: "/a" + s}, isVisible && !strings.Contains("#%\"<>\\^`{|}", s)},
			"query":       {intent.Intent{Method: "POST", Path: "/?" + s}, isVisible && c != '#'},
			"name":        {intent.Intent{Header: http.Header{s: {""}}}, strings.Contains(token, s)},
			"value":       {intent.Intent{Header: http.Header{"A": {"x" + s + "y"}}}, c >= ' ' && c < 0x7f},
			"value's end": {intent.Intent{Header: http.Header{"A": {s}}}, isVisible},
		} {
			row.in.Target = "bank"
			err := row.in.Check()
			require.Equal(t, row.legal, err == nil, "%s with byte %#02x: %v", what, c, err)
		}
	}
}

func TestMethodConstructors(t *testing.T) {
	for method, build := range map[string]func(target, path string, body any) intent.Intent{
		"POST": intent.POST, "PUT": intent.PUT, "PATCH": intent.PATCH, "DELETE": intent.DELETE,
	} {
		want := intent.Intent{Target: "shop", Method: method, Path: "/items/1"}
		require.Equal(t, want, build("shop", "/items/1", nil))

		want.Payload = []byte(`{"n":1}`)
		require.Equal(t, want.WithHeader("Content-Type", "application/json"), build("shop", "/items/1", map[string]int{"n": 1}))
		require.ErrorIs(t, build("shop", "/items/1", "text").Check(), intent.ErrInvalid)
	}
}
