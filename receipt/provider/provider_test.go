package provider_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

// service is a fake that counts its requests and its effects.
type service struct {
	header string                     // of its own responses, as in a table
	keeps  func(*http.Request) bool   // whether it deduplicates a request by its key; may be nil
	get    func(*http.Request) string // answers lookups
	// answer returns the response to the n-th request as a step of a table, and whether the request
	// has an effect if it is not a repetition.
	answer func(n int) (step string, effect bool)

	requests, effects int
	keys              map[string]bool
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return row{header: s.header}.response(s.get(r))
	}
	s.requests++
	step, effect := s.answer(s.requests)
	key := r.Header.Get("Idempotency-Key")
	if isRepetition := s.keeps != nil && s.keeps(r) && s.keys[key]; effect && !isRepetition {
		s.effects++
		s.keys = map[string]bool{key: true}
	}
	return row{header: s.header}.response(step)
}

// do performs an action, lets the worker recover it a minute later, and returns the verdict.
func (s *service) do(t *testing.T, c receipt.Contract, request string) (verdict string) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, c, s.RoundTrip)
		_, first := w.Do(t.Context(), job, name, row{request: request}.intent())
		recoverAfter(t, w, time.Minute)
		got, err := w.Receipt(t.Context(), job, name)
		require.Equal(t, err == nil, first == nil, "Do returned %v, and later the log says %v", first, err)
		verdict = verdictOf(got, err)
	})
	return verdict
}

func isPOST(r *http.Request) bool { return r.Method == http.MethodPost }

const charge = "POST /v1/payment_intents amount=1799&currency=eur&confirm=true&metadata[action]=" + action

// A gateway answers in place of the service, after it has passed the request on. No contract takes
// that for a receipt or a rejection, and only keys allow another request.
func TestGateway(t *testing.T) {
	t.Parallel()
	for contract, newContract := range contracts {
		first := readTable(t, contract)[0]
		hasKeys := newContract().EndpointOf(first.intent()).KeyTTL > 0
		for _, step := range []string{
			"gateway 200 <html>Please log in</html>", "200 <html>Please log in</html>", "gateway 200", `gateway 200 {"message":"OK"}`,
			"gateway 400 <html>Bad request</html>", "400 <html>Bad request</html>", `gateway 400 {"error":{"message":"No upstream"}}`,
			`gateway 404 {"message":"No route"}`, "gateway 422", "gateway 502", "gateway 503 Retry-After:1",
		} {
			t.Run(contract+"/"+step, func(t *testing.T) {
				s := &service{header: first.header, answer: func(int) (string, bool) { return step, true }}
				s.keeps = func(*http.Request) bool { return hasKeys }
				require.Regexp(t, "^held ", s.do(t, newContract(), first.request))
				require.Equal(t, 1, s.effects)
				require.Equal(t, hasKeys, s.requests > 1, "%d requests", s.requests)
			})
		}
	}
}

// The card is charged, so the action stays in doubt until Stripe itself answers.
func TestStripePageAfterLostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := "gateway 400 <html>Bad request</html>"
		s := &service{header: "Request-Id:req_1", keeps: isPOST}
		s.answer = func(n int) (string, bool) {
			if n == 1 {
				return "lost", true
			}
			return step, !strings.HasPrefix(step, "gateway")
		}
		w := open(t, provider.Stripe(), s.RoundTrip)
		_, err := w.Do(t.Context(), job, name, row{request: charge}.intent())
		require.Equal(t, "held unexpected_response", verdictOf(nil, err))

		step = `200 Idempotent-Replayed:true {"object":"payment_intent","id":"pi_1","status":"succeeded"}`
		recoverAfter(t, w, time.Hour)
		require.Equal(t, "confirmed pi_1", verdictOf(w.Receipt(t.Context(), job, name)))
		require.Equal(t, 1, s.effects)
	})
}

// The service has keys, but not for this request.
func TestEndpointWithoutKeys(t *testing.T) {
	for request, c := range map[string]receipt.Contract{
		"DELETE /v1/subscriptions/sub_1": provider.Stripe(),
		"POST /broadcasts {}":            provider.Resend(),
	} {
		s := &service{header: "Request-Id:req_1"}
		s.answer = func(n int) (string, bool) {
			if n > 1 && strings.HasPrefix(request, "DELETE") {
				return `404 {"error":{"code":"resource_missing"}}`, false
			}
			return "lost", true
		}
		require.Regexp(t, "^held ", s.do(t, c, request))
		require.Equal(t, 1, s.requests, request)
		require.Equal(t, 1, s.effects, request)
	}
}

// The search finds a PaymentIntent whose attempt has failed. A decline is as final as the 402 that
// was lost. But the action is pending if the customer may have been asked to authenticate, and so
// can still pay, or if an update has erased the failure.
func TestStripeSearchFindsFailedPayment(t *testing.T) {
	for failure, want := range map[string]string{
		`{"message":"Declined"}`: "rejected",
		`{"code":"card_declined","decline_code":"insufficient_funds"}`:      "rejected",
		`{"code":"card_declined","decline_code":"authentication_required"}`: "pending pi_1",
		`{"code":"payment_intent_authentication_failure"}`:                  "pending pi_1",
		`{"code":"payment_intent_payment_attempt_failed"}`:                  "pending pi_1",
		"null": "pending pi_1",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &service{header: "Request-Id:req_1", keeps: isPOST, answer: func(int) (string, bool) { return "lost", false }}
			s.get = func(r *http.Request) string {
				require.Equal(t, "metadata['action']:'order-1/send'", r.URL.Query().Get("query"))
				return `200 {"data":[{"object":"payment_intent","id":"pi_1","status":"requires_payment_method","last_payment_error":` + failure +
					`,"amount":1799,"currency":"eur","metadata":{"action":"order-1/send"}}]}`
			}
			w := open(t, provider.Stripe(), s.RoundTrip)
			_, err := w.Do(t.Context(), job, name, row{request: charge}.intent())
			require.Equal(t, "held transport", verdictOf(nil, err))
			before := s.requests
			recoverAfter(t, w, 25*time.Hour)
			require.Equal(t, want, verdictOf(w.Receipt(t.Context(), job, name)), failure)
			require.Equal(t, before, s.requests, "the key has expired")
		})
	}
}

// The program has given a pending PaymentIntent a new payment method. That is no failed poll.
func TestStripePaymentAwaitsConfirmation(t *testing.T) {
	r := receipt.Request{Intent: row{request: charge}.intent(), Pending: &receipt.Receipt{Reference: "pi_1"}}
	_, err := provider.Stripe().ParseObject(r, []byte(`{"object":"payment_intent","id":"pi_1","status":"requires_confirmation"}`))
	require.ErrorIs(t, err, receipt.ErrPending)
}

// A response with status 2xx reports a failure.
func TestFailureInSuccess(t *testing.T) {
	for _, c := range []struct {
		contract              receipt.Contract
		header, request, step string
		verdict               string
	}{
		{
			provider.PayPal(), "Paypal-Debug-Id:f1", "POST /v2/checkout/orders/O1/capture",
			`201 {"id":"O1","status":"COMPLETED","purchase_units":[{"payments":{"captures":[{"status":"DECLINED"}]}}]}`, "rejected",
		},
		{
			provider.OpenAI(), "X-Request-Id:req_1", "POST /responses {}",
			`200 event: response.created + data: {} | event: error + data: {"message":"Internal"}`, "held transport",
		},
	} {
		s := &service{header: c.header, answer: func(int) (string, bool) { return c.step, false }}
		require.Equal(t, c.verdict, s.do(t, c.contract, c.request))
		require.Equal(t, 1, s.requests)
	}
}

// The service refuses the first request before any work, with a status that usually means more.
func TestSentAgain(t *testing.T) {
	for _, c := range []struct {
		contract                          receipt.Contract
		header, request, refusal, success string
	}{
		{provider.S3(), "X-Amz-Request-Id:r1", "PUT /b/k x", "400 <Error><Code>RequestTimeout</Code></Error>", "200 Etag:1"},
		{provider.Anthropic(), "Request-Id:req_1", "POST /v1/messages {}", `529 {"type":"error","error":{"type":"overloaded_error"}}`, `200 {"id":"1"}`},
	} {
		s := &service{header: c.header}
		s.answer = func(n int) (string, bool) {
			if n == 1 {
				return c.refusal, false
			}
			return c.success, true
		}
		require.Equal(t, "confirmed 1", s.do(t, c.contract, c.request))
		require.Equal(t, 2, s.requests)
		require.Equal(t, 1, s.effects)
	}
}

// gitHub returns a service whose responses are lost, and which lists the given posts in pages. Its
// requests add theirs to the end, if they arrive.
func gitHub(posts []string, ours string, arrives bool) *service {
	s := &service{header: "X-Github-Request-Id:r1"}
	s.answer = func(int) (string, bool) {
		if arrives {
			posts = append(posts, ours)
		}
		return "lost", arrives
	}
	s.get = func(r *http.Request) string {
		if r.URL.Path == "/user" {
			return `200 {"login":"shop"}`
		}
		page, _ := strconv.Atoi(r.URL.Query().Get("page"))
		size, _ := strconv.Atoi(r.URL.Query().Get("per_page"))
		return "200 [" + strings.Join(posts[min((page-1)*size, len(posts)):min(page*size, len(posts))], ",") + "]"
	}
	return s
}

func post(id int, login, body string) string {
	return fmt.Sprintf(`{"id":%d,"body":%q,"user":{"login":%q}}`, id, body, login)
}

func TestGitHubLookup(t *testing.T) {
	const text = "Shipped. <!-- " + action + " -->"
	body := fmt.Sprintf(`{"body":%q}`, text)

	s := gitHub([]string{post(1, "eve", "What is "+action+"?"), post(2, "eve", text)}, "", false)
	require.Equal(t, "held no_lookup", s.do(t, provider.GitHub(), "POST /repos/o/r/issues "+body), "another user's issues")
	require.Equal(t, 1, s.requests)

	var comments []string
	for id := range 120 {
		comments = append(comments, post(id+1, "eve", "+1"))
	}
	s = gitHub(comments, post(121, "shop", text), true)
	require.Equal(t, "confirmed 121", s.do(t, provider.GitHub(), "POST /repos/o/r/issues/1/comments "+body))
	require.Equal(t, 1, s.effects)
}

// An SDK's request passes outside a Call only if the contract declares that it has no effect.
func TestNoEffect(t *testing.T) {
	for contract, requests := range map[string]map[string]bool{
		"sqs": {
			"POST / X-Amz-Target:AmazonSQS.GetQueueUrl": true, "POST / X-Amz-Target:AmazonSQS.ListQueues": true,
			"POST / X-Amz-Target:AmazonSQS.DeleteMessage": false, "POST / X-Amz-Target:AmazonSQS.ReceiveMessage": false,
			"POST / X-Amz-Target:AmazonSQS.PurgeQueue": false, "POST / X-Amz-Target:AmazonSQS.SendMessage": false,
		},
		"s3":        {"POST /b/k?select&select-type=2": true, "POST /b?delete": false, "DELETE /b/k?uploadId=1": false},
		"ses":       {"POST /v2/email/templates/t/render": true, "POST /v2/email/templates": false},
		"stripe":    {"POST /v1/invoices/create_preview": true, "POST /v1/invoices": false},
		"paypal":    {"POST /v1/oauth2/token": true, "POST /v1/notifications/verify-webhook-signature": true, "POST /v2/checkout/orders": false},
		"adyen":     {"POST /paymentMethods": true, "POST /payments": false},
		"github":    {"POST /app/installations/2/access_tokens": true, "DELETE /installation/token": false},
		"slack":     {"POST /conversations.list": true, "POST /oauth.v2.access": true, "POST /conversations.open": false},
		"openai":    {"POST /responses/input_tokens": true, "POST /responses": false},
		"anthropic": {"POST /v1/messages/count_tokens": true, "POST /v1/messages": false},
	} {
		for request, passes := range requests {
			s := &service{answer: func(int) (string, bool) { return "200", !passes }}
			in := row{request: request}.intent()
			req, err := http.NewRequestWithContext(t.Context(), in.Method, "https://service.test"+in.Path, nil)
			require.NoError(t, err)
			req.Header = in.Header
			resp, err := open(t, contracts[contract](), s.RoundTrip).Client().Do(req)
			if passes {
				require.NoError(t, err, request)
				require.NoError(t, resp.Body.Close())
			} else {
				require.ErrorIs(t, err, intentlog.ErrUnexpectedRequest, request)
			}
			require.Zero(t, s.effects, request)
		}
	}
}

// An SDK gets a found object, or a payout that an earlier request has made, as a success.
func TestCallGetsObject(t *testing.T) {
	const metadata = `{"event_type":"order","event_payload":{"id":"` + action + `"}}`
	slack := &service{answer: func(int) (string, bool) { return "lost", true }}
	slack.get = func(*http.Request) string {
		return `200 {"ok":true,"user_id":"U1","messages":[{"ts":"17.1","user":"U1","metadata":` + metadata + `}]}`
	}
	payPal := &service{header: "Paypal-Debug-Id:f1"}
	payPal.answer = func(n int) (string, bool) {
		if n == 1 {
			return "lost", true
		}
		return `400 {"details":[{"field":"SENDER_BATCH_ID","issue":"It already exists","link":[{"href":"/v1/payments/payouts/B1"}]}]}`, false
	}
	for _, c := range []struct {
		contract   receipt.Contract
		service    *service
		path, body string
		want       string
		outcome    error
	}{
		{provider.Slack(), slack, "/chat.postMessage", `{"channel":"C1","metadata":` + metadata + `}`, `"ts":"17.1"`, nil},
		{
			provider.PayPal(), payPal, "/v1/payments/payouts",
			`{"items":[{}],"sender_batch_header":{"sender_batch_id":"` + provider.PayPal().Key(action) + `"}}`, `"payout_batch_id":"B1"`, receipt.ErrPending,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := open(t, c.contract, c.service.RoundTrip)
			err := w.Call(t.Context(), job, name, intent.Match("service", "POST "+c.path), func(ctx context.Context) error {
				resp, err := w.ClientFor(ctx).Post("https://service.test"+c.path, "application/json", strings.NewReader(c.body))
				require.NoError(t, err)
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				require.Equal(t, http.StatusOK, resp.StatusCode)
				require.True(t, json.Valid(body))
				require.Contains(t, string(body), c.want)
				return err
			})
			require.ErrorIs(t, err, c.outcome)
			require.Equal(t, 1, c.service.effects)
		})
	}
}

// The conditions of a write are not those of its lookup, which they would make fail.
func TestS3LookupOfConditionalPut(t *testing.T) {
	s := &service{header: "X-Amz-Request-Id:r1", answer: func(int) (string, bool) { return "lost", true }}
	s.get = func(r *http.Request) string {
		if r.Header.Get("If-None-Match") == "*" {
			return "304"
		}
		return "200 Etag:e1 X-Amz-Meta-Action:" + action + " x"
	}
	require.Equal(t, "confirmed e1", s.do(t, provider.S3(), "PUT /b/lock If-None-Match:* X-Amz-Meta-Action:"+action+" x"))
}

func TestKeyLength(t *testing.T) {
	longest := strings.Repeat("j", 200) + "/" + strings.Repeat("n", 100)
	require.Len(t, provider.Adyen().Key(longest), 36)
	require.Len(t, provider.PayPal().Key(longest), 36)
	for _, contract := range []string{"stripe", "resend"} {
		r := receipt.Request{Key: longest, Intent: readTable(t, contract)[0].intent()}
		require.ErrorContains(t, contracts[contract]().HTTP.Check(r), "UUIDKey", contract)
	}
}

// The doc comment of each contract states its base URL, or says that there is none.
func TestBaseDocumented(t *testing.T) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)

	docs := map[string]string{}
	declaration := regexp.MustCompile(`(?m)((?:^//.*\n)+)func ([A-Z]\w*)\(\) receipt\.Contract`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			docs[strings.ToLower(m[2])] = m[1]
		}
	}

	for contract, newContract := range contracts {
		require.Contains(t, docs[contract], cmp.Or(newContract().HTTP.Base, "Target.Base"), contract)
	}
}

func TestWhere(t *testing.T) {
	where := func(c receipt.Contract, body any) string {
		return c.Where(receipt.Request{Intent: intent.POST("service", "/payments", body).WithAction(job, name)})
	}
	require.Contains(t, where(provider.Stripe(), url.Values{"metadata[order]": {action}}), action)
	require.Empty(t, where(provider.Stripe(), url.Values{"amount": {"1299"}}), "nothing that its dashboard could find")
	require.Contains(t, where(provider.Adyen(), map[string]any{"reference": "order-1"}), "merchant reference order-1")
	require.Empty(t, where(provider.Adyen(), map[string]any{"amount": 1299}))
}

// A hand-written fake lacks whatever marks the service's responses, so the error has to name that.
func TestNotFromServiceNamesWhatIsMissing(t *testing.T) {
	for contract, newContract := range contracts {
		first := readTable(t, contract)[0]
		c := newContract()
		_, err := c.Judge(receipt.Request{Intent: first.intent()}, receipt.Response{StatusCode: http.StatusOK, Body: []byte("{}")})
		require.ErrorContains(t, err, "HTTP.FromService requires ", contract)

		if header, _, ok := strings.Cut(first.header, ":"); ok {
			require.Contains(t, strings.ToLower(err.Error()), strings.ToLower(header), contract)
		}
	}
}

// An SDK sends Slack's token in the body, where it isn't recorded. A plain Bearer is enough to send
// the request later.
func TestSlackTokenInBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tokens []string
		slack := transport(func(r *http.Request) (*http.Response, error) {
			tokens = append(tokens, r.PostFormValue("token"))
			if len(tokens) == 1 {
				return row{}.response(`200 {"ok":false,"error":"ratelimited"}`)
			}
			return row{}.response(`200 {"ok":true,"ts":"17.1"}`)
		})
		target := intentlog.Target{Contract: provider.Slack(), Auth: intentlog.Bearer("xoxb-1"), Transport: slack}
		w := openTarget(t, target)

		err := w.Call(t.Context(), job, name, intent.Match("service", "POST /chat.postMessage"), func(ctx context.Context) error {
			resp, err := w.ClientFor(ctx).PostForm("https://slack.com/api/chat.postMessage", url.Values{"channel": {"C1"}, "token": {"xoxb-1"}})
			if err != nil {
				return err
			}
			return resp.Body.Close()
		})
		require.ErrorAs(t, err, new(*intentlog.HeldError))

		recoverAfter(t, w, time.Minute)
		require.Equal(t, "confirmed 17.1", verdictOf(w.Receipt(t.Context(), job, name)))
		require.Equal(t, []string{"xoxb-1", "xoxb-1"}, tokens)
	})
}
