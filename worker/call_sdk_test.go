package worker_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const formType = "application/x-www-form-urlencoded"

// Amazon SNS posts every operation to one URL and names it in a form field.
func TestCallMatchesFormField(t *testing.T) {
	const check, publish = "Action=CheckIfPhoneNumberIsOptedOut&phoneNumber=555-0100", "Action=Publish&Message=hello"
	request := intent.Match("bank", "POST /?Action=Publish")
	sendAll := func(w *worker.Worker, bodies ...string) error {
		return w.Call(t.Context(), "order", "charge", request, func(ctx context.Context) error {
			for _, body := range bodies {
				if err := send(ctx, w, "POST /", body, "Content-Type", formType); err != nil {
					return err
				}
			}
			return nil
		})
	}
	svc := answering(reply(200, "{}"))
	st := memstore.New(nil)

	err := sendAll(open(t, st.Reopen(), "a", svc.target(receipt.Contract{})), check, publish)
	require.ErrorIs(t, err, intentlog.ErrUnexpectedRequest, "an undeclared read must not become the action")
	require.ErrorContains(t, err, `POST / (parameter Action="CheckIfPhoneNumberIsOptedOut") doesn't match "POST /?Action=Publish"`)
	require.NotContains(t, err.Error(), "555")
	require.Empty(t, svc.received())

	declared := receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /?Action=Check{what}"}}}
	w := open(t, st.Reopen(), "b", svc.target(declared))
	require.NoError(t, sendAll(w, check, publish))
	require.NoError(t, sendAll(w, check, publish))
	var bodies []string
	for _, r := range svc.received() {
		bodies = append(bodies, r.body)
	}
	require.Equal(t, []string{check, publish, check}, bodies)

	// Without a request, the pattern is compared with the recorded form.
	require.NoError(t, sendAll(w))
	request = intent.Match("bank", "POST /?Action=Subscribe")
	err = sendAll(w)
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.ErrorContains(t, err, `Action="Publish"`)

	// An effect can't pass as a read by naming both operations, or by hiding one of them.
	for _, err := range []error{
		send(t.Context(), w, "POST /?Action=CheckIt", publish, "Content-Type", formType),
		send(t.Context(), w, "POST /?Action=CheckIt", "compressed", "Content-Type", formType, "Content-Encoding", "gzip"),
		send(t.Context(), w, "POST /", check+strings.Repeat("0", intent.MaxPayload)+"&"+publish, "Content-Type", formType),
	} {
		require.ErrorIs(t, err, intentlog.ErrUnexpectedRequest)
		require.ErrorContains(t, err, `"POST /?Action=Check{what}"`)
	}
	require.Len(t, svc.received(), 3)
}

// A contract's promises never depend on a form field, which not every reader of the log can parse.
func TestEndpointsIgnoreFormFields(t *testing.T) {
	c := receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /?Action=Publish"}, Repeatable: true}}}
	require.True(t, c.EndpointOf(intent.POST("sns", "/?Action=Publish", nil)).Repeatable)
	require.False(t, c.EndpointOf(intent.POST("sns", "/", []byte("Action=Publish")).WithHeader("Content-Type", formType)).Repeatable)
}

func TestCallRefusalShowsWhatWasCompared(t *testing.T) {
	target := answering(reply(200, "")).target(receipt.Contract{})
	target.Base += "/s3cr3t"
	w := open(t, memstore.New(nil), "w", target)
	call := func(line string) error {
		return w.Call(t.Context(), "order", "charge", intent.Match("bank", "POST / X-Op:Send"), func(ctx context.Context) error {
			_ = send(ctx, w, line, "", "X-Op", "Delete")
			return nil
		})
	}
	require.ErrorContains(t, call("POST /s3cr3t/"), `POST / (header X-Op="Delete") doesn't match "POST / X-Op:Send"`)

	err := call("POST https://other.example/s3cr3t/")
	for _, part := range []string{"https://other.example", `target "bank" (at https://bank.example)`, "Target.Base"} {
		require.ErrorContains(t, err, part)
	}
	require.NotContains(t, err.Error(), "s3cr3t")
}

func TestCallWarnsOfDifferentCredentials(t *testing.T) {
	rotating := func(r *http.Request) error {
		r.Header.Set("Authorization", "Bearer fresh")
		return nil
	}
	for name, row := range map[string]struct {
		auth     func(*http.Request) error
		body     string
		warnings int
		action   string // the Authorization header of the action
	}{
		"live_key":    {intentlog.Bearer("sk_live"), "", 1, "Bearer sk_live"},
		"same_key":    {intentlog.Bearer("sk_test"), "", 0, "Bearer sk_test"},
		"basic":       {intentlog.BasicAuth("sk_live", ""), "", 1, "Basic c2tfbGl2ZTo="},
		"rotating":    {rotating, "", 0, "Bearer fresh"},
		"other_field": {intentlog.BodyField("token", "sk_live"), "token=sk_test&a=1", 1, "Bearer sk_test"},
		"same_field":  {intentlog.BodyField("token", "sk_test"), "token=sk_test&a=1", 0, "Bearer sk_test"},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			target := svc.target(receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"token"}}})
			target.Auth = row.auth
			var logged bytes.Buffer
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
				// FindTarget builds the target anew for each call, and it must still warn only
				// once.
				o.Targets = nil
				o.FindTarget = func(context.Context, string) (intentlog.Target, error) { return target, nil }
				o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
			})

			header := []string{"Authorization", "Bearer sk_test", "Content-Type", formType}
			for _, job := range []string{"order-1", "order-2"} {
				require.NoError(t, w.Call(t.Context(), job, "charge", anyPOST, func(ctx context.Context) error {
					return errors.Join(send(ctx, w, "GET /customers", "", header...), send(ctx, w, "POST /charges", "b=1&"+row.body, header...))
				}))
			}
			require.NoError(t, w.Close())

			require.Equal(t, "Bearer sk_test", svc.received()[0].Header.Get("Authorization"))
			require.Equal(t, row.action, svc.received()[1].Header.Get("Authorization"))
			require.Equal(t, row.warnings, strings.Count(logged.String(), "Options.FindTarget"))
			require.NotContains(t, logged.String(), "sk_")
		})
	}
}

// slack-go sends its token in the form, and the worker replaces it with the bearer token from Auth.
func TestCallWarnsOfDifferentBearerField(t *testing.T) {
	for token, warnings := range map[string]int{"xoxb-live": 0, "xoxb-test": 1} {
		runBubble(t, token, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			target := svc.target(receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"token"}, BearerField: "token"}})
			target.Auth = intentlog.Bearer("xoxb-live")
			var logged bytes.Buffer
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })

			require.NoError(t, callSDK(t.Context(), w, "post", bankURL+"/chat.postMessage", "text=hi&token="+token, "Content-Type", formType).err)
			require.NoError(t, w.Close())
			require.Contains(t, svc.received()[0].body, "token=xoxb-live")
			require.Equal(t, warnings, strings.Count(logged.String(), "Options.FindTarget"))
		})
	}
}

// An object from a webhook or a lookup reaches the SDK only if the contract vouches for its shape.
func TestCallNeverGetsSubstitute(t *testing.T) {
	const paid, failed = `{"id":"po_1","status":"paid"}`, `{"id":"po_1","status":"failed"}`
	for _, by := range []string{"webhook", "lookup", "operator", "failure_webhook"} {
		for shape, isResponse := range map[string]func(receipt.Request, []byte) bool{
			"undeclared": nil,
			"different":  func(receipt.Request, []byte) bool { return false },
			"panic":      func(receipt.Request, []byte) bool { panic("oops") },
			"same":       func(receipt.Request, []byte) bool { return true },
		} {
			runBubble(t, by+"/"+shape, func(t *testing.T) {
				c := receipt.Contract{
					Reference:   "id",
					ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "failed": receipt.ErrRejected}),
					HTTP:        receipt.HTTP{ObjectIsResponse: isResponse},
				}
				if by == "lookup" {
					c.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
						return &receipt.Receipt{Body: []byte(paid)}, nil
					}
				}
				svc := answering(nil)
				w := open(t, memstore.New(nil), "w", svc.target(c))
				var got string
				call := func() error {
					return w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
						_, _, got, _ = post(ctx, w.Client(), bankURL, "1") // This SDK ignores errors.
						return nil
					})
				}

				err := call()
				switch by {
				case "webhook":
					require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(paid)))
				case "failure_webhook":
					require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(failed)))
				case "operator":
					held, _ := errors.AsType[*intentlog.HeldError](err)
					require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
				}

				err = call()
				require.Len(t, svc.received(), 1)
				switch {
				case by == "failure_webhook":
					require.ErrorIs(t, err, intentlog.ErrNoEffect)
					require.NotErrorIs(t, err, receipt.ErrNoBody)
					require.Empty(t, got)
				case shape == "same" && by != "operator":
					require.NoError(t, err)
					require.Equal(t, paid, got)
				default:
					require.ErrorIs(t, err, receipt.ErrNoBody)
					require.NotErrorIs(t, err, intentlog.ErrNoEffect)
					require.Empty(t, got)
					require.Equal(t, "confirmed", recorded(t, w))
				}
			})
		}
	}
}

// stalledBody blocks in both Read and Close until it is released.
type stalledBody struct{ released chan struct{} }

func (b stalledBody) Read([]byte) (int, error) { return 0, errors.Join(b.Close(), io.ErrClosedPipe) }

func (b stalledBody) Close() error {
	<-b.released
	return nil
}

func TestCallBodyNeverEnds(t *testing.T) {
	for name, row := range map[string]struct{ path, contentType string }{
		"action":         {"/charges", "text/plain"},
		"form":           {"/charges", formType},
		"unexpected":     {"/other", "text/plain"},
		"signed_by_Auth": {"/search", "application/json"},
	} {
		for _, client := range []string{"Client", "ClientFor"} {
			runBubble(t, name+"/"+client, func(t *testing.T) {
				body := stalledBody{make(chan struct{})}
				defer close(body.released)
				svc := answering(reply(200, "{}"))
				target := svc.target(receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /search"}}})
				target.Auth = intentlog.BodyField("token", "x")
				w := open(t, memstore.New(nil), "w", target)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				start := time.Now()
				err := w.Call(ctx, "order", "charge", intent.Match("bank", "POST /charges"), func(ctx context.Context) error {
					if client == "ClientFor" {
						_, _ = w.ClientFor(ctx).Post(bankURL+row.path, row.contentType, body)
						return nil
					}
					req, _ := http.NewRequestWithContext(ctx, http.MethodPost, bankURL+row.path, body)
					req.Header.Set("Content-Type", row.contentType)
					_, _ = w.Client().Do(req)
					return nil
				})

				require.Equal(t, time.Second, time.Since(start))
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.NotErrorIs(t, err, intentlog.ErrNoEffect)
				require.Equal(t, name == "unexpected", intentlog.IsPermanent(err))
				require.Empty(t, svc.received())
			})
		}
	}
}

// http.Transport itself waits for a blocked body, even after the request's context has ended.
func TestCallForwardedBodyNeverEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	body := stalledBody{make(chan struct{})}
	defer close(body.released)
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	defer srv.Close()

	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: srv.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"/search"}}}})
	err := w.Call(ctx, "order", "charge", anyPOST, func(ctx context.Context) error {
		_, err := w.ClientFor(ctx).Post(srv.URL+"/search", "text/plain", io.MultiReader(strings.NewReader("x"), body))
		return err
	})
	require.ErrorIs(t, err, context.Canceled)
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("oops") }

// The body is read on another goroutine, where a panic would end the process.
func TestCallBodyPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(nil).target(receipt.Contract{}))
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			_, err := w.ClientFor(ctx).Post(bankURL, formType, panickingReader{})
			return err
		})
		require.ErrorContains(t, err, "panicked: oops")
	})
}
