package proxy

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// verdict is what becomes of an input.
type verdict string

const (
	accepted verdict = "accepted" // the request is recorded
	refused  verdict = "refused"  // with a typed error; nothing is recorded or sent
	// Call and the proxy take a request that others have built, so they can't ask for a change. By
	// design they accept these inputs without recording the header or the parameter. The other ways
	// refuse them.
	leftOut verdict = "left out"
)

// input is the arguments of one action. It has one header besides Content-Type.
type input struct {
	job, name, target, method, path, header, value, body string
	expires                                              time.Time

	what string // the field that differs from a plain input
	want verdict
}

func (in input) intent() intent.Intent {
	return intent.Intent{
		Target: in.target, Method: in.method, Path: in.path, Payload: []byte(in.body), Expires: in.expires,
		Header: http.Header{in.header: {in.value}, "Content-Type": {"text/plain"}},
	}
}

var validTargets = []string{"payments", "tenants/a:1_b-c.d", strings.Repeat("t", 200)}

// inputs returns the table of cases.
func inputs() (all []input) {
	add := func(field string, want verdict, values ...string) {
		for _, value := range values {
			in := input{
				job: fmt.Sprint("order-", len(all)), name: "charge", target: "payments", method: "POST", path: "/charges", header: "X-Tag", value: "a", body: "{}",
				what: fmt.Sprintf("%s %+.60q (%d bytes)", field, value, len(value)), want: want,
			}
			if field == "expires" {
				in.expires, _ = time.Parse(time.RFC3339, value)
			} else {
				*map[string]*string{
					"job": &in.job, "name": &in.name, "target": &in.target, "method": &in.method, "path": &in.path,
					"header": &in.header, "value": &in.value, "body": &in.body,
				}[field] = value
			}
			all = append(all, in)
		}
	}
	x := func(n int) string { return strings.Repeat("x", n) }

	add("job", accepted, "a/b", "/", "-", "A.z_0:9-", x(200))
	add("job", refused, "", "a b", "a,b", "ü", "a\n", x(201))
	add("name", accepted, "-", "A.z_0:9-", x(100))
	add("name", refused, "", "a/b", "a b", "a~2", x(101))
	add("target", accepted, validTargets...)
	add("target", refused, "", "-", "a b", "ü", x(201))

	add("method", accepted, "GET", "HEAD", "PUT", "DELETE", "OPTIONS", "PURGE")
	add("method", refused, "", "post", "CONNECT", "TRACE", "M-SEARCH", "P OST", "POST\n")

	add("method", accepted, "") // with no path either, for a target that doesn't use HTTP
	all[len(all)-1].path = ""

	add("path", accepted, "", "/", "/v1/tickets", "?a=b", "/a//b", "/a/", "/a%2Fb", "/%C3%BC", "/.well-known/x", "/...", "/a;b=.", "/[x]@!$&'()*+,=:~",
		"/a?b=c&d=%20", "/a?b=/../c", "/a?b=100%", "/a?b=\"<>\\^`{|}?")
	add("path", refused, "charges", "//host/x", "/a%2", "/a%zz", "/a b", "/ü", "/a?b=ü", "/a#b", "/a\n", "/a%2Fb|c", "/{id}",
		"/../x", "/a/..", "/a/.", "/a/%2E%2e/b", "/a/..%2Fb", "/a%5C..", "/a%5C..%5Cb", "/a/..;/b")
	add("path", accepted, "/a?idempotency_key=1", "/a?sort_key=1", "/a?author=1", "/a?%61=1", "/a?%00=1", "/a?code="+x(39))
	add("path", leftOut, "/a?token=1", "/a?%74oken=1", "/a?x%2Dsig=1", "/a?b=?&token=1", "/a?b=1&api_key=1", "/a?API_KEY", "/a?SESSION=1", "/a?code="+x(40))
	add("path", refused, "/a?b=1;token=1") // services differ in where this parameter ends

	add("header", accepted, "Accept", "x-lower", "x-request-id", "X-REQUEST-ID", "X_Foo", "X.9", "Author", "X-Design", "Partition-Key", "Surrogate-Key", "X-Kms-Key-Id", "X-Idempotency-Token")
	add("header", refused, "", "a b", "Ü", "A!", "intentlog-trace", "Intentlog-Body", "INTENTLOG-BODY")
	add("header", leftOut, "Authorization", "X-Api-Key", "X-Tenant-Key", "Cookie", "Private-Token", "CB-ACCESS-SIGN", "X-GitHub-OTP", "x_session")
	add("header", leftOut, "te", "Keep-Alive", "Proxy-Connection") // they belong to one connection

	add("value", accepted, "", "ä", "€", "山田", "a: b", "a  b", `"\`, "\uFFFD")
	add("value", refused, "\xff", "a\x00b", "a\r\nB: c")
	for c := rune(1); c <= 0x3000; c++ { // the last white space
		edges := []string{string(c) + "a", "a" + string(c)}
		within := "a" + string(c) + "b"
		switch {
		case unicode.IsControl(c):
			add("value", refused, append(edges, within)...)
		case unicode.IsSpace(c): // such as U+00A0
			add("value", refused, edges...)
			add("value", accepted, within)
		case unicode.Is(unicode.Cf, c):
			add("value", accepted, append(edges, within)...)
		}
	}

	const head = 64<<10 - len("POST"+"/charges"+"X-Tag: a\n"+"Content-Type: text/plain\n") // what is left of its limit
	add("value", accepted, x(1+head))
	add("value", refused, x(2+head), strings.Repeat("ä", 1+head/2+1))
	add("path", accepted, "/charges"+x(head))
	add("path", refused, "/charges"+x(head+1))
	add("body", accepted, "", "ä\n\nx", "intentlog/1 - - -", `{"password":"p"}`, "\x00\xff", x(intent.MaxPayload), strings.Repeat("\xff", intent.MaxPayload))
	add("body", refused, x(intent.MaxPayload+1), x(intent.MaxPayload-1)+"ä", x(intent.MaxPayload-2)+"山")

	add("expires", accepted, "1970-01-01T00:00:00Z", "2200-01-02T03:04:05.678+02:00", "9999-12-31T23:59:59.999Z")
	add("expires", refused, "1969-12-31T23:59:59.999Z", "9999-12-31T23:00:00-01:00")
	return all
}

// way is one way to get a request into a log.
type way struct {
	log store.WorkerStore
	// submit reports whether the input was refused as invalid. It returns any other failure.
	submit func(input) (isRefused bool, err error)
	// cannotExpress reports whether an input can't be submitted this way; it may be nil.
	cannotExpress func(input) bool
	leavesOut     bool
}

// refusal is the result of submit for an error of the library.
func refusal(err error) (bool, error) {
	if errors.Is(err, intent.ErrInvalid) || errors.Is(err, intentlog.ErrUnknownTarget) || errors.Is(err, intentlog.ErrUnexpectedRequest) {
		return true, nil
	}
	if rejected, ok := errors.AsType[*intentlog.RejectedError](err); ok && rejected.Reason == "expired" {
		return false, nil
	}
	return false, err
}

// hasPadding reports whether a header's value begins or ends with what HTTP doesn't count as a
// part of it.
func hasPadding(value string) bool { return strings.Trim(value, " \t") != value }

func TestAllWaysAcceptTheSame(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer service.Close()
	targets := intentlog.Targets{}
	var targetsJSON []string
	for _, name := range validTargets {
		targets[name] = intentlog.Target{Base: service.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "Idempotency-Key"}}}
		targetsJSON = append(targetsJSON, fmt.Sprintf(`%q: {"base": %q, "contract": {"key_header": "Idempotency-Key"}}`, name, service.URL))
	}

	for name, open := range map[string]func(*testing.T) way{
		"Do": func(t *testing.T) way {
			w := openWorker(t, memstore.New(nil), targets)
			return way{log: w.Log(), submit: func(in input) (bool, error) {
				_, err := w.Do(t.Context(), in.job, in.name, in.intent())
				if held, ok := errors.AsType[*intentlog.HeldError](err); ok && in.method == "" && !held.MayHaveArrived {
					return false, nil // this target does use HTTP
				}
				assert.False(t, err == nil && in.method == "", "a request without a method was sent as a GET")
				return refusal(err)
			}}
		},
		"Call": func(t *testing.T) way { return byCall(t, openWorker(t, memstore.New(nil), targets), service.URL) },
		"Worker.Enqueue": func(t *testing.T) way {
			w := openWorker(t, memstore.New(nil), targets)
			return way{log: w.Log(), submit: func(in input) (bool, error) { return refusal(w.Enqueue(t.Context(), in.job, in.name, in.intent())) }}
		},
		"sqlitestore.Enqueue": bySQLiteEnqueue,
		"pgstore.Enqueue":     byPostgresEnqueue,
		"SQL":                 func(t *testing.T) way { return bySQL(t, pgtest.Run(t, nil).URL("postgres"), "", callEnqueue) },
		"proxy":               func(t *testing.T) way { return byProxy(t, strings.Join(targetsJSON, ",")) },
	} {
		t.Run(name, func(t *testing.T) { checkInputs(t, open(t), &requests) })
	}
}

// checkInputs submits each input. requests counts those that reach the service.
func checkInputs(t *testing.T, way way, requests *atomic.Int32) {
	for _, in := range inputs() {
		if way.cannotExpress != nil && way.cannotExpress(in) {
			continue
		}
		if in.want == leftOut && !way.leavesOut {
			in.want = refused
		}
		before := requests.Load()
		isRefused, err := way.submit(in)
		if assert.NoError(t, err, in.what) && assert.Equal(t, in.want, verdictOf(t, way.log, in), in.what) {
			assert.Equal(t, in.want == refused, isRefused, in.what)
			assert.False(t, isRefused && requests.Load() > before, "%s was sent", in.what)
		}
	}
}

// verdictOf reports how much of an input was recorded.
func verdictOf(t *testing.T, log store.WorkerStore, in input) verdict {
	events, err := log.Load(t.Context(), in.job)
	require.NoError(t, err, in.what)
	job, err := history.Read(&events)
	require.NoError(t, err, in.what)
	if len(job.Actions) == 0 {
		return refused
	}
	recorded, err := job.Actions[0].Request()
	require.NoError(t, err, in.what)
	require.True(t, in.expires.Equal(recorded.Expires), in.what)
	difference := history.Diff(in.intent(), recorded.AsSent())
	if difference == "" {
		return accepted
	}
	lacksHeader := len(recorded.AsSent().Header) == 1
	if lacksHeader || (len(recorded.Missing) == 1 && len(recorded.Path) < len(in.path)) {
		return leftOut
	}
	return verdict("changed in " + difference)
}

func byCall(t *testing.T, w *worker.Worker, base string) way {
	return way{
		log: w.Log(), leavesOut: true,
		cannotExpress: func(in input) bool { // net/http rewrites these before the client sees them
			u, err := url.Parse(base + in.path)
			if err != nil || in.method == "" || strings.ContainsAny(in.method, " \t\r\n") || hasPadding(in.value) {
				return true
			}
			path, _, _ := strings.Cut(in.path, "?")
			return u.EscapedPath() != path
		},
		submit: func(in input) (bool, error) {
			anyRequest := intent.Pattern{Target: in.target, Request: in.method + " /{path...}", Expires: in.expires}
			return refusal(w.Call(t.Context(), in.job, in.name, anyRequest, func(ctx context.Context) error {
				req, err := http.NewRequestWithContext(ctx, in.method, base+in.path, strings.NewReader(in.body))
				require.NoError(t, err, in.what)
				req.Header = in.intent().Header
				resp, err := w.Client().Do(req)
				if err != nil {
					return err
				}
				return resp.Body.Close()
			}))
		},
	}
}

func bySQLiteEnqueue(t *testing.T) way {
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=busy_timeout(10000)")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	log, err := sqlitestore.New(t.Context(), db, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return way{log: log, submit: func(in input) (bool, error) {
		query, args, err := sqlitestore.Enqueue(in.job, in.name, in.intent())
		if err == nil {
			_, err = db.ExecContext(t.Context(), query, args...)
		}
		return refusal(err)
	}}
}

func byPostgresEnqueue(t *testing.T) way {
	log, conn := openPostgres(t)
	return way{log: log, submit: func(in input) (bool, error) {
		query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, in.job, in.name, in.intent())
		if err == nil {
			_, err = conn.Exec(t.Context(), query, args...)
		}
		return refusal(err)
	}}
}

// callEnqueue calls SQL's enqueue with the fields of an input.
const callEnqueue = `SELECT intentlog.enqueue($1, $2, $3, $4, $5, $6::text, $7, $8)`

// bySQL uses an empty database. It runs the statements in setup, and then call for each input.
func bySQL(t *testing.T, url, setup, call string) way {
	log, conn := openPostgresAt(t, url+"&client_encoding=UTF8")
	_, err := conn.Exec(t.Context(), setup)
	require.NoError(t, err)

	return way{
		log: log,
		cannotExpress: func(in input) bool { // the type text has only the encoding's characters, and no NUL
			all := strings.Join([]string{in.job, in.name, in.target, in.path, in.header, in.value, in.body}, " ")
			var same bool
			err := conn.QueryRow(t.Context(), `SELECT convert_to($1, 'UTF8') = $2`, all, []byte(all)).Scan(&same)
			const notInRepertoire, untranslatable = "22021", "22P05"
			if !hasCode(err, notInRepertoire, untranslatable) {
				require.NoError(t, err)
			}
			return !same
		},
		submit: func(in input) (bool, error) {
			headers, err := json.Marshal(map[string]string{in.header: in.value, "Content-Type": "text/plain"})
			require.NoError(t, err)
			_, err = conn.Exec(t.Context(), call,
				in.job, in.name, in.target, in.method, in.path, in.body, headers, sql.NullTime{Time: in.expires, Valid: !in.expires.IsZero()})
			const invalidParameter, limitExceeded = "22023", "54000"
			if hasCode(err, invalidParameter, limitExceeded) {
				return true, nil
			}
			return false, err
		},
	}
}

func hasCode(err error, codes ...string) bool {
	failure, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, failure.Code)
}

// SQL's enqueue runs in the program's database and session.
func TestSQLAcceptsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	s := pgtest.Run(t, &pgtest.Options{Conf: []string{"synchronous_commit = off"}})
	check := func(t *testing.T, url, setup, call string) {
		checkInputs(t, bySQL(t, url, setup, call), new(atomic.Int32))
	}

	t.Run("Turkish", func(t *testing.T) { check(t, s.DatabaseIn(t, "tr_TR"), "", callEnqueue) })
	for _, encoding := range []string{"LATIN1", "WIN1252", "EUC_JP"} {
		t.Run(encoding, func(t *testing.T) { check(t, s.Database(t, encoding), "", callEnqueue) })
	}
	t.Run("old_strings", func(t *testing.T) {
		check(t, s.Database(t, "UTF8"), "SET standard_conforming_strings = off; SET bytea_output = escape; SET DateStyle = 'SQL, DMY'", callEnqueue)
	})
	t.Run("implicit_casts", func(t *testing.T) {
		var casts string
		for _, from := range []string{"numeric", "int", "bigint", "uuid", "bytea"} {
			casts += "CREATE CAST (" + from + " AS text) WITH INOUT AS IMPLICIT;"
		}
		check(t, s.Database(t, "UTF8"), casts, callEnqueue)
	})

	// A column's collation follows its value into the function.
	const fromColumn = `SELECT intentlog.enqueue(job, $2, $3, $4, $5, %s, $7, $8) FROM (SELECT $1::text COLLATE "POSIX" AS job) orders`
	t.Run("column_with_collation", func(t *testing.T) {
		url := s.Database(t, "UTF8")
		check(t, url, "", fmt.Sprintf(fromColumn, "$6::text"))

		_, conn := openPostgresAt(t, url)
		_, err := conn.Exec(t.Context(), fmt.Sprintf(fromColumn, "$6::jsonb"), "jsonb", "charge", "payments", "POST", "/charges", "{}", "{}", nil)
		require.NoError(t, err)
	})
}

// byProxy writes its requests itself, since a client would correct or refuse many of them.
func byProxy(t *testing.T, targets string) way {
	log := memstore.New(nil)
	address, _ := start(t, log, targets)
	return way{
		log: log, leavesOut: true,
		cannotExpress: func(in input) bool { // HTTP reads the bytes as something else
			changesValue := hasPadding(in.value) || strings.ContainsAny(in.value, "\r\n")
			return in.method == "" || changesValue || strings.Contains(in.name, "/")
		},
		submit: func(in input) (bool, error) {
			var request bytes.Buffer
			fmt.Fprintf(&request, "%s /%s%s HTTP/1.1\r\nHost: proxy\r\n", in.method, url.PathEscape(in.target), in.path)
			fmt.Fprintf(&request, "%s: %s\r\n%s: %s/%s\r\n", tokenHeader, clientToken, actionHeader, in.job, in.name)
			if !in.expires.IsZero() {
				fmt.Fprintf(&request, "%s: %s\r\n", expiresHeader, in.expires.Format(time.RFC3339Nano))
			}
			fmt.Fprintf(&request, "%s: %s\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s", in.header, in.value, len(in.body), in.body)
			conn, err := net.Dial("tcp", strings.TrimPrefix(address, "http://"))
			require.NoError(t, err)
			defer conn.Close()
			_, _ = request.WriteTo(conn) // a refusal may come before the end
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				return false, err
			}
			return resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusNotFound, nil
		},
	}
}
