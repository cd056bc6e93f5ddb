package provider_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// Each row has a request, the service's response to its lookup, and the expected outcome.
func TestLookup(t *testing.T) {
	for name, row := range map[string]struct {
		contract string
		method   string
		path     string
		body     string
		asks     string // the expected URL; empty if there is no lookup
		status   int
		response string
		kind     decide.Kind
		found    string // reference
		sdk      string // the body that an SDK reads
	}{
		"stripe": {
			"stripe", "POST", "/v1/payment_intents", "amount=1&metadata%5Border%5D=order-1%2Fcharge",
			"/v1/payment_intents/search?query=metadata%5B%27order%27%5D%3A%27order-1%2Fcharge%27", 200, `{"data":[{"id":"pi_1","amount":1}]}`,
			decide.Committed, "pi_1", `{"id":"pi_1","amount":1}`,
		},
		"stripe's search lags": {
			"stripe", "POST", "/v1/payment_intents", "metadata[order]=order-1%2Fcharge",
			"/v1/payment_intents/search?query=metadata%5B%27order%27%5D%3A%27order-1%2Fcharge%27", 200, `{"data":[]}`, decide.Unknown, "", "",
		},
		"stripe without the key in its metadata": {"stripe", "POST", "/v1/payment_intents", "amount=1", "", 0, "", decide.Unknown, "", ""},
		"github": {
			"github", "POST", "/repos/o/r/issues", `{"title":"x","body":"<!-- order-1/charge -->"}`,
			"/repos/o/r/issues?state=all&sort=created&direction=desc&per_page=100", 200, `[{"id":1,"body":"a"},{"id":2,"body":"<!-- order-1/charge -->"}]`,
			decide.Committed, "2", `{"id":2,"body":"<!-- order-1/charge -->"}`,
		},
		"github has another": {
			"github", "POST", "/repos/o/r/issues", `{"body":"order-1/charge"}`,
			"/repos/o/r/issues?state=all&sort=created&direction=desc&per_page=100", 200, `[{"id":1,"body":"a"}]`, decide.Unknown, "", "",
		},
		"github has longer IDs": {
			"github", "POST", "/repos/o/r/issues", `{"body":"order-1/charge"}`, "/repos/o/r/issues?state=all&sort=created&direction=desc&per_page=100",
			200, `[{"body":"reorder-1/charge"},{"body":"order-1/charge-2"},{"body":"eu/order-1/charge order-1/charge~2 order-1/charge.eu"}]`, decide.Unknown, "", "",
		},
		"github escapes the ID": {
			"github", "POST", "/repos/o/r/issues", `{"body":"See\norder-1/charge."}`, "/repos/o/r/issues?state=all&sort=created&direction=desc&per_page=100",
			200, `[{"id":2,"body":"See\norder-1\/charge."}]`, decide.Committed, "2", `{"id":2,"body":"See\norder-1\/charge."}`,
		},
		"kubernetes has the old version": {
			"kubernetes", "PUT", "/configmaps/a", `{"metadata":{"name":"a","resourceVersion":"7"},"data":{"x":"1"}}`,
			"/configmaps/a", 200, `{"metadata":{"name":"a","resourceVersion":"7"},"data":{"x":"1","y":"2"}}`, decide.Absent, "", "",
		},
		"kubernetes has what the update removes": {
			"kubernetes", "PUT", "/configmaps/a", `{"metadata":{"name":"a","resourceVersion":"7"},"data":{"x":"1"}}`,
			"/configmaps/a", 200, `{"metadata":{"name":"a","resourceVersion":"8"},"data":{"x":"1","y":"2"}}`, decide.Unknown, "", "",
		},
		"kubernetes has another status": {
			"kubernetes", "PUT", "/pods/a/status", `{"metadata":{"name":"a","resourceVersion":"7"},"status":{"phase":"Failed"}}`,
			"/pods/a/status", 200, `{"metadata":{"name":"a","resourceVersion":"8"},"status":{"phase":"Running"}}`, decide.Unknown, "", "",
		},
		"kubernetes has the update": {
			"kubernetes", "PUT", "/configmaps/a", `{"metadata":{"resourceVersion":"7"},"data":{"x":"1"}}`,
			"/configmaps/a", 200, `{"metadata":{"resourceVersion":"8","uid":"u1"},"data":{"x":"1"}}`,
			decide.Committed, "u1", `{"metadata":{"resourceVersion":"8","uid":"u1"},"data":{"x":"1"}}`,
		},
		"github refuses the lookup": {
			"github", "POST", "/repos/o/r/issues", `{"body":"order-1/charge"}`,
			"/repos/o/r/issues?state=all&sort=created&direction=desc&per_page=100", 404, `{}`, decide.Unknown, "", "",
		},
		"slack": {
			"slack", "POST", "/chat.postMessage", "channel=C1&text=x&metadata=%7B%22id%22%3A%22order-1%2Fcharge%22%7D",
			"/conversations.history?include_all_metadata=true&limit=100&channel=C1", 200, `{"ok":true,"messages":[{"ts":"1.2","metadata":{"id":"order-1/charge"}}]}`,
			decide.Committed, "1.2", `{"ok":true,"channel":"C1","ts":"1.2","message":{"ts":"1.2","metadata":{"id":"order-1/charge"}}}`,
		},
		"twilio": {
			"twilio", "POST", "/2010-04-01/Accounts/AC1/Messages.json", "To=%2B49&Body=see+order-1%2Fcharge",
			"/2010-04-01/Accounts/AC1/Messages.json?PageSize=100&To=%2B49", 200, `{"messages":[{"sid":"SM1","body":"see order-1/charge"}]}`,
			decide.Committed, "SM1", `{"sid":"SM1","body":"see order-1/charge"}`,
		},
		"kubernetes": {
			"kubernetes", "POST", "/api/v1/namespaces/n/pods", `{"metadata":{"name":"a","creationTimestamp":null},"spec":{"containers":[{"name":"c","resources":{}}]},"status":{}}`,
			"/api/v1/namespaces/n/pods/a", 200, `{"metadata":{"name":"a","uid":"u1"},"spec":{"containers":[{"name":"c","pullPolicy":"Always"}]},"status":{"phase":"Running"}}`,
			decide.Committed, "u1", `{"metadata":{"name":"a","uid":"u1"},"spec":{"containers":[{"name":"c","pullPolicy":"Always"}]},"status":{"phase":"Running"}}`,
		},
		"kubernetes has another": {
			"kubernetes", "POST", "/api/v1/namespaces/n/configmaps", `{"metadata":{"name":"a"},"data":{"x":"1"}}`,
			"/api/v1/namespaces/n/configmaps/a", 200, `{"metadata":{"name":"a","uid":"u1"},"data":{"x":"2"}}`, decide.Unknown, "", "",
		},
		"kubernetes has none": {
			"kubernetes", "PUT", "/api/v1/namespaces/n/pods/a", `{"metadata":{"name":"a","resourceVersion":"7"}}`,
			"/api/v1/namespaces/n/pods/a", 404, `{"kind":"Status","reason":"NotFound"}`, decide.Absent, "", "",
		},
		"kubernetes has deleted it": {
			"kubernetes", "DELETE", "/api/v1/namespaces/n/pods/a", "", "/api/v1/namespaces/n/pods/a", 404, `{"reason":"NotFound"}`,
			decide.Committed, "", `{"reason":"NotFound"}`,
		},
		"kubernetes still has it": {
			"kubernetes", "DELETE", "/api/v1/namespaces/n/pods/a", "", "/api/v1/namespaces/n/pods/a", 200, `{"metadata":{"name":"a"}}`, decide.Absent, "", "",
		},
		"s3":                   {"s3", "PUT", "/bucket/key?x-id=PutObject", "data", "/bucket/key", 200, "data", decide.Committed, `"9a"`, ""},
		"s3 has none":          {"s3", "PUT", "/bucket/key", "data", "/bucket/key", 404, "<Code>NoSuchKey</Code>", decide.Absent, "", ""},
		"s3 has other content": {"s3", "PUT", "/bucket/key", "data", "/bucket/key", 200, "other", decide.Unknown, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			asked := ""
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				asked = r.URL.RequestURI()
				w.Header().Set("Etag", `"9a"`)
				w.WriteHeader(row.status)
				_, _ = io.WriteString(w, row.response)
			}))
			defer srv.Close()
			c := contracts[row.contract]
			s := &httpcall.Service{Base: srv.URL, HTTP: c.HTTP}
			require.NoError(t, s.Check())
			in := intent.Intent{Action: action, Method: row.method, Target: "t", Path: row.path, Payload: []byte(row.body)}
			r := receipt.Request{Key: action, Intent: in}
			f := decide.Ask(s.LookupContext(t.Context(), r), c.Lookup, r)
			require.Equal(t, row.kind, f.Kind, f.Message())
			require.Equal(t, row.asks, asked)
			if row.kind == decide.Committed {
				require.Equal(t, row.found, f.Receipt.Reference)
				require.Equal(t, row.sdk, string(f.Receipt.Body))
			}
		})
	}
}

func TestLookupStripeKeyValid(t *testing.T) {
	in := intent.POST("t", "/v1/payment_intents", []byte("metadata[order]=order-1%2Fcharge"))
	r := receipt.Request{Key: action, Intent: in, Deadline: time.Now().Add(time.Minute)}
	f := decide.Ask(t.Context(), contracts["stripe"].Lookup, r)
	require.Equal(t, receipt.ReasonNoLookup, f.Reason)
}

// As aws-sdk-go-v2 writes an object over TLS.
func TestLookupS3Chunks(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello world") }))
	defer srv.Close()
	s := &httpcall.Service{Base: srv.URL}
	require.NoError(t, s.Check())
	in := intent.Intent{Action: action, Method: "PUT", Target: "t", Path: "/key", Payload: []byte("5\r\nhello\r\n6\r\n world\r\n0\r\nx-amz-checksum-crc32:DUoRhQ==\r\n\r\n")}
	r := receipt.Request{Key: action, Intent: in.WithHeader("Content-Encoding", "aws-chunked")}
	f := decide.Ask(s.LookupContext(t.Context(), r), contracts["s3"].Lookup, r)
	require.Equal(t, decide.Committed, f.Kind, f.Message())
}
