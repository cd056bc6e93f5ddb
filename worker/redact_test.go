package worker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// apiKey has characters that URLs and JSON escape. The tests look for keyPart, which survives that.
const (
	keyPart = "51Hq7Zk2"
	apiKey  = "sk_live_" + keyPart + "/Vb+9rT4mXw"
)

// startEcho starts a service that answers with the given status, and repeats the whole request.
func startEcho(t *testing.T, status func(*http.Request) int) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, password, _ := r.BasicAuth()
		seen := fmt.Sprint(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), password, r.Header.Get("X-Acme"), r.RequestURI, string(body))

		w.Header().Set("X-Error-Detail", seen)
		w.WriteHeader(status(r))
		_ = json.NewEncoder(w).Encode(map[string]string{"message": r.Header.Get("Padding") + "you sent " + seen})
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// everythingRecorded performs an action. It returns the error, and all text in the log and the
// logger.
func everythingRecorded(t *testing.T, target intentlog.Target, in intent.Intent) (string, error) {
	var text bytes.Buffer
	log := memstore.New(nil)
	target.MaxSends = 1
	w := open(t, log, "w", target, func(o *worker.Options) { o.Logger = slog.New(slog.NewTextHandler(&text, nil)) })

	_, doErr := w.Do(t.Context(), "order", "charge", in)
	require.NoError(t, w.Close())

	fmt.Fprintln(&text, doErr)
	require.NoError(t, log.Scan(t.Context(), true, func(h store.History) error {
		for _, r := range h.Records {
			fmt.Fprintln(&text, r.Detail)
		}
		return nil
	}))
	return text.String(), doErr
}

// bearerTransport adds a credential to a copy of the request, as package oauth2 does.
type bearerTransport struct{}

func (bearerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Bearer "+apiKey)
	return http.DefaultTransport.RoundTrip(req)
}

func TestEchoedCredentialIsRedacted(t *testing.T) {
	auth := func(set func(*http.Request)) func(*http.Request) error {
		return func(req *http.Request) error {
			set(req)
			return nil
		}
	}
	bearer := intentlog.HeaderAuth("Authorization", "Bearer "+apiKey)

	for name, target := range map[string]intentlog.Target{
		"bearer":         {Auth: bearer},
		"unusual_header": {Auth: intentlog.HeaderAuth("X-Acme", apiKey)},
		"basic":          {Auth: auth(func(req *http.Request) { req.SetBasicAuth("api", apiKey) })},
		"query":          {Auth: auth(func(req *http.Request) { req.URL.RawQuery = "k=" + url.QueryEscape(apiKey) })},
		"raw_query":      {Base: "/hook?k=" + keyPart + "+a/b="},
		"body":           {Auth: intentlog.BodyField("k", apiKey)},
		"base_path":      {Base: "/hooks/T000" + keyPart},
		"transport":      {Transport: bearerTransport{}},
	} {
		for _, status := range []int{http.StatusUnauthorized, http.StatusUnprocessableEntity, http.StatusInternalServerError} {
			t.Run(fmt.Sprint(name, "/", status), func(t *testing.T) {
				target := target
				target.Base = startEcho(t, func(*http.Request) int { return status }) + target.Base
				target.Contract.HTTP.FinalStatuses = []int{http.StatusUnprocessableEntity}

				text, err := everythingRecorded(t, target, intent.POST("bank", "/charges", map[string]string{"note": "for the invoice"}))
				require.Error(t, err)
				require.Regexp(t, `you sent .*x{12}.*`, text)
				require.Regexp(t, `you sent .*for the invoice`, text, "the recorded request is no credential")
				require.NotContains(t, text, keyPart)
			})
		}
	}

	t.Run("recorded_query_in_another_spelling", func(t *testing.T) {
		target := intentlog.Target{Base: startEcho(t, func(*http.Request) int { return 400 })}
		target.Auth = auth(func(req *http.Request) { req.URL.RawQuery = req.URL.Query().Encode() })
		text, _ := everythingRecorded(t, target, intent.POST("bank", "/charges?to=ada@example.com", 1))
		require.Contains(t, text, "you sent /charges?to=ada%40example.com")
	})

	t.Run("message_cut_off_within_key", func(t *testing.T) {
		in := pay(1)
		in.Header.Set("Padding", strings.Repeat(".", 200-len("you sent sk_live_"+keyPart)))
		text, _ := everythingRecorded(t, intentlog.Target{Base: startEcho(t, func(*http.Request) int { return 400 }), Auth: bearer}, in)
		require.NotContains(t, text, keyPart)
	})

	t.Run("lookup", func(t *testing.T) {
		target := intentlog.Target{Auth: bearer, Base: startEcho(t, func(r *http.Request) int {
			if r.Method == http.MethodGet {
				return http.StatusUnauthorized
			}
			return http.StatusInternalServerError
		})}
		target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			_, err := r.Get(ctx, "/charges")
			return nil, err
		}

		text, _ := everythingRecorded(t, target, pay(1))
		require.Contains(t, text, "status 401: you sent")
		require.NotContains(t, text, keyPart)
	})

	t.Run("success", func(t *testing.T) {
		target := intentlog.Target{Base: startEcho(t, func(*http.Request) int { return http.StatusCreated }), Auth: bearer}
		w := open(t, memstore.New(nil), "w", target)
		r, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Contains(t, string(r.Body), keyPart)

		r, err = w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.NotContains(t, string(r.Body), keyPart)
		require.Contains(t, string(r.Body), "/payments")
	})
}

func TestQuotedURLKeepsOnlyOwnPath(t *testing.T) {
	const secret = "swordfish"
	inPath := func(before, after string) func(*http.Request) error {
		return func(req *http.Request) error {
			req.URL.Path = before + req.URL.Path + after
			return nil
		}
	}

	for name, target := range map[string]intentlog.Target{
		"no_value":       {Base: "/?" + secret},
		"semicolon":      {Base: "/?k=" + secret + ";v=1"},
		"stray_percent":  {Base: "/?k=" + secret + "%"},
		"lowercase_path": {Base: "/hooks/" + secret},
		"auth_prepends":  {Auth: inPath("/bot1:"+secret, "")},
		"auth_appends":   {Auth: inPath("", "/"+secret)},
	} {
		t.Run(name, func(t *testing.T) {
			target.Base = startEcho(t, func(*http.Request) int { return 500 }) + target.Base
			target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				_, err := r.Get(ctx, "/receipts")
				return nil, err
			}

			text, _ := everythingRecorded(t, target, pay(1))
			require.Regexp(t, `you sent \S*/payments`, text)
			require.Regexp(t, `you sent \S*/receipts`, text)
			require.NotContains(t, text, secret)
		})
	}
}

// Behind a gateway, a service sees and quotes only a part of the path.
func TestPartlyQuotedPathIsRedacted(t *testing.T) {
	for _, secret := range []string{"qwhzkvmplxrtb", "aB3dE5gH7j"} {
		t.Run(secret, func(t *testing.T) {
			target := answering(reply(500, "Cannot POST /"+secret+"/payments")).target(receipt.Contract{})
			target.Base += "/hooks/" + secret

			text, _ := everythingRecorded(t, target, pay(1))
			require.Regexp(t, `Cannot POST \S*/payments`, text)
			require.NotContains(t, text, secret)
		})
	}
}

// The program's own http.Client quotes the whole URL in its errors.
func TestClientErrorIsRecordedWithoutURL(t *testing.T) {
	failure := fmt.Errorf("notify: %v", &url.Error{Op: "Post", URL: bankURL + "/bot" + keyPart + "/payments?" + keyPart, Err: errReset})
	do := func(target intentlog.Target) func(*testing.T, store.WorkerStore) {
		return func(t *testing.T, log store.WorkerStore) {
			_, _ = open(t, log, "w", target).Do(t.Context(), "order", "charge", pay(1))
		}
	}

	for name, fail := range map[string]func(*testing.T, store.WorkerStore){
		"Send":   do(intentlog.Target{Send: lookupThatReturns(failure)}),
		"Lookup": do(answering(nil).target(receipt.Contract{Lookup: lookupThatReturns(failure)})),
		"Auth":   do(intentlog.Target{Base: bankURL, Auth: func(*http.Request) error { return failure }}),
		"Finish": func(t *testing.T, log store.WorkerStore) {
			claim, err := recovery.Record(t.Context(), log, pay(1).WithAction("order", "charge"), intentlog.Target{}, nil)
			require.NoError(t, err)
			_ = claim.Finish(t.Context(), nil, failure)
		},
		"GiveUp": func(t *testing.T, log store.WorkerStore) {
			w := open(t, log, "w", intentlog.Target{Base: bankURL})
			_ = w.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return worker.GiveUp(failure) })
		},
		"FindTarget": func(t *testing.T, log store.WorkerStore) {
			require.NoError(t, open(t, log, "web", intentlog.Target{Base: bankURL}).Enqueue(t.Context(), "order", "charge", pay(1)))
			_, _ = open(t, log, "w", intentlog.Target{}, func(o *worker.Options) {
				o.Targets = nil
				o.FindTarget = func(context.Context, string) (intentlog.Target, error) { return intentlog.Target{}, failure }
			}).RunOnce(t.Context())
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			st := memstore.New(nil)
			fail(t, st)
			require.Regexp(t, bankURL+`/xxxxx\S*: connection reset`, logText(t, st))
			require.NotContains(t, logText(t, st), keyPart)
		})
	}
}

// A link in a service's message often leads to the remedy, and hiding it would protect nothing.
func TestServicesLinkIsKept(t *testing.T) {
	const link = "https://console.example.com/apis/mail?project=42&tab=api"
	for name, body := range map[string]string{
		"json":         `{"error":{"message":"Enable it at ` + link + `."}}`,
		"escaped_json": `{"message":"Enable it at https:\/\/console.example.com\/apis\/mail?project\u003d42\u0026tab=api."}`,
		"quoted":       `{"message":"Enable it at \"` + link + `\"."}`,
		"xml":          `<Error><Message>Enable it at ` + strings.ReplaceAll(link, "&", "&amp;") + `.</Message></Error>`,
	} {
		runBubble(t, name, func(t *testing.T) {
			_, err := everythingRecorded(t, answering(reply(403, body)).target(receipt.Contract{}), pay(1))
			require.ErrorContains(t, err, link)
		})
	}

	runBubble(t, "with_credential", func(t *testing.T) {
		target := answering(reply(403, `{"message":"Enable it at https://console.example.com/keys/`+apiKey+`/edit."}`)).target(receipt.Contract{})
		target.Auth = intentlog.Bearer(apiKey)
		text, err := everythingRecorded(t, target, pay(1))
		require.Regexp(t, `https://console.example.com/keys/x+/edit`, err.Error())
		require.NotContains(t, text, keyPart)
	})

	runBubble(t, "with_user", func(t *testing.T) {
		_, err := everythingRecorded(t, answering(reply(403, `{"message":"Can't clone https://`+keyPart+`@git.example/a"}`)).target(receipt.Contract{}), pay(1))
		require.ErrorContains(t, err, "https://git.example/xxxxx")
	})

	runBubble(t, "lookup", func(t *testing.T) {
		svc := answering(nil, reply(403, `{"message":"Enable it at `+link+`"}`))
		_, err := everythingRecorded(t, svc.target(receipt.Contract{Lookup: lookuptest.Trusting("/payments/")}), pay(1))
		require.ErrorContains(t, err, link)
	})

	runBubble(t, "not_in_body", func(t *testing.T) {
		text, _ := everythingRecorded(t, answering(reply(403, `{"message":"See `+bankURL+`/hooks"}`)).target(receipt.Contract{HTTP: receipt.HTTP{
			ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
				return nil, errors.New("refused by " + bankURL + "/hooks/" + keyPart)
			},
		}}), pay(1))
		require.Contains(t, text, "refused by "+bankURL+"/xxxxx")
		require.NotContains(t, text, keyPart)
	})
}

// The library can't remove a credential from the response to a request that it didn't send.
func TestLinkInUnredactedBodyIsHidden(t *testing.T) {
	judge := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		body := `{"message":"no route for ` + bankURL + `/bot` + keyPart + `"}`
		return receipt.Contract{}.Judge(r, receipt.Response{StatusCode: 502, Body: []byte(body)})
	}

	runBubble(t, "Send", func(t *testing.T) {
		_, err := everythingRecorded(t, intentlog.Target{Send: judge}, pay(1))
		require.ErrorContains(t, err, "no route for "+bankURL+"/xxxxx")
	})

	runBubble(t, "Lookup", func(t *testing.T) {
		text, _ := everythingRecorded(t, answering(nil).target(receipt.Contract{Lookup: judge}), pay(1))
		require.Contains(t, text, "no route for "+bankURL+"/xxxxx")
		require.NotContains(t, text, keyPart)
	})
}

// A service may quote a secret URL in a spelling that redaction doesn't recognize.
func TestQuotedURLIsNotKeptAsLink(t *testing.T) {
	const link = "https://console.example.com/apis/mail?project=42"
	for name, quote := range map[string]string{
		"respelled": bankURL + "/bot1%3a" + keyPart,
		"in_query":  "https://login.example/?next=https%3a%2f%2fbank.example%2fbot1%3a" + keyPart,
	} {
		refusal := reply(403, `{"message":"No access to `+quote+`, see `+link+`"}`)

		runBubble(t, name+"/request", func(t *testing.T) {
			target := answering(refusal).target(receipt.Contract{})
			target.Base += "/bot1:" + keyPart
			_, err := everythingRecorded(t, target, pay(1))
			require.ErrorContains(t, err, link)
			require.NotContains(t, err.Error(), keyPart)
		})

		runBubble(t, name+"/lookup", func(t *testing.T) { // Its response isn't recorded.
			target := answering(nil, refusal).target(receipt.Contract{Lookup: lookuptest.Trusting("/payments/")})
			target.Base += "/bot1:" + keyPart
			text, _ := everythingRecorded(t, target, pay(1))
			require.Contains(t, text, link)
			require.NotContains(t, text, keyPart)
		})
	}

	runBubble(t, "no_secret_in_URL", func(t *testing.T) {
		_, err := everythingRecorded(t, answering(reply(403, `{"message":"See `+bankURL+`/billing"}`)).target(receipt.Contract{}), pay(1))
		require.ErrorContains(t, err, bankURL+"/billing")
	})
}

// Services quote the requests that they refuse, so their messages count as payload.
func TestServiceMessageIsNotLogged(t *testing.T) {
	const iban = "DE89370400440532013000"

	for name, tc := range map[string]struct {
		status  int
		inDoubt intentlog.InDoubt
	}{
		"held":      {status: http.StatusBadRequest},
		"rejected":  {status: http.StatusUnprocessableEntity},
		"abandoned": {status: http.StatusBadRequest, inDoubt: intentlog.AtMostOnce},
	} {
		t.Run(name, func(t *testing.T) {
			var text bytes.Buffer
			logger := slog.New(slog.NewJSONHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))
			target := intentlog.Target{Base: startEcho(t, func(*http.Request) int { return tc.status }), InDoubt: tc.inDoubt}
			target.Contract.HTTP.FinalStatuses = []int{http.StatusUnprocessableEntity}
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) { o.Logger = logger })

			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", intent.POST("bank", "/charges", map[string]string{"iban": iban})))
			actions, err := w.RunOnce(t.Context(), "order")
			require.NoError(t, err)
			require.NoError(t, w.Close())
			require.ErrorContains(t, actions[0].Err, iban, "the caller gets the message")
			require.Contains(t, text.String(), "order/charge")

			logger.Info("by the program", "action", actions[0], "error", actions[0].Err)
			if held, ok := errors.AsType[*intentlog.HeldError](actions[0].Err); ok {
				logger.Info("by the program", "hold", held.Hold)
			}
			require.NotContains(t, text.String(), iban)
		})
	}
}

// Redaction must leave a rejection decodable.
func TestRedactionKeepsFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(402, `{"error":"declined","account":123456789012}`))
		target := svc.target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
		target.Auth = func(r *http.Request) error {
			r.Header.Set("X-Account", "123456789012")
			r.Header.Set("Accept", "application/json")
			return nil
		}

		_, err := open(t, memstore.New(nil), "w", target).Do(t.Context(), "order", "charge", pay(1))
		var rejected *intentlog.RejectedError
		require.ErrorAs(t, err, &rejected)
		require.Equal(t, "application/json", rejected.Response.Header.Get("Content-Type"))
		require.JSONEq(t, `{"error":"declined","account":999999999999}`, string(rejected.Response.Body))
	})
}

func TestRedactionKeepsWordsOfBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const problem = `{"type":"https://docs.example/billing/insufficient-funds","pointer":"/billing_address/zip"}`
		target := answering(reply(402, problem)).target(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
		target.Base += "/billing"

		_, err := open(t, memstore.New(nil), "w", target).Do(t.Context(), "order", "charge", pay(1))
		var rejected *intentlog.RejectedError
		require.ErrorAs(t, err, &rejected)
		require.JSONEq(t, problem, string(rejected.Response.Body))
	})
}

// A header that is named like a credential is one, even if it begins like Content-Type or Accept.
func TestCredentialNamedLikeFormatIsRedacted(t *testing.T) {
	for _, header := range []string{"Content-Signature", "Acceptance-Token"} {
		runBubble(t, header, func(t *testing.T) {
			target := answering(reply(400, `{"message":"invalid: `+apiKey+`"}`)).target(receipt.Contract{})
			target.Auth = intentlog.HeaderAuth(header, apiKey)

			text, _ := everythingRecorded(t, target, pay(1))
			require.Contains(t, text, "invalid: xxx")
			require.NotContains(t, text, keyPart)
		})
	}
}
