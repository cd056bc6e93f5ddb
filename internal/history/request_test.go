package history_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

func charge(body string) history.Request {
	return history.Request{
		Action: "order-1/charge", Target: "payments", Method: "POST", Path: "/v1/charges?dry=1", Payload: []byte(body),
	}
}

func TestRequestEncode(t *testing.T) {
	const head = "intentlog/1 POST payments /v1/charges?dry=1\n"
	with := func(r history.Request, change func(*history.Request)) history.Request {
		change(&r)
		return r
	}
	bare := func(body string) history.Request {
		return history.Request{Action: "order-1/charge", Payload: []byte(body)}
	}
	for _, c := range []struct {
		name string
		r    history.Request
		want string
	}{
		{"payload only", bare(`{"order":1}`), `{"order":1}`},
		{"an empty payload", bare(""), ""},
		{"line endings", bare("a\r\nb\n"), "a\r\nb\n"},
		{"no UTF-8", bare("\xff\xfe"), "intentlog/1 - - -\nintentlog-body: base64\n\n//4="},
		{"a NUL", bare("a\x00b"), "intentlog/1 - - -\nintentlog-body: base64\n\nYQBi"},
		{"a payload that looks like a document", bare("intentlog/1 - - -\n\nx"), "intentlog/1 - - -\n\nintentlog/1 - - -\n\nx"},
		{"a payload that begins like one", bare("intentlog/"), "intentlog/1 - - -\n\nintentlog/"},
		{"a payload that almost does", bare("intentlog"), "intentlog"},
		{"target and path", charge(`{"amount":1299}`), head + "\n{\"amount\":1299}"},
		{"no body", charge(""), head + "\n"},
		{
			"a target that is not reached by HTTP", history.Request{
				Action: "order-1/charge", Target: "queue", Payload: []byte("x"),
			}, "intentlog/1 - queue -\n\nx",
		},
		{
			"significant and other headers", with(charge("\n\n"), func(r *history.Request) {
				r.Header = http.Header{"X-B": {"2: ü", ""}, "A": {"~"}}
				r.Also = http.Header{"Accept": {"*/*"}}
				r.FromSDK = true
			}),
			head + "A: ~\nX-B: 2: ü\nX-B: \n~Accept: */*\n\n\n\n",
		},
		{
			"traceparent", with(charge(""), func(r *history.Request) { r.Trace = traceparent }),
			head + "intentlog-trace: " + traceparent + "\n\n",
		},
		{
			"expiry", with(charge(""), func(r *history.Request) { r.Expires = time.UnixMilli(1798000000123) }),
			head + "intentlog-expires: 1798000000123\n\n",
		},
		{
			"terms", with(charge("\x00"), func(r *history.Request) {
				r.Terms = history.Terms{
					Key: "act-1", KeyTTL: 24 * time.Hour, Margin: time.Minute, Settles: time.Second, Replays: true, Repeatable: true,
				}
				r.Missing = []string{"Authorization", "Cookie"}
				r.FromSDK = true
			}),
			head + "intentlog-key: act-1\nintentlog-key-ttl: 24h0m0s\nintentlog-margin: 1m0s\nintentlog-settles: 1s\n" +
				"intentlog-replays: yes\nintentlog-repeatable: yes\nintentlog-missing: Authorization Cookie\nintentlog-body: base64\n\nAA==",
		},
		{
			"terms without a target", with(bare("x"), func(r *history.Request) { r.Terms.KeyTTL = receipt.Forever }),
			"intentlog/1 - - -\nintentlog-key-ttl: 2562047h47m16.854775807s\n\nx",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			text, err := c.r.Encode()
			require.NoError(t, err)
			require.Equal(t, c.want, text)
			back, err := history.ParseRequest(c.r.Action, text)
			require.NoError(t, err)
			require.Equal(t, c.r, back)
		})
	}
}

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestRequestInvalidTrace(t *testing.T) {
	for _, trace := range []string{"x", traceparent + "0", strings.ToUpper(traceparent), "ff" + traceparent[2:], strings.Repeat("-", 55), strings.Repeat("\n", 55)} {
		r := charge("")
		r.Trace = trace
		text, err := r.Encode()
		require.NoError(t, err, "an invalid trace does not fail the request")
		require.NotContains(t, text, "trace")
		r, err = history.ParseRequest(r.Action, "intentlog/1 POST payments /\nintentlog-trace: "+strings.ReplaceAll(trace, "\n", "-")+"\n\n")
		require.NoError(t, err)
		require.Empty(t, r.Trace)
	}
}

func TestRequestEncodeInvalid(t *testing.T) {
	for name, change := range map[string]func(*history.Request){
		"a credential":                 func(r *history.Request) { r.Header = http.Header{"Authorization": {"Bearer hunter2"}} },
		"a credential in Also":         func(r *history.Request) { r.Also = http.Header{"Cookie": {"hunter2"}} },
		"a line end in a header":       func(r *history.Request) { r.Header = http.Header{"A": {"b\nC: d"}} },
		"a line end in Also":           func(r *history.Request) { r.Also = http.Header{"A": {"b\nC: d"}} },
		"a line end in the key":        func(r *history.Request) { r.Terms.Key = "a\n\nb" },
		"a key of two words":           func(r *history.Request) { r.Terms.Key = "order 1" },
		"a line end in a missing name": func(r *history.Request) { r.Missing = []string{"A\n\nb"} },
		"a negative KeyTTL":            func(r *history.Request) { r.Terms.KeyTTL = -1 },
		"a header without a target":    func(r *history.Request) { r.Intent = intent.Intent{}; r.Also = http.Header{"A": {"b"}} },
		"a payload over the limit":     func(r *history.Request) { r.Payload = make([]byte, intent.MaxPayload+1) },
	} {
		t.Run(name, func(t *testing.T) {
			r := charge("x")
			change(&r)
			_, err := r.Encode()
			require.ErrorIs(t, err, intent.ErrInvalid)
			require.NotContains(t, err.Error(), "hunter2")
		})
	}
}

func TestParseRequestMalformed(t *testing.T) {
	const head = "intentlog/1 POST payments /v1\n"
	for name, text := range map[string]string{
		"no first line":             "intentlog/1 -",
		"three words":               "intentlog/1 POST payments\n\n",
		"five words":                "intentlog/1 POST payments /a b\n\n",
		"no empty line":             head + "A: b\n",
		"a header without a colon":  head + "A\n\n",
		"a carriage return":         head + "A: b\r\n\n",
		"a header without a target": "intentlog/1 - - -\nA: b\n\n",
		"base64 with spare bits":    head + "intentlog-body: base64\n\nAB==",
		"a URL for a path":          "intentlog/1 POST payments http://169.254.169.254/\n\n",
		"a path to another host":    "intentlog/1 POST payments //evil.example/\n\n",
		"an invalid duration":       head + "intentlog-key-ttl: ever\n\n",
		"a negative duration":       head + "intentlog-settles: -1s\n\n",
		"a key of two words":        head + "intentlog-key: a b\n\n",
		"a payload over the limit":  strings.Repeat("x", intent.MaxPayload+1),
	} {
		t.Run(name, func(t *testing.T) {
			r, err := history.ParseRequest("order-1/charge", text)
			require.ErrorIs(t, err, history.ErrMalformed)
			require.Zero(t, r)
			require.Less(t, len(err.Error()), 400, "errors do not repeat the text")
		})
	}
	for _, text := range []string{"intentlog/2 - - -\n\nx", "intentlog/10{}", "intentlog/1 - - -\nintentlog-body: zstd\n\nx"} {
		_, err := history.ParseRequest("order-1/charge", text)
		require.ErrorIs(t, err, history.ErrUnsupported)
		require.NotErrorIs(t, err, history.ErrMalformed)
	}

	_, err := history.ParseRequest("order-1/charge", "intentlog/ - - -\n\n")
	require.ErrorIs(t, err, history.ErrMalformed, "no version of the library omits its number")
}

func TestRequestEncodeMaxPayload(t *testing.T) {
	r := charge("")
	r.Payload = make([]byte, intent.MaxPayload) // recorded as base64
	r.Header = http.Header{"A": {strings.Repeat("x", 31<<10)}}
	r.Also = http.Header{"B": {strings.Repeat("x", 31<<10)}}
	text, err := r.Encode()
	require.NoError(t, err)
	require.LessOrEqual(t, len(text), store.MaxDetail)
}

func TestParseRequestWithCredentials(t *testing.T) {
	r, err := history.ParseRequest("order-1/charge", "intentlog/1 POST bank /pay?token=x\nX-Api-Key: x\n\n")
	require.NoError(t, err)
	require.Equal(t, "x", r.Header.Get("X-Api-Key"))
}

func TestTermsWeaker(t *testing.T) {
	const day = 24 * time.Hour
	one := history.Terms{Key: "k", KeyTTL: day, Margin: time.Hour}
	for name, c := range map[string]struct{ saved, now, want history.Terms }{
		"KeyTTL extended":               {one, history.Terms{Key: "other", KeyTTL: 30 * day, Margin: time.Minute}, one},
		"KeyTTL shortened":              {one, history.Terms{KeyTTL: 2 * time.Hour, Margin: time.Hour}, history.Terms{Key: "k", KeyTTL: 2 * time.Hour, Margin: time.Hour}},
		"KeyTTL removed":                {one, history.Terms{}, history.Terms{Key: "k"}},
		"Margin shortened":              {history.Terms{KeyTTL: 10 * time.Hour}, history.Terms{KeyTTL: 10 * time.Hour, Margin: time.Second}, history.Terms{KeyTTL: 10 * time.Hour}},
		"default KeyHeader spelled out": {history.Terms{KeyTTL: 10 * time.Hour}, history.Terms{KeyTTL: 10 * time.Hour, KeyHeader: "idempotency-key"}, history.Terms{KeyTTL: 10 * time.Hour}},
		"KeyHeader changed":             {history.Terms{KeyTTL: day}, history.Terms{KeyTTL: day, KeyHeader: "X-Key"}, history.Terms{}},
		"Settles extended":              {history.Terms{Settles: time.Minute}, history.Terms{Settles: time.Hour}, history.Terms{Settles: time.Hour}},
		"Settles removed":               {history.Terms{Settles: time.Minute, Replays: true}, history.Terms{}, history.Terms{}},
		"KeyTTL added":                  {history.Terms{}, history.Terms{KeyTTL: day}, history.Terms{}},
	} {
		require.Equal(t, c.want, c.saved.Weaker(c.now), name)
	}
}

func TestDiff(t *testing.T) {
	post := intent.POST("bank", "/pay", []byte("1")).WithHeader("X-Account", "7")
	for want, now := range map[string]intent.Intent{
		"":                      post,
		"the target":            intent.POST("shop", "/pay", []byte("1")).WithHeader("X-Account", "7"),
		"the path":              intent.POST("bank", "/refund", []byte("1")).WithHeader("X-Account", "7"),
		"the body":              intent.POST("bank", "/pay", []byte("2")).WithHeader("X-Account", "7"),
		"the header X-Account":  intent.POST("bank", "/pay", []byte("1")).WithHeader("X-Account", "8"),
		"the header X-Currency": post.WithHeader("X-Currency", "EUR"),
	} {
		require.Equal(t, want, history.Diff(post, now))
	}
	require.Equal(t, "the header X-Account", history.Diff(post, intent.POST("bank", "/pay", []byte("1"))))
	put := post
	put.Method = "PUT"
	require.Equal(t, "the method", history.Diff(post, put))

	lower := post
	lower.Header = http.Header{"x-account": {"7"}}
	require.Empty(t, history.Diff(post, lower), "header names are case-insensitive")
	require.Empty(t, history.Diff(lower, post))
}

// anyRequest generates requests whose payloads are bytes, text, or similar to documents.
func anyRequest() *rapid.Generator[history.Request] {
	header := func(t *rapid.T, label string) (h http.Header) {
		for range rapid.IntRange(0, 3).Draw(t, label) {
			if h == nil {
				h = http.Header{}
			}
			h.Add("X-"+rapid.StringMatching(`[a-z0-9_-]{0,4}`).Draw(t, "name"), rapid.StringMatching(`([!-~ü]([ -~ü]{0,5}[!-~ü])?)?`).Draw(t, "value"))
		}
		return h
	}
	length := func(t *rapid.T, label string) time.Duration {
		return rapid.SampledFrom([]time.Duration{0, 1, time.Minute, 36*time.Hour + 1, receipt.Forever}).Draw(t, label)
	}
	return rapid.Custom(func(t *rapid.T) (r history.Request) {
		r.Action = "order-1/charge"
		if rapid.Bool().Draw(t, "routed") {
			r.Target = rapid.StringMatching(`[A-Za-z0-9._:/]{1,5}`).Draw(t, "target")
			r.Header = header(t, "header")
			r.Also = header(t, "also")
			r.FromSDK = r.Also != nil || rapid.Bool().Draw(t, "sdk")
			if rapid.Bool().Draw(t, "http") {
				r.Method = rapid.SampledFrom([]string{"POST", "PUT", "DELETE"}).Draw(t, "method")
				r.Path = rapid.StringMatching(`(/([0-9A-Z~=&%!][!"$-.0-~]{0,6})?)?`).Draw(t, "path")
			}
		}
		if rapid.Bool().Draw(t, "promised") {
			r.Terms = history.Terms{
				Key:    rapid.StringMatching(`[a-z./:-]{0,5}`).Draw(t, "key"),
				KeyTTL: length(t, "keeps"), Margin: length(t, "margin"), Settles: length(t, "settles"),
				Replays: rapid.Bool().Draw(t, "replays"), Repeatable: rapid.Bool().Draw(t, "repeatable"),
			}
		}
		switch rapid.IntRange(0, 2).Draw(t, "kind") {
		case 0:
			r.Payload = rapid.SliceOf(rapid.Byte()).Draw(t, "bytes")
		case 1:
			r.Payload = []byte(rapid.String().Draw(t, "text"))
		case 2:
			r.Payload = []byte(rapid.StringMatching(`(intentlog/1 (- - -|POST a /))?[\n:a\x00]{0,4}`).Draw(t, "alike"))
		}
		return r
	}).Filter(func(r history.Request) bool { return r.Check() == nil })
}

func TestRequestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := anyRequest().Draw(t, "request")
		text, err := r.Encode()
		require.NoError(t, err)
		back, err := history.ParseRequest(r.Action, text)
		require.NoError(t, err)
		require.True(t, bytes.Equal(r.Payload, back.Payload))
		r.Payload = nil
		back.Payload = nil
		require.Equal(t, r, back)
	})
}

// Any request that can be parsed keeps its meaning when it is encoded again.
func FuzzParseRequest(f *testing.F) {
	for _, seed := range []string{
		"", "{}", "a\x00", "\xff", "intentlog/1 - - -\n\nintentlog/", "intentlog/1 - - -\nintentlog-body: base64\n\n//4=",
		"intentlog/1 POST payments /v1\nA: b\n~C: d\nintentlog-key-ttl: 1h\nintentlog-missing: E  F\n\nx",
		"intentlog/1 POST p /\nintentlog-body: base64\n\nAA=\n=", "intentlog/1 POST p ?a\na0: b\nA: c\nintentlog-replays: no\nintentlog-later: x\n\n",
		"intentlog/1 POST p /\nintentlog-missing: E\x0e\n\n", "intentlog/1 POST p /\nintentlog-key-header: \x0e\n\n",
		"intentlog/1 POST p /\nintentlog-expires: 1000000000000000\n\n", "intentlog/1 - - -\n~A: b\n\n",
		"intentlog/1 POST p /\nAuthorization: x\n\n",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := history.ParseRequest("order-1/charge", text)
		// An old request stays readable even if today's rules find a credential in it.
		if err != nil || headers.CheckSecrets(r.Path, r.AsSent().Header) != nil {
			return
		}
		written, err := r.Encode()
		require.NoError(t, err)
		again, err := history.ParseRequest("order-1/charge", written)
		require.NoError(t, err)
		require.Equal(t, r.Payload, again.Payload)
		require.Empty(t, history.Diff(r.Intent, again.Intent))
		require.Equal(t, r.Terms, again.Terms)
		twice, err := again.Encode()
		require.NoError(t, err)
		require.Equal(t, written, twice)
	})
}
