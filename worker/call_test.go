package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// Each request of the function is the action, passes, or is refused.
func TestCallSortsRequests(t *testing.T) {
	const form = "application/x-www-form-urlencoded"
	type request struct {
		line, body string
		header     []string
	}
	post := func(path string) intent.Pattern { return intent.Match("bank", "POST "+path) }
	charge := request{line: "POST /charges"}
	for name, row := range map[string]struct {
		pattern  intent.Pattern
		requests []request
		sent     []string // with " as the action" if it had the key
		err      error
		recorded bool
	}{
		"action":          {post("/charges"), []request{charge}, []string{"POST /charges as the action"}, nil, true},
		"wildcard":        {post("/topics/{t}:publish"), []request{{line: "POST /topics/a:publish?x=1"}}, []string{"POST /topics/a:publish?x=1 as the action"}, nil, true},
		"get_is_action":   {intent.Match("bank", "GET /sms?to"), []request{{line: "GET /sms"}, {line: "GET /sms?to=1"}}, []string{"GET /sms", "GET /sms?to=1 as the action"}, nil, true},
		"read_passes":     {post("/charges"), []request{{line: "GET /customers"}, charge}, []string{"GET /customers", "POST /charges as the action"}, nil, true},
		"declared_wins":   {post("/{any}"), []request{{line: "POST /login"}, charge}, []string{"POST /login", "POST /charges as the action"}, nil, true},
		"token_passes":    {post("/charges"), []request{{"POST /t", "grant_type=x", []string{"Content-Type", form}}, charge}, []string{"POST /t", "POST /charges as the action"}, nil, true},
		"token_as_action": {post("/t"), []request{{"POST /t", "grant_type=x", []string{"Content-Type", form}}}, []string{"POST /t as the action"}, nil, true},
		"header": {
			post("/ X-Amz-Target:SQS.Send"),
			[]request{{"POST /", "", []string{"X-Amz-Target", "SQS.Send"}}, {"POST /", "", []string{"X-Amz-Target", "SQS.Delete"}}},
			[]string{"POST / as the action"},
			intentlog.ErrUnexpectedRequest, true,
		},

		"undeclared_login":    {post("/charges"), []request{{line: "POST /sessions", body: `{"password":"x"}`}, charge}, nil, intentlog.ErrUnexpectedRequest, false},
		"effect_before":       {post("/charges"), []request{{line: "POST /customers"}, charge}, nil, intentlog.ErrUnexpectedRequest, false},
		"effect_after":        {post("/charges"), []request{charge, {line: "POST /charges/1/confirm"}}, []string{"POST /charges as the action"}, intentlog.ErrUnexpectedRequest, true},
		"other_host":          {post("/charges"), []request{{line: "POST https://other.example/charges"}}, nil, intentlog.ErrUnexpectedRequest, false},
		"other_host_any_path": {anyPOST, []request{{line: "POST https://other.example/"}}, nil, intentlog.ErrUnexpectedRequest, false},
		"form_is_no_token":    {post("/charges"), []request{{"POST /t", "type=x", []string{"Content-Type", form}}, charge}, nil, intentlog.ErrUnexpectedRequest, false},
		"dot_segment":         {post("/charges"), []request{{line: "POST /reads/%2e%2e/refunds"}}, nil, intentlog.ErrUnexpectedRequest, false},
		"twice":               {post("/charges"), []request{charge, charge}, []string{"POST /charges as the action"}, intentlog.ErrActionReused, true},
		"second_part":         {post("/parts/{n}"), []request{{line: "POST /parts/1"}, {line: "POST /parts/2"}}, []string{"POST /parts/1 as the action"}, intentlog.ErrActionReused, true},
		"no_request":          {post("/charges"), []request{{line: "GET /charges"}}, []string{"GET /charges"}, intentlog.ErrNoRequest, false},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{KeyHeader: keyHeader, NoEffect: []string{"POST /login", "POST /reads/{rest...}"}}}))
			err := w.Call(t.Context(), "order", "charge", row.pattern, func(ctx context.Context) error {
				for _, r := range row.requests {
					_ = send(ctx, w, r.line, r.body, r.header...) // Call must return a refusal anyway
				}
				return nil
			})
			require.ErrorIs(t, err, row.err)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			require.Equal(t, err != nil, intentlog.IsPermanent(err))
			sent := svc.lines()
			for i, r := range svc.received() {
				if strings.Contains(fmt.Sprint(r.Header), "order/charge") {
					sent[i] += " as the action"
				}
			}
			require.Equal(t, row.sent, sent)
			_, err = w.Receipt(t.Context(), "order", "charge")
			require.Equal(t, !row.recorded, errors.Is(err, intentlog.ErrNotRecorded))
			require.Equal(t, row.recorded, err == nil)
		})
	}
}

// A function gets or creates a customer, and then charges. Its runs differ, but only the charge can
// become the action.
func TestCallGetOrCreate(t *testing.T) {
	svc := answering(reply(404, ""), reply(200, "{}"))
	w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
	run := func() error {
		return w.Call(t.Context(), "order", "charge", intent.Match("bank", "POST /charges"), func(ctx context.Context) error {
			if send(ctx, w, "GET /customers/ada", "") != nil {
				_ = send(ctx, w, "POST /customers", "ada")
			}
			return send(ctx, w, "POST /charges", "1")
		})
	}
	require.ErrorIs(t, run(), intentlog.ErrUnexpectedRequest)
	require.NoError(t, run())
	require.Equal(t, []string{"GET /customers/ada", "GET /customers/ada", "POST /charges"}, svc.lines())
}

func TestCallRefusalSaysWhatToDo(t *testing.T) {
	w := open(t, memstore.New(nil), "w", answering(reply(200, "")).target(receipt.Contract{}))
	err := w.Call(t.Context(), "order", "charge", intent.Match("bank", "POST /charges"), func(ctx context.Context) error {
		_ = send(ctx, w, "POST /customers?api_key=s3cr3t", "")
		return nil
	})
	for _, part := range []string{"POST /customers doesn't match", `"POST /charges"`, "Call of its own", "Target.Send", "HTTP.NoEffect"} {
		require.ErrorContains(t, err, part)
	}
	require.NotContains(t, err.Error(), "s3cr3t")
}

// The error is that of Do, with that of the function. Only the action says ErrNoEffect.
func TestCallResult(t *testing.T) {
	errFn := fmt.Errorf("another action: %w", intentlog.ErrNoEffect)
	for name, row := range map[string]struct {
		response func() *http.Response
		want     string
	}{
		"confirmed": {reply(201, "{}"), "confirmed"},
		"rejected":  {reply(402, "{}"), "rejected"},
		"held":      {nil, "in doubt: transport"},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(row.response)
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}))
			for _, makesRequest := range []bool{true, true, false} { // in the end, the log counts
				for _, fnErr := range []error{nil, errFn} {
					err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
						if makesRequest {
							_ = send(ctx, w, "POST /charges", "1")
						}
						return fnErr
					})
					require.Equal(t, row.want == "rejected", errors.Is(err, intentlog.ErrNoEffect))
					if fnErr != nil {
						require.ErrorIs(t, err, fnErr)
					}
					if fnErr == nil || row.want != "confirmed" {
						require.Equal(t, row.want, outcomeOf(err))
					}
				}
			}
			require.Len(t, svc.received(), 1)
			err := w.Call(t.Context(), "order", "charge", intent.Match("bank", "POST /refunds"), func(context.Context) error { return nil })
			require.ErrorIs(t, err, intentlog.ErrMismatch, "the outcome in the log is that of another request")
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		})
	}
}

// A request that differs is refused, and the equal one after it is no longer sent.
func TestCallSendsNothingAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(429, ""), reply(201, ""))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			for _, body := range []string{"1", "2", "1"} {
				require.Error(t, send(ctx, w, "POST /charges", body))
			}
			return nil
		})
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.Equal(t, "unsent: throttled", outcomeOf(err))
		require.Len(t, svc.received(), 1)
	})
}

// The append of the first request is in doubt, so a worker may yet send it. That the second one is
// invalid says nothing about the action.
func TestCallRefusalAfterFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newHookStore(memstore.New(nil))
		w := open(t, log, "w", answering(reply(201, "")).target(receipt.Contract{}))
		log.onAppend(func([]store.Event, func() error) error { return errDisk })
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			require.ErrorIs(t, send(ctx, w, "POST /charges", "1"), errDisk)
			return send(ctx, w, "POST /charges", strings.Repeat("x", intent.MaxPayload+1))
		})
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	})
}

func TestCallInJob(t *testing.T) {
	svc := answering(reply(201, ""), reply(402, ""))
	w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}))
	runs := 0
	for range 2 {
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			runs++
			call := func(name string) error {
				return j.Call(ctx, name, intent.Match("bank", "POST /"+name), func(ctx context.Context) error { return send(ctx, w, "POST /"+name, "{}") })
			}
			require.NoError(t, call("create"))
			require.ErrorIs(t, call("create"), intentlog.ErrActionReused, "a loop must not lose effects silently")
			return call("confirm")
		})
		require.ErrorAs(t, err, new(*intentlog.RejectedError))
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "the first action took effect")
		require.True(t, intentlog.IsPermanent(err))
	}
	require.Equal(t, 1, runs)
	require.Equal(t, []string{"POST /create", "POST /confirm"}, svc.lines())
}

func TestCallInvalid(t *testing.T) {
	w := open(t, memstore.New(nil), "w", answering(nil).target(receipt.Contract{}), func(o *worker.Options) {
		o.Targets["mail"] = (&fakeService{}).target(receipt.Contract{})
	})
	require.ErrorIs(t, w.Call(t.Context(), "order 1", "mail", anyPOST, nil), intentlog.ErrNoEffect)
	require.ErrorIs(t, w.Call(t.Context(), "order", "a/b", anyPOST, nil), intentlog.ErrNoEffect)
	require.ErrorIs(t, w.Call(t.Context(), "order", "mail", intent.Match("other", "POST /"), nil), intentlog.ErrUnknownTarget)
	for _, pattern := range []intent.Pattern{{Target: "bank"}, intent.Match("bank", "POST charges"), intent.Match("bank", "/{a...}/b"), intent.Match("mail", "POST /")} {
		err := w.Call(t.Context(), "order", "mail", pattern, nil)
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "the log was not asked")
	}
}

// Two accounts at one service. A Call names its own; outside of one, no credentials are guessed.
func TestCallSharedBase(t *testing.T) {
	var auth []string
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { auth = append(auth, r.Header.Get("Authorization")) }))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"eu": {Base: srv.URL, Auth: intentlog.Bearer("eu")}, "us": {Base: srv.URL, Auth: intentlog.Bearer("us")}}})
	for _, target := range []string{"us", "eu"} {
		require.NoError(t, w.Call(t.Context(), "order", target, intent.Match(target, "POST /charges"), func(ctx context.Context) error {
			return errors.Join(send(ctx, w, "GET "+srv.URL, ""), send(ctx, w, "POST "+srv.URL+"/charges", "{}"))
		}))
	}
	require.NoError(t, send(t.Context(), w, "GET "+srv.URL, ""))
	require.Equal(t, []string{"Bearer us", "Bearer us", "Bearer eu", "Bearer eu", ""}, auth)
}

// The bytes sent are the caller's. What looks secret stays out of the log, and is needed again.
func TestCallSecrets(t *testing.T) {
	const secret = "s3cr3t"
	asJSON := []string{"Content-Type", "application/json"}
	call := func(t *testing.T, w *worker.Worker, line, body string, header ...string) error {
		return w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error { return send(ctx, w, line, body, header...) })
	}
	runBubble(t, "field_not_listed", func(t *testing.T) {
		const body = `{"client_secret": "for the new app", "a":1}`
		svc := answering(reply(201, ""))
		target := svc.target(receipt.Contract{})
		target.Auth = intentlog.Bearer("x")
		require.NoError(t, call(t, open(t, memstore.New(nil), "w", target), "POST /apps", body, asJSON...))
		require.Equal(t, body, svc.received()[0].body)
	})
	runBubble(t, "user_in_url", func(t *testing.T) {
		svc := answering(reply(201, ""))
		st := memstore.New(nil)
		require.NoError(t, call(t, open(t, st, "w", svc.target(receipt.Contract{})), "POST https://ada:"+secret+"@bank.example/a", "{}"))
		_, password, _ := svc.received()[0].BasicAuth()
		require.Equal(t, secret, password)
		require.NotContains(t, logText(t, st), secret)
	})
	listed := receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", SecretFields: []string{"routing_key"}}}
	for name, row := range map[string]struct {
		line, body string
		header     []string
		auth       func(*http.Request) error
	}{
		"header": {"POST /a", "", []string{"X-Tenant-Key", secret}, intentlog.HeaderAuth("X-Tenant-Key", secret)},
		"query":  {"POST /a?key=" + secret, "", nil, func(r *http.Request) error { r.URL.RawQuery = "key=" + secret; return nil }},
		"field":  {"POST /a", `{"a":1, "routing_key":"` + secret + `"}`, asJSON, intentlog.BodyField("routing_key", secret)},
	} {
		runBubble(t, "recovery/"+name, func(t *testing.T) {
			svc := answering(reply(429, ""), reply(201, ""))
			st := memstore.New(nil)
			target := svc.target(listed)
			target.Auth = intentlog.Bearer("x") // it sets another name
			w := open(t, st.Reopen(), "w", target)
			require.Equal(t, "unsent: throttled", outcomeOf(call(t, w, row.line, row.body, row.header...)))
			require.Equal(t, row.body, svc.received()[0].body)
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Equal(t, "unsent: missing_credentials", recorded(t, w))
			require.Len(t, svc.received(), 1)

			target.Auth = row.auth
			_, err = open(t, st.Reopen(), "next", target).RunOnce(t.Context())
			require.NoError(t, err)
			require.Equal(t, "confirmed", recorded(t, w))
			last := svc.received()[1]
			require.Contains(t, fmt.Sprint(last.URL, last.Header, last.body), secret)
			require.NotContains(t, logText(t, st), secret)
		})
	}
	for name, row := range map[string]struct{ contentType, body string }{
		"nested":         {"application/json", `{"event":[{"routing_key":"` + secret + `"}]}`},
		"other_case":     {"application/json", `{"Routing_Key":"` + secret + `"}`},
		"escaped":        {"application/json", `{"a":{"routing\u005fkey":"` + secret + `"}}`},
		"json_in_string": {"application/json", `{"a":"{\"routing_key\":\"` + secret + `\"}"}`},
		"nested_in_form": {"application/x-www-form-urlencoded", "event%5Brouting_key%5D=" + secret},
		"json_as_text":   {"text/plain", `{"routing_key":"` + secret + `"}`},
		"xml":            {"application/xml", "<e><routing_key>" + secret + "</routing_key></e>"},
		"multipart":      {"multipart/form-data; boundary=b", "--b\r\nContent-Disposition: form-data; name=\"routing_key\"\r\n\r\n" + secret + "\r\n--b--"},
	} {
		runBubble(t, "refused/"+name, func(t *testing.T) {
			svc := answering(reply(201, ""))
			st := memstore.New(nil)
			w := open(t, st, "w", svc.target(listed))
			in := intent.POST("bank", "/a", []byte(row.body)).WithHeader("Content-Type", row.contentType)
			_, byDo := w.Do(t.Context(), "order", "charge", in)
			for _, err := range []error{byDo, w.Enqueue(t.Context(), "order", "charge", in), call(t, w, "POST /a", row.body, "Content-Type", row.contentType)} {
				require.ErrorIs(t, err, intent.ErrInvalid)
			}
			require.Empty(t, logText(t, st))
		})
	}
	runBubble(t, "by_Do", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(reply(201, "")).target(listed))
		_, err := w.Do(t.Context(), "order", "charge", intent.POST("bank", "/a", map[string]string{"routing_key": secret}))
		require.ErrorIs(t, err, intent.ErrInvalid)
		_, err = w.Do(t.Context(), "order", "charge", intent.POST("bank", "/a", map[string]string{"text": "the routing_key is wrong"}))
		require.NoError(t, err)
	})
}

// The outcome doesn't wait for a reader, whatever the size and the kind of the response.
func TestCallResponseNotRead(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		contentType string
		size        int
	}{
		"300KB":        {"application/octet-stream", 300 << 10},
		"40MB":         {"application/octet-stream", 40 << 20},
		"stream/300KB": {"text/event-stream", 300 << 10},
		"stream/40MB":  {"text/event-stream", 40 << 20},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", answering(reply(200, strings.Repeat("x", row.size), "Content-Type", row.contentType)).target(receipt.Contract{}))
			require.NoError(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
				err := postUnread(ctx, w, bankURL)
				time.Sleep(10 * time.Second)
				require.Equal(t, "confirmed", recorded(t, w))
				return err
			}))
		})
	}
}

// A reader that is slow gets all of a response that is too long to keep.
func TestCallLongResponseReadSlowly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size = 40 << 20
		w := open(t, memstore.New(nil), "w", answering(reply(200, strings.Repeat("x", size))).target(receipt.Contract{}))
		require.NoError(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			resp, err := w.ClientFor(ctx).Post(bankURL, "", strings.NewReader("{}"))
			require.NoError(t, err)
			defer resp.Body.Close()
			var read, n int64
			for ; err == nil; time.Sleep(time.Second) {
				n, err = io.CopyN(io.Discard, resp.Body, 1<<20)
				read += n
			}
			require.Equal(t, io.EOF, err)
			require.EqualValues(t, size, read)
			return nil
		}))
	})
}

// With StreamEnd "-", the headers are the receipt, and the stream may go on for ever.
func TestCallEndlessStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var request context.Context
		svc := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
			resp := status(200, "Content-Type", "text/event-stream")
			request = r.Context()
			resp.Body = io.NopCloser(&zeros{})
			return resp, nil
		}}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{StreamEnd: "-"}}))
		var resp *http.Response
		require.NoError(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) (err error) {
			resp, err = w.ClientFor(ctx).Post(bankURL, "", strings.NewReader("{}"))
			return err
		}))
		require.Equal(t, "confirmed", recorded(t, w))
		require.NoError(t, request.Err())
		require.NoError(t, resp.Body.Close())
		require.Error(t, request.Err())
	})
}

// Some SDKs return no error for a refusal, and the status in a field.
func TestCallSDKHidesRefusal(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400}}})
	pay.Next(intenttest.Respond(400, "bad"))
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
	a := callSDK(t.Context(), w, "mail", pay.URL(), "{}")
	require.NoError(t, a.sdk)
	require.ErrorIs(t, a.err, intentlog.ErrNoEffect)
}

// The function ignores an error, and nothing was sent.
func TestCallErrorIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		body   string
		before func(*worker.Worker, string)
	}{
		"worker_closed": {"x", func(w *worker.Worker, _ string) { _ = w.Close() }},
		"too_long":      {strings.Repeat("x", intent.MaxPayload+1), func(*worker.Worker, string) {}},
		"mismatch": {"x", func(w *worker.Worker, url string) {
			_ = w.Call(context.Background(), "order", "mail", anyPOST, postUnchecked(w, url, "/other"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, receipt.Contract{})
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
			require.Error(t, w.Call(t.Context(), "order", "mail", anyPOST, func(ctx context.Context) error {
				c.before(w, pay.URL())
				before := pay.Requests()
				_, _, _, err := post(ctx, w.Client(), pay.URL()+"/mails", c.body)
				require.Error(t, err)
				require.Equal(t, before, pay.Requests())
				return nil
			}))
		})
	}
}

type goexitTransport struct{}

func (goexitTransport) RoundTrip(*http.Request) (*http.Response, error) {
	runtime.Goexit()
	return nil, nil
}

// User code can end its goroutine, as t.Fatal does.
func TestCallTransportGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "http://bank.example", Transport: goexitTransport{}})
		require.Error(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			_, err := w.ClientFor(ctx).Post("http://bank.example/", "", strings.NewReader("{}"))
			return err
		}))
	})
}

// postUnchecked returns an SDK call that sends one request to each path and ignores the
// status, as a plain http.Client does.
func postUnchecked(w *worker.Worker, base string, paths ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, p := range paths {
			if _, _, _, err := post(ctx, w.Client(), base+p, "to "+p); err != nil {
				return err
			}
		}
		return nil
	}
}

// An SDK encodes its retry anew, with another timestamp. The first attempt took effect.
func TestCallRetryWithDifferentBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sends atomic.Int32
		left := make(chan struct{})
		const url = "https://pay.example"
		w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: url, Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			if sends.Add(1) == 1 {
				<-left
			}
			return status(200), nil
		})}}})
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			_, _, _, err := post(short, w.Client(), url, `{"amount":1,"time":1}`)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			close(left)
			_, _, _, err = post(ctx, w.Client(), url, `{"amount":1,"time":2}`)
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.EqualValues(t, 1, sends.Load())
	})
}

// Generated clients write header names as the API's document spells them.
func TestCallLowercaseKeyHeader(t *testing.T) {
	var mu sync.Mutex
	var keys []string
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, r.Header.Values("Idempotency-Key")...)
		if len(keys) == 1 {
			rw.WriteHeader(http.StatusInternalServerError) // and the effect exists
		}
	}))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL, Contract: receipt.Contract{KeyTTL: time.Hour}}}})
	require.NoError(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL, strings.NewReader("x"))
		require.NoError(t, err)
		req.Header["idempotency-key"] = []string{"sdk-1"}
		resp, err := w.Client().Do(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}))
	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, []string{"order/charge"}, slices.Compact(keys))
}

// The first attempt ends while it waits for the job, and nothing of it is recorded.
func TestCallAfterUnrecordedAttempt(t *testing.T) {
	var charges atomic.Int32
	arrived := make(chan struct{})
	done := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-done
			return
		}
		charges.Add(1)
	}))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL}}})
	var wg sync.WaitGroup
	wg.Go(func() { _ = w.Call(t.Context(), "order", "other", anyPOST, postUnchecked(w, srv.URL, "/slow")) })
	<-arrived
	_ = w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, _, _, err := post(short, w.Client(), srv.URL, "time=1")
		require.Error(t, err)
		close(done)
		wg.Wait()
		_, _, _, err = post(ctx, w.Client(), srv.URL, "time=2")
		require.NoError(t, err)
		_, _, _, err = post(ctx, w.Client(), srv.URL, "time=2")
		require.ErrorIs(t, err, intentlog.ErrActionReused)
		return nil
	})
	require.EqualValues(t, 1, charges.Load())
}

// Some SDKs retry a 429 without limit.
func TestCallEndlessSDKRetries(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	for range 100 {
		pay.Next(intenttest.Respond(429, "later"))
	}
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
	asked := 0
	err := w.Call(t.Context(), "order-1", "charge", anyPOST, func(ctx context.Context) (err error) {
		for status := 429; status == 429 && asked < 100; asked++ {
			status, _, _, err = post(ctx, w.Client(), pay.URL(), "a")
		}
		return err
	})
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	require.Greater(t, asked, 11, "the Kubernetes client makes eleven attempts before it returns its own error")
	require.Less(t, asked, 100)
	require.Equal(t, asked, pay.Requests())
}

func TestCallBodyTooLarge(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	target := pay.Target()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	again := func(ctx context.Context, name, body string) error {
		return w.Call(ctx, "order-1", name, anyPOST, func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, pay.URL()+"/charges",
				io.MultiReader(strings.NewReader(body))) // unknown length
			require.NoError(t, err)
			resp, err := w.Client().Do(req)
			if err == nil {
				err = resp.Body.Close()
			}
			return err
		})
	}
	tooLong := strings.Repeat("x", intent.MaxPayload+1)
	require.NoError(t, again(t.Context(), "charge", "1"))
	require.ErrorIs(t, again(t.Context(), "other", tooLong), intentlog.ErrNoEffect)

	err := again(t.Context(), "charge", tooLong)
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	err = again(ended, "charge", "1")
	require.ErrorIs(t, err, context.Canceled)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Len(t, pay.Effects(), 1)
}

// An SDK fails on the empty response of an action that an operator confirmed. The caller
// learns why.
func TestCallAfterOperatorConfirmed(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
	parse := func(ctx context.Context) error {
		_, _, text, err := post(ctx, w.Client(), pay.URL(), "1")
		if err == nil && text == "" {
			err = errors.New("no JSON")
		}
		if err != nil {
			return errors.New("SDK: " + err.Error())
		}
		return nil
	}
	pay.Next(intenttest.LoseResponse)
	held, ok := errors.AsType[*intentlog.HeldError](w.Call(t.Context(), "order-1", "charge", anyPOST, parse))
	require.True(t, ok)
	require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
	err := w.Call(t.Context(), "order-1", "charge", anyPOST, parse)
	require.ErrorIs(t, err, receipt.ErrNoBody)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Equal(t, 1, pay.Requests())
}

func TestCallOversizedResponse(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	sends := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		sends++
		fmt.Fprint(w, long)
	}))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL, Contract: keysForHour}}})
	a := callSDK(t.Context(), w, "answer", srv.URL, "{}")
	require.NoError(t, a.err)
	require.Equal(t, long, a.text)
	a = callSDK(t.Context(), w, "answer", srv.URL, "{}")
	require.Equal(t, 200, a.status, "the effect exists")
	require.ErrorIs(t, a.err, receipt.ErrNoBody)
	require.True(t, intentlog.IsPermanent(a.err))
	require.Equal(t, 1, sends)
}

func TestCallLongResponseWithinMaxResponse(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	pay := intenttest.NewService(t, keysForHour)
	pay.Body = func(int) string { return long }
	target := pay.Target()
	target.MaxResponse = int64(len(long))
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	for range 2 {
		a := callSDK(t.Context(), w, "charge", pay.URL(), "{}")
		require.NoError(t, a.err)
		require.Equal(t, long, a.text)
	}
	require.Equal(t, 1, pay.Requests())
}

func TestCallOversizedRefusal(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusPaymentRequired)
		fmt.Fprint(w, strings.Repeat("x", 300<<10))
	}))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}}}})
	require.NoError(t, callSDK(t.Context(), w, "charge", srv.URL, "{}").sdk)
	a := callSDK(t.Context(), w, "charge", srv.URL, "{}")
	require.Equal(t, 402, a.status)
	require.Equal(t, "rejected", a.outcome)
	require.ErrorContains(t, a.sdk, "the body of the response isn't recorded")
	require.NotErrorIs(t, a.err, receipt.ErrNoBody, "that would say that the effect exists")
	require.ErrorIs(t, a.err, intentlog.ErrNoEffect)
}

// The caller wants to read the stream after Call, and perhaps never does.
func TestCallReturnsOpenStream(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "text/event-stream")
		for i := range 5 {
			fmt.Fprintf(rw, "data: %d\n\n", i)
		}
	}))
	defer srv.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL}}})
	var resp *http.Response
	require.NoError(t, w.Call(t.Context(), "order", "ask", anyPOST, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL, strings.NewReader("x"))
		require.NoError(t, err)
		resp, err = w.Client().Do(req)
		return err
	}))
	require.NoError(t, resp.Body.Close())
	r, err := w.Receipt(t.Context(), "order", "ask")
	require.NoError(t, err)
	require.Contains(t, string(r.Body), "data: 4")
}

// streamTransport responds with a short stream.
type streamTransport struct{}

func (streamTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}},
		Body: io.NopCloser(strings.NewReader("data: hello\n\n")), Request: r,
	}, nil
}

func TestCallStreamNeverRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", (&fakeService{}).target(keysForDay), func(o *worker.Options) {
			o.Targets["bot"] = intentlog.Target{Base: "http://bot.test", Contract: keysForDay, Transport: streamTransport{}}
		})
		go func() {
			_ = w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
				_, err := w.ClientFor(ctx).Post("http://bot.test/", "", strings.NewReader("{}")) // never read or closed
				return err
			})
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// An SDK retries a request whose response was truncated or ended with an error. A
// lookup has confirmed the effect in the meantime.
func TestCallBrokenStream(t *testing.T) {
	for name, row := range map[string]struct {
		media string
		end   func(http.ResponseWriter)
		err   error
	}{
		"truncated": {"text/event-stream", func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, io.ErrUnexpectedEOF},
		"grpc_unavailable": {"application/grpc", func(w http.ResponseWriter) {
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "14")
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var effects atomic.Int32
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				effects.Add(1)
				w.Header().Set("Content-Type", row.media)
				_, _ = io.WriteString(w, "data: hel")
				_ = http.NewResponseController(w).Flush()
				row.end(w)
			}))
			defer srv.Close()
			contract := receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return &receipt.Receipt{Reference: "chat-1", StatusCode: 200, Body: []byte("data: hello\n\n")}, nil
			}}
			contract.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: srv.URL, Contract: contract})
			ask := func(ctx context.Context) (string, error) {
				req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL+"/chats", strings.NewReader(`{"say":"hello"}`))
				require.NoError(t, err)
				resp, err := w.Client().Do(req)
				if err != nil {
					return "", err
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				return string(body), err
			}
			err := w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
				said, err := ask(ctx)
				require.ErrorIs(t, err, row.err)
				require.Equal(t, "data: hel", said)
				_, err = ask(ctx)
				require.NoError(t, err, "the response is replayed from the log")
				_, err = ask(ctx)
				require.ErrorIs(t, err, intentlog.ErrActionReused, "the SDK already has the response")
				return nil
			})
			require.ErrorIs(t, err, intentlog.ErrActionReused)
			require.EqualValues(t, 1, effects.Load())
		})
	}
}

// slowStream returns a worker whose service starts a stream after one second and ends it
// after two, and the number of requests that the service has received.
func slowStream(t *testing.T) (*worker.Worker, *atomic.Int32) {
	var sent atomic.Int32
	return open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bot.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		sent.Add(1)
		time.Sleep(time.Second)
		r, w := io.Pipe()
		go func() {
			_, _ = io.WriteString(w, "data: hello\n\n")
			time.Sleep(time.Second)
			_ = w.Close()
		}()
		resp := status(200, "Content-Type", "text/event-stream")
		resp.Body = r
		resp.ContentLength = -1
		return resp, nil
	})}), &sent
}

// postUnread sends a request, and neither reads nor closes the response.
func postUnread(ctx context.Context, w *worker.Worker, url string) error {
	_, err := w.ClientFor(ctx).Post(url, "text/plain", strings.NewReader(url))
	return err
}

func TestCallFunctionReturned(t *testing.T) {
	for name, url := range map[string]string{"late_request": "https://bot.example/late", "late_unknown_target": "https://other.example/late"} {
		runBubble(t, name, func(t *testing.T) {
			w, sent := slowStream(t)
			late := make(chan error, 1)
			require.NoError(t, w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
				err := postUnread(ctx, w, "https://bot.example/chat")
				go func() { // while Call waits for the end of the stream
					time.Sleep(100 * time.Millisecond)
					ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
					defer cancel()
					late <- postUnread(ctx, w, url)
				}()
				return err
			}))
			require.Error(t, <-late)
			require.Equal(t, int32(1), sent.Load())
		})
	}
	runBubble(t, "stream_opens_later", func(t *testing.T) {
		w, _ := slowStream(t)
		start := time.Now()
		require.NoError(t, w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
			go func() { _ = postUnread(ctx, w, "https://bot.example/chat") }()
			time.Sleep(100 * time.Millisecond)
			return nil
		}))
		require.Equal(t, 2*time.Second, time.Since(start))
	})
	runBubble(t, "mismatch_found_later", func(t *testing.T) {
		log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			time.Sleep(time.Second)
			return nil, nil
		}})
		w := open(t, log, "w", intentlog.Target{Base: "https://bot.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			return status(201), nil
		})})
		require.NoError(t, w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
			return postUnread(ctx, w, "https://bot.example/first")
		}))
		require.ErrorIs(t, w.Call(t.Context(), "order", "chat", anyPOST, func(ctx context.Context) error {
			go func() { _ = postUnread(ctx, w, "https://bot.example/other") }()
			time.Sleep(100 * time.Millisecond)
			return nil
		}), intentlog.ErrMismatch)
	})
	runBubble(t, "context_ends_after_success", func(t *testing.T) {
		w, _ := slowStream(t)
		for job := range strings.SplitSeq("abcdefghijklmnopqrst", "") { // a select chooses at random
			ctx, cancel := context.WithCancel(t.Context())
			require.NoError(t, w.Call(ctx, job, "chat", anyPOST, func(ctx context.Context) error {
				defer cancel()
				_, _, _, err := post(ctx, w.Client(), "https://bot.example/chat", "x")
				return err
			}))
		}
	})
}

func TestClient(t *testing.T) {
	held := func(err error) bool { return errors.As(err, new(*intentlog.HeldError)) }
	done := func(err error) bool { return err == nil }
	for name, row := range map[string]struct {
		contract receipt.Contract
		faults   []intenttest.Fault
		calls    int
		status   int // of the last call; 0: the SDK got an error
		outcome  string
		is       func(error) bool // what Worker.Call returned
		effects  int
		requests int
	}{
		"success":                  {calls: 1, status: 200, outcome: "confirmed", is: done, effects: 1, requests: 1},
		"repeated":                 {calls: 2, status: 200, outcome: "confirmed", is: done, effects: 1, requests: 1},
		"lost_response/key_kept":   {contract: keysForHour, faults: []intenttest.Fault{intenttest.LoseResponse}, calls: 1, status: 200, outcome: "confirmed", is: done, effects: 1, requests: 2},
		"lost_response/no_key":     {faults: []intenttest.Fault{intenttest.LoseResponse}, calls: 2, is: held, effects: 1, requests: 1},
		"unclear_refusal":          {faults: []intenttest.Fault{intenttest.Respond(422, "no")}, calls: 1, status: 422, outcome: "held", is: held, requests: 1},
		"unclear_refusal/repeated": {faults: []intenttest.Fault{intenttest.Respond(422, "no")}, calls: 2, status: 422, outcome: "held", is: held, requests: 1},
		"final_refusal/repeated": {
			contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}, faults: []intenttest.Fault{intenttest.Respond(402, "declined")},
			calls: 2, status: 402, outcome: "rejected", is: intentlog.IsPermanent, requests: 1,
		},
		"lost_response/then_refused": {
			contract: keysForHour, faults: []intenttest.Fault{intenttest.LoseResponse, intenttest.Respond(400, "no")}, calls: 1, is: held, effects: 1, requests: 2,
		},
		"throttled":          {faults: []intenttest.Fault{intenttest.Respond(429, "later")}, calls: 1, status: 429, outcome: "held", is: held, requests: 1},
		"throttled/repeated": {faults: []intenttest.Fault{intenttest.Respond(429, "later")}, calls: 2, status: 200, outcome: "confirmed", is: done, effects: 1, requests: 2},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, row.contract)
			pay.Next(row.faults...)
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
			var a sdkResult
			for range row.calls {
				a = callSDK(t.Context(), w, "charge", pay.URL()+"/charges", "a=1")
			}
			require.Equal(t, row.status, a.status, "%v", a.sdk)
			require.Equal(t, row.outcome, a.outcome)
			require.True(t, row.is(a.err), "%v", a.err)
			require.Len(t, pay.Effects(), row.effects)
			require.Equal(t, row.requests, pay.Requests())
		})
	}
}

func TestClientOutsideCall(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	target := pay.Target()
	target.Contract.HTTP.NoEffect = []string{"/search"}
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	_, _, _, err := post(t.Context(), w.Client(), pay.URL()+"/charges", "")
	require.ErrorIs(t, err, intentlog.ErrUnexpectedRequest)
	require.ErrorContains(t, err, "Worker.Call")
	require.ErrorIs(t, callSDK(t.Context(), w, "charge", "http://127.0.0.1:1/charges", "").err, intentlog.ErrUnexpectedRequest)

	status, outcome, _, err := post(t.Context(), w.Client(), pay.URL()+"/search?q=1", "")
	require.NoError(t, err)
	require.Equal(t, 200, status)
	require.Empty(t, outcome)
	resp, err := w.Client().Get(pay.URL() + "/charges")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
}

func TestClientFor(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": pay.Target()}})
	ctx, cancel := context.WithCancel(t.Context())
	err := w.Call(ctx, "order-1", "sms", anyPOST, func(ctx context.Context) error {
		c := w.ClientFor(ctx)
		resp, err := c.PostForm(pay.URL()+"/messages", url.Values{"To": {"1"}})
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		cancel()
		_, err = c.Get(pay.URL() + "/messages")
		return err
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Len(t, pay.Effects(), 1)
	require.Equal(t, "order-1/sms", pay.Effects()[0].Key)
}

// The SDK's own client would follow a redirect without the key, or treat it as success.
func TestClientRedirect(t *testing.T) {
	for name, row := range map[string]struct {
		status int
		to     string
		paths  []string
	}{
		"307_same_service":  {307, "/v2/charges?a=b", []string{"/v1/charges", "/v2/charges?a=b"}},
		"308_same_service":  {308, "/v2/charges", []string{"/v1/charges", "/v2/charges"}},
		"307_other_service": {307, "http://127.0.0.1:1/charges", []string{"/v1/charges"}},
		"307_loop":          {307, "/v1/charges", []string{"/v1/charges"}},
		"302_login_page":    {302, "/login", []string{"/v1/charges"}},
		"303_result":        {303, "/result", []string{"/v1/charges"}},
	} {
		t.Run(name, func(t *testing.T) {
			var paths []string
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				paths = append(paths, r.URL.RequestURI())
				if r.Method != http.MethodPost || string(body) != "a=1" || r.Header.Get("Idempotency-Key") != "order-1/charge" || r.Header.Get("Authorization") != "Bearer x" {
					w.WriteHeader(http.StatusTeapot)
				} else if r.URL.Path == "/v1/charges" {
					w.Header().Set("Location", row.to)
					w.WriteHeader(row.status)
				}
			}))
			defer srv.Close()
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: srv.URL, Auth: intentlog.Bearer("x")})
			a := callSDK(t.Context(), w, "charge", srv.URL+"/v1/charges", "a=1")
			require.Equal(t, row.paths, paths)
			if len(paths) == 2 {
				require.NoError(t, a.err)
				require.Equal(t, 200, a.status)
				return
			}
			require.True(t, isHeld(a.sdk), "the SDK gets an error: %v", a.sdk)
			require.True(t, isHeld(a.err))
		})
	}
}

// statusTransport is a transport whose responses have only a status.
type statusTransport int

func (b statusTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(b)}, nil
}

func TestClientStatusOnlyResponse(t *testing.T) {
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": {Base: "http://pay.test", Transport: statusTransport(204)}}})
	a := callSDK(t.Context(), w, "charge", "http://pay.test", "{}")
	require.NoError(t, a.err)
	require.Equal(t, 204, a.status)
	require.Equal(t, "confirmed", a.outcome)
}

type hangingTransport struct{}

func (hangingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, req.Context().Err()
}

func TestClientIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := intentlog.Target{Base: "https://pay.example", Transport: hangingTransport{}}
		w := open(t, memstore.New(nil), "w", target)
		err := callSDK(t.Context(), w, "charge", "https://pay.example/charges", "{}").sdk
		require.ErrorContains(t, err, "no data from the service for 10m")
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	})
}

func TestCallErrorOmitsPassword(t *testing.T) {
	const address = "https://ann:hunter2@pay.example/charges"
	w := intenttest.Open(t, nil)
	for _, request := range []intent.Pattern{intent.Match("payments", "POST "+address), intent.Match(address, "POST /charges")} {
		err := w.Call(t.Context(), "order", "charge", request, func(context.Context) error { return nil })
		require.ErrorContains(t, err, "https://")
		require.NotContains(t, err.Error(), "hunter2")
	}
}
