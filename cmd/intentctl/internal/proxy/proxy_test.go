package proxy

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 6) }

const clientToken = "client-token"

// clientTransport isn't the default one, whose connections are closed with any test's httptest.Server.
var clientTransport = &http.Transport{}

// start runs a proxy until stop is called or the test ends. targets are members of a JSON object.
func start(t *testing.T, log store.WorkerStore, targets string) (url string, stop func()) {
	t.Helper()
	config, err := parseConfig([]byte(`{"token": "` + clientToken + `", "targets": {` + targets + `}}`))
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- serve(ctx, log, config, listener, slog.New(slog.DiscardHandler)) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return "http://" + listener.Addr().String(), stop
}

// bank is a fake service. The last segment of a request's path selects the response.
type bank struct {
	t   *testing.T
	url string

	mu       sync.Mutex
	requests []string // key and body of each
}

func newBank(t *testing.T) *bank {
	b := &bank{t: t}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *bank) received() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requests)
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	b.requests = append(b.requests, r.Header.Get("Idempotency-Key")+" "+string(body))
	b.mu.Unlock()
	user, _, _ := r.BasicAuth()
	for _, private := range []string{"Intentlog", clientToken} {
		assert.NotContains(b.t, fmt.Sprint(r.Header, user), private)
	}
	w.Header().Set("Bank-Request-Id", "1")
	w.Header().Set("Content-Type", "application/json")
	respond := func(status int, body string) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
	switch name := path.Base(r.URL.Path); name {
	case "paid", "processing", "failed", "novel":
		respond(http.StatusOK, `{"id":"po_1","state":"`+name+`"}`)
	case "red":
		respond(http.StatusOK, `{"id":"r_1","state":"failed"}`)
	case "charges":
		respond(http.StatusCreated, `{"id":"ch_1"}`)
	case "queued":
		respond(http.StatusAccepted, `{"id":"m_1"}`)
	case "authorizations":
		respond(http.StatusCreated, `{"token":"t","expires_at":"2030-01-01T00:00:00Z"}`)
	case "declined":
		respond(http.StatusPaymentRequired, `{"message":"no funds"}`)
	case "odd":
		respond(http.StatusBadRequest, `{"message":"what?"}`)
	case "busy":
		w.Header().Set("Retry-After", "600")
		respond(http.StatusTooManyRequests, "")
	case "gateway":
		w.Header().Del("Bank-Request-Id")
		respond(http.StatusPaymentRequired, "")
	case "gzip", "deflate":
		w.Header().Set("Content-Encoding", name)
		encoder := map[string]io.WriteCloser{"gzip": gzip.NewWriter(w), "deflate": zlib.NewWriter(w)}[name]
		_, _ = io.WriteString(encoder, `{"id":"po_1","state":"failed"}`)
		_ = encoder.Close()
	case "long":
		respond(http.StatusOK, strings.Repeat("x", 300<<10))
	case "huge":
		respond(http.StatusOK, strings.Repeat("x", 15<<20))
	case "stream", "huge-stream", "broken-stream":
		w.Header().Set("Content-Type", "text/event-stream")
		respond(http.StatusOK, "data: hello\n\n")
		w.(http.Flusher).Flush()
		switch name {
		case "huge-stream":
			_, _ = w.Write(bytes.Repeat([]byte("data: and more\n\n"), 900_000))
		case "broken-stream":
			_, _ = io.WriteString(w, "event: error\ndata: {}\n\n")
		}
	case "lost":
		panic(http.ErrAbortHandler)
	default:
		respond(http.StatusOK, r.URL.RequestURI()+" "+r.Header.Get("Authorization")+" "+string(body))
	}
}

func (b *bank) targets() string {
	return strings.ReplaceAll(`
		"bank": {"base": "URL/v1", "contract": {
			"endpoints": [{"patterns": ["POST /keyed/{rest...}"], "key_ttl": "1d", "replays": true}],
			"final_statuses": [402], "service_header": "Bank-Request-Id", "pending_limit": "3d",
			"reference": "id", "object_is_response": true, "status_field": "state", "outcomes": {"paid": "confirmed", "processing": "pending", "failed": "rejected"}}},
		"plain": {"base": "URL/hidden?code=1", "headers": {"Authorization": "Bearer plain"}, "contract": {"no_effect": ["POST /search"]}},
		"tenant/b": {"base": "URL/hidden?code=1", "basic": "b:b"},
		"limited": {"base": "URL"},
		"tests": {"base": "URL", "contract": {"trust_2xx": ["POST /runs/{name}"]}},
		"mail": {"base": "URL", "in_doubt": "at_most_once"},
		"pager": {"base": "URL", "body_fields": {"routing_key": "pa$$word"}}`, "URL", b.url)
}

// exchange is a request to the proxy, and what it should lead to.
type exchange struct {
	request string // METHOD URI ACTION, or METHOD URI
	header  http.Header
	body    string // defaults to {}; "-" for none

	want     string // STATUS OUTCOME REASON
	contains string // part of the response's body
	sends    int    // requests that reach the service
}

func (e exchange) send(t *testing.T, url string) *http.Response {
	t.Helper()
	words := strings.SplitN(e.request, " ", 3)
	switch e.body {
	case "":
		e.body = "{}"
	case "-":
		e.body = ""
	}
	req, err := http.NewRequestWithContext(t.Context(), words[0], url+words[1], strings.NewReader(e.body))
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + clientToken}, "Content-Type": {"application/json"}, actionHeader: words[2:]}
	maps.Copy(req.Header, e.header)
	resp, err := clientTransport.RoundTrip(req)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func (e exchange) check(t *testing.T, url string, b *bank) {
	t.Helper()
	before := len(b.received())
	resp := e.send(t, url)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err, e.request)
	got := fmt.Sprintln(resp.StatusCode, resp.Header.Get(worker.OutcomeHeader), resp.Header.Get(reasonHeader), resp.Header.Get(bodyHeader))
	assert.Equal(t, e.want, strings.Join(strings.Fields(got), " "), "%s: %.300s", e.request, body)
	assert.Contains(t, string(body), e.contains, e.request)
	assert.Equal(t, e.sends, len(b.received())-before, "requests for %s", e.request)
	if resp.StatusCode >= 400 {
		assert.NotContains(t, string(body), "hidden", "a base may be a secret")
	}
}

func TestExchanges(t *testing.T) {
	form := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	encoded := http.Header{"Accept-Encoding": {"gzip, deflate"}}
	noToken := http.Header{"Authorization": nil}
	for name, exchanges := range map[string][]exchange{
		"failure with status 200": {
			{request: "POST /tests/deploys/red 1/a", want: "503 held unclear_refusal", contains: "trust_2xx", sends: 1},
			{request: "POST /tests/runs/red 2/a", want: "200 confirmed", contains: `"state":"failed"`, sends: 1},
			{request: "POST /tests/runs/odd 3/a", want: "503 held unclear_refusal", sends: 1},
		},
		"token": {
			{request: "POST /plain/a 1/a", header: noToken, want: "401 invalid"},
			{request: "GET /plain/a", header: http.Header{"Authorization": {"Bearer plain"}}, want: "401 invalid"},
			{request: "POST /-/cancel 1/a", header: noToken, want: "401 invalid"},
			{request: "POST /-/report 1/a", header: noToken, want: "401 invalid"},
			{request: "GET /plain/a", header: http.Header{"Authorization": nil, "X-Api-Key": {clientToken}}, want: "200", contains: "Bearer plain", sends: 1},
			{request: "GET /plain/a", header: http.Header{"Authorization": {"Bearer own"}, tokenHeader: {clientToken}}, want: "200", contains: "Bearer own", sends: 1},
		},
		"no_action": {
			{request: "GET /plain/a%2Fb?c=d", want: "200", contains: "/hidden/a%2Fb?code=1&c=d Bearer plain", sends: 1},
			{request: "GET /tenant%2Fb/a", want: "200", contains: "Basic Yjpi", sends: 1},
			{request: "POST /plain/search", want: "200", contains: "Bearer plain {}", sends: 1},
			{request: "POST /plain/token", header: form, body: "grant_type=x", want: "200", contains: "?code=1  grant_type=x", sends: 1},
			{request: "POST /plain/token", want: "400 invalid", contains: "POST /plain/token may have an effect"},
			{request: "POST /plain/a", header: http.Header{"Idempotency-Key": {"1/a"}}, want: "400 invalid", contains: "no_effect"},
			{request: "GET /plain/lost", want: "502", sends: 1},
			{request: "GET /plain/../admin", want: "400 invalid", contains: "dot segment"},
			{request: "GET /plain/..%2Fadmin", want: "400 invalid", contains: "dot segment"},
			{request: "TRACE /plain/", want: "400 invalid", contains: "TRACE"},
			{request: "GET /other/a", want: "404 invalid"},
		},
		"invalid": {
			{request: "POST /plain/a 1/a", body: "-", want: "400 invalid", contains: "KeyHeader"},
			{request: "GET /plain/a charge", want: "400 invalid", contains: "JOB/NAME"},
			{request: "GET /plain/a ", want: "400 invalid", contains: "JOB/NAME"},
			{request: "GET /plain/a", header: http.Header{actionHeader: {"1/a", "2/a"}}, want: "400 invalid"},
			{request: "POST /plain/a 1/a", header: http.Header{expiresHeader: {"tomorrow"}}, want: "400 invalid", contains: expiresHeader},
			{request: "POST /plain/a 1/a", header: http.Header{"Intentlog-Expire": {"2030-01-01T00:00:00Z"}}, want: "400 invalid", contains: "Intentlog-Expire"},
		},
		"confirmed": {
			{request: "POST /plain 1/hook", want: "200 confirmed", contains: "/hidden?code=1 Bearer plain {}", sends: 1},
			{request: "POST /plain 1/hook", want: "200 confirmed", contains: "/hidden?code=1 Bearer plain {}"},
			{request: "POST /plain 1/hook", body: `{"a":1}`, want: "409 mismatch"},
			{request: "POST /tenant%2Fb 1/hook", want: "409 mismatch", contains: "put the tenant in the job ID"},
			{request: "GET /plain/send 1/get", want: "200 confirmed", sends: 1},
			{request: "GET /plain/send 1/get", want: "200 confirmed"},
			{request: "POST /plain/search 1/search", want: "200 confirmed", sends: 1},
			{request: "POST /plain/search 1/search", want: "200 confirmed"},
			{request: "POST /plain/authorizations 1/auth", want: "201 confirmed", contains: `"token"`, sends: 1},
			{request: "POST /plain/authorizations 1/auth", want: "201 confirmed", contains: `"token"`},
			{request: "POST /plain/queued 1/mail", want: "200 confirmed", contains: "m_1", sends: 1},
			{request: "POST /plain/long 1/long", want: "200 confirmed", contains: "xxx", sends: 1},
			{request: "POST /plain/long 1/long", want: "200 confirmed not-stored"},
			{request: "POST /plain/stream 1/stream", want: "200 streaming", contains: "hello", sends: 1},
			{request: "POST /plain/stream 1/stream", want: "200 confirmed", contains: "hello"},
			{request: "POST /pager/events 1/page", want: "200 confirmed", contains: `{"routing_key":"pa$$word"}`, sends: 1},
			{request: "POST /-/cancel 1/hook", want: "409"},
		},
		"rejected": {
			{request: "POST /bank/declined 1/a", want: "402 rejected rejected", contains: "no funds", sends: 1},
			{request: "POST /bank/declined 1/a", want: "402 rejected rejected", contains: "no funds"},
			{request: "POST /bank/failed 1/b", want: "422 rejected rejected", contains: "po_1", sends: 1},
			{request: "POST /bank/failed 1/b", want: "422 rejected rejected", contains: "po_1"},
			{request: "POST /bank/gzip 1/c", header: encoded, want: "422 rejected rejected", sends: 1},
			{request: "POST /bank/deflate 1/d", header: encoded, want: "422 rejected rejected", sends: 1},
			{request: "POST /bank/deflate 1/d", want: "422 rejected rejected", contains: "po_1"},
			{request: "POST /bank/paid 1/e", header: http.Header{expiresHeader: {"2020-01-01T00:00:00Z"}}, want: "422 rejected expired"},
			{request: "POST /bank/paid 1/e", want: "422 rejected expired"},
			{request: "POST /bank/paid 1/f", header: http.Header{expiresHeader: {"2220-01-01T00:00:00+01:00"}}, want: "200 confirmed", sends: 1},
		},
		"pending": {
			{request: "POST /bank/processing 1/a", want: "202 pending", contains: "po_1", sends: 1},
			{request: "POST /bank/processing 1/a", want: "202 pending", contains: "po_1"},
			{request: "POST /bank/paid 1/b", want: "503 waiting"},
			{request: "POST /-/cancel 1/a", want: "409"},
			{request: "POST /-/report 1/b", body: `{"id":"po_1","state":"paid"}`, want: "404"},
			{request: "POST /-/report 1/a", body: `{"id":"po_1","state":"novel"}`, want: "400"},
			{request: "POST /-/report 1/a", body: `{"id":"po_1","state":"paid"}`, want: "204"},
			{request: "POST /-/report 1/a", body: `{"id":"po_1","state":"failed"}`, want: "409"},
			{request: "POST /bank/processing 1/a", want: "200 confirmed", contains: "paid"},
			{request: "POST /bank/processing 2/a", want: "202 pending", sends: 1},
			{request: "POST /-/report 2/a", body: `{"id":"po_1","state":"failed"}`, want: "204"},
			{request: "POST /bank/processing 2/a", want: "422 rejected rejected"},
		},
		"held": {
			{request: "POST /bank/lost 1/a", want: "503 held transport", sends: 1},
			{request: "POST /bank/lost 1/a", want: "503 held transport"},
			{request: "POST /bank/paid 1/b", want: "503 waiting"},
			{request: "POST /-/cancel 1/a", want: "409"},
			{request: "POST /bank/odd 2/a", want: "503 held unclear_refusal", contains: "what?", sends: 1},
			{request: "POST /bank/gateway 3/a", want: "503 held unexpected_response", contains: "not from the service", sends: 1},
			{request: "POST /bank/novel 4/a", want: "503 held unexpected_response", sends: 1},
			{request: "POST /mail/lost 5/a", want: "504 abandoned", sends: 1},
		},
		"keys": {{request: "POST /bank/keyed/lost 1/a", want: "503 held transport", sends: 3}},
		"canceled": {
			{request: "POST /-/cancel 1/a", want: "404"},
			{request: "POST /limited/busy 1/a", want: "503 held throttled", sends: 1},
			{request: "POST /-/cancel 1/a", body: `{"who":"ada"}`, want: "400"},
			{request: "POST /-/cancel 1/a", body: `{"by":"\n"}`, want: "400"},
			{request: "POST /-/cancel 1/a", body: `{"by":"ada","why":"not needed"}`, want: "204"},
			{request: "POST /limited/busy 1/a", want: "422 rejected canceled", contains: "by ada: not needed"},
			{request: "POST /bank/keyed/lost 2/a", want: "503 held transport", sends: 3},
			{request: "POST /-/cancel 2/a", body: `{"stop":true}`, want: "409", contains: "it is stopped"},
			{request: "POST /bank/keyed/lost 2/a", want: "503 held canceled"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBank(t)
			url, _ := start(t, memstore.New(nil), b.targets())
			for _, e := range exchanges {
				e.check(t, url, b)
			}
		})
	}
}

func TestPausedTarget(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	log := memstore.New(nil)
	url, _ := start(t, log, b.targets())
	require.NoError(t, recovery.Pause(t.Context(), log.Reopen(), "bank", intentlog.Cancellation{By: "ada", Why: "wrong prices"}, time.Time{}))

	exchange{request: "POST /bank/paid 1/a", want: "503 held paused", contains: "by ada: wrong prices"}.check(t, url, b)
	exchange{request: "POST /plain/send 2/a", want: "200 confirmed", sends: 1}.check(t, url, b)
	exchange{request: "POST /-/cancel 1/a", want: "204"}.check(t, url, b)
}

func openWorker(t *testing.T, log store.WorkerStore, targets intentlog.Targets) *worker.Worker {
	t.Helper()
	w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "test", Targets: targets})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

func TestOperatorDecides(t *testing.T) {
	b := newBank(t)
	log := memstore.New(nil)
	url, _ := start(t, log, b.targets())
	operator := openWorker(t, log, nil)
	for verdict, want := range map[intentlog.Verdict]exchange{
		intentlog.Confirm: {request: "POST /bank/odd 1/a", want: "200 confirmed not-stored"},
		intentlog.Reject:  {request: "POST /bank/odd 2/a", want: "422 rejected rejected", contains: "by ada: asked the bank"},
	} {
		exchange{request: want.request, want: "503 held unclear_refusal", sends: 1}.check(t, url, b)
		holds, err := operator.Holds(t.Context())
		require.NoError(t, err)
		require.NoError(t, operator.Resolve(t.Context(), holds[0].ID, intentlog.Resolution{Verdict: verdict, By: "ada", Why: "asked the bank"}))
		want.check(t, url, b)
	}
}

func TestStreamEndsInError(t *testing.T) {
	b := newBank(t)
	url, _ := start(t, memstore.New(nil), b.targets())
	e := exchange{request: "POST /plain/broken-stream 1/a", want: "503 held transport"}
	_, err := io.ReadAll(e.send(t, url).Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	e.check(t, url, b)
}

// In HTTP/1.0, which nginx speaks by default, a broken connection looks like the end of the body.
func TestStreamByHTTP10(t *testing.T) {
	b := newBank(t)
	url, _ := start(t, memstore.New(nil), b.targets())
	for name, want := range map[string]string{"stream": "(?s)200 OK.*Outcome: confirmed.*hello", "broken-stream": "(?s)503 .*Outcome: held"} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		require.NoError(t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "POST /plain/%s HTTP/1.0\r\nContent-Length: 2\r\nIntentlog-Token: %s\r\nIntentlog-Action: %[1]s/a\r\n\r\n{}", name, clientToken)
		response, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Regexp(t, want, string(response))
	}
}

// The responses are too long for the buffers of a connection.
func TestClientStopsReading(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	log := memstore.New(nil)
	url, stop := start(t, log, b.targets())
	observer := openWorker(t, log, nil)
	var unread []*http.Response
	for _, name := range []string{"huge", "huge-stream"} {
		unread = append(unread, exchange{request: "POST /plain/" + name + " 1/" + name}.send(t, url))
		require.Eventually(t, func() bool {
			_, err := observer.Receipt(t.Context(), "1", name)
			return err == nil
		}, 30*time.Second, 10*time.Millisecond)
	}
	stop()
	for _, resp := range unread {
		_, err := io.ReadAll(resp.Body)
		require.Error(t, err, "the proxy has closed the connection")
	}
}

func TestStopRecordsRequestInFlight(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	release := make(chan struct{})
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	}))
	defer service.Close()
	log := memstore.New(nil)
	url, stop := start(t, log, `"slow": {"base": "`+service.URL+`"}`)
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	require.NoError(t, err)
	fmt.Fprintf(conn, "POST /slow HTTP/1.1\r\nHost: proxy\r\nContent-Length: 2\r\nIntentlog-Token: %s\r\nIntentlog-Action: 1/a\r\n\r\n{}", clientToken)
	<-arrived
	require.NoError(t, conn.Close())
	time.AfterFunc(1500*time.Millisecond, func() { close(release) }) // later than the proxy waits for clients
	stop()
	_, err = openWorker(t, log, nil).Receipt(t.Context(), "1", "a")
	require.NoError(t, err)
}

func TestCredentialFromFile(t *testing.T) {
	b := newBank(t)
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte("old\n"), 0o600))
	url, _ := start(t, memstore.New(nil), fmt.Sprintf(`"a": {"base": %q, "headers": {"Authorization": "Bearer ${%s}"}}`, b.url, file))
	require.NoError(t, os.WriteFile(file, []byte("new\n"), 0o600))
	exchange{request: "POST /a/b 1/a", want: "200 confirmed", contains: "Bearer new {}", sends: 1}.check(t, url, b)
}

func python(t *testing.T, module, script string, env ...string) string {
	t.Helper()
	testenv.Feature(t, testenv.Python, exec.CommandContext(t.Context(), "python3", "-c", "import "+module).Run)
	cmd := exec.CommandContext(t.Context(), "python3", script)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestPythonByHTTP(t *testing.T) {
	b := newBank(t)
	url, _ := start(t, memstore.New(nil), `"payments": {"base": "`+b.url+`"}`)
	out := python(t, "requests", "testdata/charge.py", "PROXY="+url, "PROXY_TOKEN="+clientToken, "NO_PROXY=127.0.0.1")
	require.Equal(t, "201 confirmed ch_1\n201 confirmed ch_1\n409\n", out)
	require.Equal(t, []string{`order-2/charge {"amount": 5}`}, b.received())
}

// openPostgres returns a new log, and a connection to its database.
func openPostgres(t *testing.T) (*pgstore.Store, *pgx.Conn) {
	t.Helper()
	return openPostgresAt(t, pgtest.Run(t, nil).URL("postgres"))
}

func openPostgresAt(t *testing.T, url string) (*pgstore.Store, *pgx.Conn) {
	t.Helper()
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	log, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return log, conn
}

func TestPythonBySQL(t *testing.T) {
	b := newBank(t)
	log, conn := openPostgres(t)
	start(t, log, `"payments": {"base": "`+b.url+`"}`)
	python(t, "psycopg2", "testdata/enqueue.py", "DATABASE_URL="+conn.Config().ConnString())
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		var outcomes []string
		require.NoError(t, conn.QueryRow(context.Background(),
			`SELECT array_agg(concat_ws(' ', job_id, outcome, reason) ORDER BY job_id) FROM intentlog.actions`).Scan(&outcomes))
		require.Equal(t, []string{"order-1730 confirmed", "order-1733 rejected expired"}, outcomes)
	}, 30*time.Second, 20*time.Millisecond)
	require.Equal(t, []string{`order-1730/charge {"amount": 1799}`}, b.received())
}

func TestStopDuringStartup(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	require.NoError(t, serve(ctx, memstore.New(nil), &config{}, listener, slog.New(slog.DiscardHandler)))
}

func TestInvalidConfig(t *testing.T) {
	target := func(text string) string { return `{"token": "t", "targets": {"a": ` + text + `}}` }
	contract := func(text string) string { return target(`{"base": "http://a", "contract": ` + text + `}`) }
	for text, want := range map[string]string{
		`{}`:                                   "no token",
		`{"token": "t"}`:                       "no targets",
		`{"target": {}}`:                       `unknown field "target"`,
		`{"retention": "30s"}`:                 "retention is 30s, but must be at least 1m1s",
		`{"retention": "6m"}`:                  `retention: "6m" is ambiguous`,
		`{"retention": "1h30d"}`:               "invalid duration",
		`{"retention": "-1d"}`:                 "invalid duration",
		`{"token": "t", "targets": {"-": {}}}`: "reserved",
		contract(`{}`) + `{}`:                  "text follows",
		target(`{}`):                           `target "a": the base`,
		target(`{"key_ttl": "1h"}`):            `unknown field "key_ttl"`,
		target(`{"in_doubt": "x"}`):            "use at_least_once",
		target(`{"basic": "${NOT_THERE_42}"}`): "NOT_THERE_42 is not set",
		contract(`"Strype"`):                   "Slack, Stripe, Twilio",
		contract(`{"ttl": "1h"}`):              `unknown field "ttl"`,
		contract(`{"endpoints": [{"x": 1}]}`):  `unknown field "x"`,
		contract(`{"no_effect": ["search"]}`):  `pattern "search"`,
		contract(`{"final_statuses": [429]}`):  "429",
		contract(`{"service_header": "A: b"}`): "not the name of a header",

		contract(`{"status_field": "s"}`):                             "must be set together",
		contract(`{"key_ttl": "1h", "replays": true}`):                "FromService",
		contract(`{"status_field": "s", "outcomes": {"ok": "done"}}`): "use confirmed",
	} {
		file := filepath.Join(t.TempDir(), "proxy.json")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		assert.ErrorContains(t, Serve(ctx, memstore.New(nil), file, "127.0.0.1:0", nil), want, text)
		cancel()
	}
}

// documentedConfig returns the configuration that the proxy's page of the manual shows.
func documentedConfig(t *testing.T) *config {
	t.Helper()
	doc, err := os.ReadFile("../../../../docs/proxy.md")
	require.NoError(t, err)
	_, text, _ := strings.Cut(string(doc), "```json\n")
	text, _, _ = strings.Cut(text, "```")
	c, err := parseConfig(variable.ReplaceAll([]byte(text), []byte("secret")))
	require.NoError(t, err)
	return c
}

func TestDocumentedConfig(t *testing.T) {
	c := documentedConfig(t)
	own := c.targets["bank"].Contract
	require.Equal(t, []receipt.Endpoint{{Patterns: []string{"POST /payouts"}, KeyTTL: 24 * time.Hour}}, own.Endpoints)
	require.Equal(t, 72*time.Hour, own.PendingLimit)
	require.Equal(t, []int{401, 429}, own.HTTP.RetryStatuses)
	require.Equal(t, "id", own.Reference)
}

// The guide's configuration can send the request that its SQL enqueues.
func TestDocumentedSQL(t *testing.T) {
	c := documentedConfig(t)
	doc, err := os.ReadFile("../../../../docs/sql.md")
	require.NoError(t, err)

	stripe := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "1799", r.PostFormValue("amount"), "Stripe takes a form")
		w.Header().Set("Request-Id", "req_1")
		fmt.Fprint(w, `{"object":"charge","id":"ch_1","status":"succeeded"}`)
	}))
	defer stripe.Close()
	payments := c.targets["payments"]
	payments.Base = stripe.URL

	log, conn := openPostgres(t)
	_, err = conn.Exec(t.Context(), "CREATE TABLE orders (id text, total int)")
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), string(regexp.MustCompile("BEGIN;[^`]*").Find(doc)))
	require.NoError(t, err)

	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"payments": payments}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.RunOnce(t.Context())
	require.NoError(t, err)
	_, err = w.Receipt(t.Context(), "order-1729", "charge")
	require.NoError(t, err)
}

func TestBuiltInContractsAreComplete(t *testing.T) {
	files, err := filepath.Glob("../../../../receipt/provider/*.go")
	require.NoError(t, err)
	var names []string
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.IsExported() {
				names = append(names, fn.Name.Name)
			}
		}
	}
	require.ElementsMatch(t, names, slices.Collect(maps.Keys(builtInContracts)))
}

// minimalConfig returns a configuration with the token "t" and one target, "bank".
func minimalConfig(t *testing.T) *config {
	t.Helper()
	config, err := parseConfig([]byte(`{"token": "t", "targets": {"bank": {"base": "http://bank.example"}}}`))
	require.NoError(t, err)
	return config
}

func TestBodyNeverEnds(t *testing.T) {
	for _, path := range []string{"/bank/charges", "/-/report"} {
		synctest.Test(t, func(t *testing.T) {
			client, err := serveInMemory(t).Dial(t.Context(), "", "")
			require.NoError(t, err)
			defer client.Close()
			require.NoError(t, client.SetDeadline(time.Now().Add(2*readTimeout)))
			fmt.Fprintf(client, "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer t\r\nIntentlog-Action: 1/a\r\nContent-Length: 9\r\n\r\n{", path)

			response, err := io.ReadAll(client)
			require.NoError(t, err, "the connection stayed open after %q", response)
			require.Contains(t, string(response), "HTTP/1.1 500", "a timeout must not look permanent")
			require.Contains(t, string(response), "read the request body")
		})
	}
}

// The service may answer before the body has been read, so the server can't be trusted to notice a
// malformed trailer.
func TestForwardedChunkedRequestEndsConnection(t *testing.T) {
	url, _ := start(t, memstore.New(nil), `"bank": {"base": "`+newBank(t).url+`"}`)
	for body, closes := range map[io.Reader]bool{http.NoBody: false, iotest.OneByteReader(strings.NewReader("{}")): true} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/bank/paid", body)
		require.NoError(t, err)
		req.Header.Set(tokenHeader, clientToken)

		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode)
		require.Equal(t, closes, resp.Close)
	}
}

type watchedBody struct {
	io.Reader
	closed atomic.Bool
}

func (b *watchedBody) Close() error {
	b.closed.Store(true)
	return nil
}

// Closing the body races with the server, which TestBodyNeverEnds notices only once in about 100
// runs.
func TestHandlerDoesNotCloseBody(t *testing.T) {
	for name, row := range map[string]struct{ path, action string }{
		"action":    {"/bank/charges", "1/a"},
		"no_action": {"/bank/charges", ""},
		"report":    {"/-/report", "1/a"},
		"cancel":    {"/-/cancel", "1/a"},
	} {
		t.Run(name, func(t *testing.T) {
			config := minimalConfig(t)
			w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: config.targets})
			require.NoError(t, err)
			defer w.Close()

			body := &watchedBody{Reader: iotest.ErrReader(io.ErrUnexpectedEOF)}
			req := httptest.NewRequest(http.MethodPost, row.path, body)
			req.Header.Set(tokenHeader, "t")
			if row.action != "" {
				req.Header.Set(actionHeader, row.action)
			}
			resp := httptest.NewRecorder()
			(&proxy{worker: w, services: config.services, token: config.token}).ServeHTTP(resp, req)

			require.Equal(t, http.StatusBadRequest, resp.Code, resp.Body)
			require.False(t, body.closed.Load())
		})
	}
}
