package intenttest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/bothapis"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// With any contract, a request has one effect. After a lost response, the worker finds it or holds
// the action.
func TestServiceContracts(t *testing.T) {
	post := func(path string) intent.Intent { return intent.POST("s", path, 1) }
	sqs := intent.POST("s", "/", map[string]string{"MessageDeduplicationId": "job/thing"}).WithHeader("X-Amz-Target", "AmazonSQS.SendMessage")
	for name, row := range map[string]struct {
		contract receipt.Contract
		in       intent.Intent
		held     bool
		requests int
	}{
		"empty contract":     {receipt.Contract{}, post("/"), true, 1},
		"keys":               {receipt.Contract{KeyTTL: time.Hour}, post("/"), false, 2},
		"repeatable":         {receipt.Contract{Repeatable: true}, post("/"), false, 2},
		"receipt protocol":   {receipt.Protocol("/receipts/", time.Hour), post("/"), false, 1},
		"Adyen":              {provider.Adyen(), post("/payments"), false, 2},
		"Anthropic":          {provider.Anthropic(), post("/v1/messages"), true, 1},
		"SQSFIFO":            {provider.SQSFIFO(), sqs, false, 2},
		"GitHub":             {provider.GitHub(), post("/repos/a/b/issues"), false, 1},
		"OpenAI":             {provider.OpenAI(), post("/responses"), true, 1},
		"PagerDuty":          {provider.PagerDuty(), post("/v2/enqueue"), true, 1},
		"PayPal":             {provider.PayPal(), post("/v2/checkout/orders"), false, 1},
		"Resend":             {provider.Resend(), post("/emails"), false, 2},
		"Resend without key": {provider.Resend(), post("/broadcasts"), true, 1},
		"S3":                 {provider.S3(), post("/bucket/key"), false, 1},
		"SES":                {provider.SES(), post("/v2/email/outbound-emails"), true, 1},
		"SQS":                {provider.SQS(), sqs, true, 1},
		"SendGrid":           {provider.SendGrid(), post("/v3/mail/send"), true, 1},
		"Slack":              {provider.Slack(), post("/chat.postMessage"), false, 1},
		"Stripe":             {provider.Stripe(), post("/v1/payouts"), false, 1},
		"Twilio":             {provider.Twilio(), post("/Messages.json"), true, 1},
	} {
		for _, faults := range [][]intenttest.Fault{nil, {intenttest.LoseResponse}} {
			t.Run(fmt.Sprint(name, "/", len(faults)), func(t *testing.T) {
				s := intenttest.NewService(t, row.contract)
				w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})
				s.Next(faults...)
				_, err := w.Do(t.Context(), "job", "thing", row.in)
				require.Len(t, s.Effects(), 1)
				if faults != nil {
					require.Equal(t, row.requests, s.Requests())
				}
				if faults != nil && row.held {
					require.ErrorAs(t, err, new(*intentlog.HeldError))
				} else {
					require.NoError(t, err)
				}
			})
		}
	}
}

// The worker learns the result of a pending effect from the lookup.
func TestPendingPolled(t *testing.T) {
	for succeeds, want := range map[bool]error{true: nil, false: intentlog.ErrNoEffect} {
		s := intenttest.NewService(t, provider.PayPal())
		w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})
		s.Next(intenttest.Pending)
		_, err := w.Do(t.Context(), "job", "refund", intent.POST("s", "/v2/payments/captures/1/refund", nil))
		require.ErrorIs(t, err, receipt.ErrPending)
		s.Settle(succeeds)
		_, err = w.RunOnce(t.Context(), "job")
		require.NoError(t, err)
		_, err = w.Receipt(t.Context(), "job", "refund")
		require.ErrorIs(t, err, want)
		require.Equal(t, 1, s.Requests())
	}
}

func TestPendingMisused(t *testing.T) {
	tb := &failing{TB: t}
	s := intenttest.NewService(tb, receipt.Contract{})
	s.Settle(true)
	require.Len(t, tb.errors, 1, "nothing is pending")
	s.Next(intenttest.Pending)
	_, _ = intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}}).Do(t.Context(), "job", "thing", intent.POST("s", "/", 1))
	require.Len(t, s.Effects(), 1)
	require.Len(t, tb.errors, 2, "the contract can't say pending")
}

func TestUnknownFault(t *testing.T) {
	tb := &failing{TB: t}
	intenttest.NewService(tb, receipt.Contract{}).Next("lose everything", intenttest.Respond(503, ""), "")
	require.Len(t, tb.errors, 1)
}

func TestEmptyFault(t *testing.T) {
	s := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})
	s.Next("", intenttest.LoseResponse)

	_, err := w.Do(t.Context(), "job", "first", intent.POST("s", "/", 1))
	require.NoError(t, err)
	_, err = w.Do(t.Context(), "job", "second", intent.POST("s", "/", 2))
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	require.Len(t, s.Effects(), 2)
}

func TestNestedReference(t *testing.T) {
	for reference, want := range map[string]string{
		"data.order.number": `{"id":"effect-1","data":{"order":{"number":"effect-1"}}}`,
		"payments.0.id":     `{"id":"effect-1","payments":[{"id":"effect-1"}]}`,
		"id.value":          `{"id":{"value":"effect-1"}}`,
	} {
		byState := receipt.ByField("state", map[string]error{"paid": nil})
		for _, contract := range []receipt.Contract{{Reference: reference}, {Reference: reference, ParseObject: byState}} {
			s := intenttest.NewService(t, contract)
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})

			got, err := w.Do(t.Context(), "job", "thing", intent.POST("s", "/", 1))
			require.NoError(t, err)
			require.Equal(t, "effect-1", got.Reference)
			require.JSONEq(t, want, string(got.Body))
			require.Len(t, s.Effects(), 1)
		}
	}
}

// The worker is open before the sockets are, and must still tell which service an SDK means.
func TestURLAfterTarget(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	mail := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": pay.Target(), "mail": mail.Target()}})
	charge := func(job, base string) error {
		return w.Call(t.Context(), job, "charge", intent.Match("pay", "POST /charges"), func(ctx context.Context) error {
			resp, err := w.ClientFor(ctx).PostForm(base+"/charges", url.Values{"job": {job}})
			if err != nil {
				return err
			}
			return resp.Body.Close()
		})
	}

	require.NoError(t, charge("socket", pay.URL()))
	require.NoError(t, charge("memory", pay.Target().Base))
	require.ErrorIs(t, charge("other-socket", mail.URL()), intentlog.ErrUnexpectedRequest)
	require.ErrorIs(t, charge("other-memory", mail.Target().Base), intentlog.ErrUnexpectedRequest)
	require.Len(t, pay.Effects(), 2)
	require.Empty(t, mail.Effects())
}

func TestFaultsInBubble(t *testing.T) {
	for _, fault := range []intenttest.Fault{intenttest.LoseRequest, intenttest.LoseResponse, intenttest.Respond(503, "")} {
		bothapis.Run(t, string(fault), func(t *testing.T, api bothapis.API) {
			s := intenttest.NewService(t, receipt.Contract{KeyTTL: time.Hour})
			s.Next(fault)

			_, err := api.Open(t, memstore.New(nil), s.Target()).Do("job", "thing", intent.POST(bothapis.Target, "/", 1))
			require.NoError(t, err)
			time.Sleep(24 * time.Hour) // This would never end if a socket were open.
			require.Equal(t, 2, s.Requests())
			require.Len(t, s.Effects(), 1)
		})
	}
}

// The real contract judges a body of the test's own.
func TestRespondJudged(t *testing.T) {
	s := intenttest.NewService(t, provider.Stripe())
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})
	s.Next(intenttest.Respond(402, `{"error":{"message":"Declined"}}`), intenttest.Respond(200, `{"object":"payout","id":"po_1","status":"in_transit"}`))
	_, err := w.Do(t.Context(), "job-1", "payout", intent.POST("s", "/v1/payouts", nil))
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
	_, err = w.Do(t.Context(), "job-2", "payout", intent.POST("s", "/v1/payouts", nil))
	require.ErrorIs(t, err, receipt.ErrPending)
}

// An SDK decodes the response into its own types. The contract reads the same response.
func TestBody(t *testing.T) {
	s := intenttest.NewService(t, provider.GitHub())
	s.Body = func(n int) string { return fmt.Sprintf(`{"id":%d}`, 100+n) }
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"github": s.Target()}})
	r, err := w.Do(t.Context(), "job", "issue", intent.POST("github", "/repos/a/b/issues", nil))
	issue, err := receipt.As[struct{ ID int64 }](r, err)
	require.NoError(t, err)
	require.Equal(t, int64(101), issue.ID)
	require.Equal(t, "101", r.Reference)
}

// failing is a test that records its failures.
type failing struct {
	testing.TB
	errors []any
}

func (f *failing) Error(args ...any) { f.errors = append(f.errors, args...) }

func (f *failing) Errorf(format string, args ...any) { f.Error(fmt.Sprintf(format, args...)) }

// A crash needs a worker whose log the test can close.
func TestCrash(t *testing.T) {
	for name, opened := range map[string]bool{"by the program": false, "with its options": true} {
		t.Run(name, func(t *testing.T) {
			tb := &failing{TB: t}
			s := intenttest.NewService(tb, provider.Stripe())
			opts := &worker.Options{WorkerID: "shop-0", FindTarget: func(context.Context, string) (intentlog.Target, error) { return s.Target(), nil }}
			w, err := worker.Open(t.Context(), memstore.New(nil), opts)
			require.NoError(t, err)
			defer w.Close()
			if opened {
				w = intenttest.Open(t, opts)
			}
			s.Next(intenttest.Crash)
			do := func() error {
				_, err := w.Do(t.Context(), "job", "charge", intent.POST("s", "/v1/charges", nil))
				return err
			}
			err = do()
			require.Len(t, s.Effects(), 1)
			if !opened {
				require.Len(t, tb.errors, 1)
				return
			}
			require.Error(t, err)
			w = intenttest.Reopen(t, w, nil)
			require.NoError(t, do())
			require.Len(t, s.Effects(), 1)
			require.Empty(t, tb.errors)
		})
	}
}

// Without a contract, a repeated request has another effect, so that the test detects it.
func TestServiceWithoutKeys(t *testing.T) {
	s := intenttest.NewService(t, receipt.Contract{})
	for _, want := range []string{`{"id":"effect-1"}`, `{"id":"effect-2"}`} {
		resp, err := http.Post(s.URL()+"/things", "text/plain", strings.NewReader("a"))
		require.NoError(t, err)
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	require.Equal(t, intenttest.Effect{Method: "POST", Path: "/things", Body: "a"}, s.Effects()[1])
}

// Two actions send the same message, and the second request is lost. The lookup must not mistake
// the first action's effect for the second's.
func TestLookupTellsEqualRequestsApart(t *testing.T) {
	s := intenttest.NewService(t, provider.Slack())
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"slack": s.Target()}})
	message := intent.POST("slack", "/chat.postMessage", map[string]string{"text": "shipped"})

	_, err := w.Do(t.Context(), "order-1", "post", message)
	require.NoError(t, err)

	s.Next(intenttest.LoseRequest)
	_, err = w.Do(t.Context(), "order-2", "post", message)
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	require.Len(t, s.Effects(), 1)
}

// Like slack-go, the client uses Slack's real URL, reads by POST, and sends its token in the body.
// Reads are not effects and use up no faults, and the lookup finds the message.
func TestClientWithTokenInBody(t *testing.T) {
	s := intenttest.NewService(t, provider.Slack())
	s.Base = "https://slack.com/api"
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"slack": s.Target()}})
	s.Next(intenttest.LoseResponse)

	var body []byte
	err := w.Call(t.Context(), "order-1", "post", intent.Match("slack", "POST /chat.postMessage"), func(ctx context.Context) error {
		for _, method := range []string{"/auth.test", "/chat.postMessage"} {
			resp, err := w.ClientFor(ctx).PostForm(s.Base+method, url.Values{"token": {"xoxb-1"}})
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, resp.StatusCode)

			body, err = io.ReadAll(resp.Body)
			require.NoError(t, errors.Join(err, resp.Body.Close()))
		}
		return nil
	})
	require.NoError(t, err)
	require.JSONEq(t, `{"ok":true,"id":"effect-1","ts":"effect-1"}`, string(body))
	require.Equal(t, []intenttest.Effect{{Method: "POST", Path: "/chat.postMessage", Body: "token=xoxb-1"}}, s.Effects())
	require.Equal(t, 2, s.Requests())
}

func TestStatusAndReads(t *testing.T) {
	s := intenttest.NewService(t, receipt.Contract{})
	s.Status = http.StatusCreated
	s.Reads = http.NotFoundHandler()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"s": s.Target()}})

	resp, err := w.Client().Get(s.URL() + "/things/1")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNotFound, resp.StatusCode)
	require.Empty(t, s.Effects())

	// A GET that the program records as an action is an effect.
	r, err := w.Do(t.Context(), "job", "send", intent.Intent{Target: "s", Method: http.MethodGet, Path: "/send"})
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, r.StatusCode)
	require.Len(t, s.Effects(), 1)
}

// A read that is named in a form field, as with Amazon SNS, is not an effect.
func TestReadNamedInForm(t *testing.T) {
	s := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /?Action=ListTopics"}}})
	for _, action := range []string{"ListTopics", "Publish"} {
		resp, err := http.PostForm(s.URL(), url.Values{"Action": {action}})
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
	}
	require.Equal(t, []intenttest.Effect{{Method: "POST", Path: "/", Body: "Action=Publish"}}, s.Effects())
}

// The default bodies don't look like Stripe's objects, but an SDK still receives one that the
// lookup has found. With a contract that doesn't allow that, the fake fails like the real service.
func TestCallGetsFoundObject(t *testing.T) {
	withoutShape := provider.Stripe()
	withoutShape.HTTP.ObjectIsResponse = nil

	for want, contract := range map[error]receipt.Contract{nil: provider.Stripe(), receipt.ErrNoBody: withoutShape} {
		s := intenttest.NewService(t, contract)
		w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"stripe": s.Target()}})
		s.Next(intenttest.LoseResponse)

		err := w.Call(t.Context(), "order-1", "refund", intent.Match("stripe", "POST /v1/refunds"), func(ctx context.Context) error {
			resp, err := w.ClientFor(ctx).PostForm(s.URL()+"/v1/refunds", nil)
			if err != nil {
				return err
			}
			return resp.Body.Close()
		})
		require.ErrorIs(t, err, want)
		require.Len(t, s.Effects(), 1)
	}
}
