package wrapped

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/google/go-github/v94/github"
	"github.com/slack-go/slack"
	stripe "github.com/stripe/stripe-go/v87"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt/provider"
)

// The built-in lookups search for the action's ID, which is the ID of the write and "/call".
const (
	id     = "order-1/effect"
	action = id + "/call"
)

// An sdk is a client library with its service. No target has Auth.
type sdk struct {
	name   string
	target intentlog.Target
	serve  handler
	// call makes the program's write, and returns the ID of what it created.
	call func(context.Context, *http.Client) (string, error)
	// isRefusal and isBusy report whether an error is the SDK's own for that response.
	isRefusal, isBusy func(error) bool
	// settles is set if a key or a lookup settles a lost response.
	settles bool
}

func isA[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

var stripeSDK = sdk{
	name: "stripe-go", target: intentlog.Target{Contract: provider.Stripe()}, serve: serveStripe, settles: true,
	call:      func(ctx context.Context, c *http.Client) (string, error) { return pay(ctx, c, nil) },
	isRefusal: hasStripeCode("card_declined"),
	isBusy:    hasStripeCode("rate_limit"),
}

// hasStripeCode uses a type assertion, as many programs do, so the error must not be wrapped.
func hasStripeCode(code stripe.ErrorCode) func(error) bool {
	return func(err error) bool {
		own, ok := err.(*stripe.Error)
		return ok && own.Code == code
	}
}

// pay creates a payment. If key is nil, the SDK makes up a random one.
func pay(ctx context.Context, c *http.Client, key *string) (string, error) {
	params := &stripe.PaymentIntentCreateParams{Amount: stripe.Int64(1799), Currency: new("eur"), Confirm: new(true)}
	params.IdempotencyKey = key
	pi, err := stripe.NewClient("sk_test", stripe.WithBackends(stripe.NewBackends(c))).V1PaymentIntents.Create(ctx, params)
	if err != nil {
		return "", err
	}
	return pi.ID, nil
}

func serveStripe(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	w.Header().Set("Request-Id", "req_1")
	if r.Method != http.MethodPost || r.Header.Get("Authorization") != "Bearer sk_test" {
		respond(w, "", 401, `{"error":{"type":"invalid_request_error"}}`)
		return
	}

	key := r.Header.Get("Idempotency-Key")
	switch f := s.write(); {
	case f == busy:
		respond(w, f, 429, `{"error":{"type":"invalid_request_error","code":"rate_limit"}}`)
	case s.keys[key] != "":
		w.Header().Set("Idempotent-Replayed", "true")
		respond(w, f, 200, "%s", s.keys[key])
	case f == refuse:
		respond(w, f, 402, `{"error":{"type":"card_error","code":"card_declined"}}`)
	default:
		s.keys[key] = fmt.Sprintf(`{"id":"pi_%d","object":"payment_intent","status":"succeeded"}`, s.commit(body))
		respond(w, f, 200, "%s", s.keys[key])
	}
}

var githubSDK = sdk{
	name: "go-github", target: intentlog.Target{Contract: provider.GitHub()}, serve: serveGitHub, settles: true,
	call: func(ctx context.Context, c *http.Client) (string, error) {
		api, err := github.NewClient(github.WithTransport(c.Transport), github.WithAuthToken("ghp_test"))
		if err != nil {
			return "", err
		}
		issue, _, err := api.Issues.Create(ctx, "o", "r", github.CreateIssueRequest{Title: "It broke", Body: new("<!-- " + action + " -->")})
		return fmt.Sprint(issue.GetNumber()), err
	},
	isRefusal: isA[*github.ErrorResponse],
	isBusy:    isA[*github.AbuseRateLimitError],
}

func serveGitHub(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	issue := func(n int) string {
		return fmt.Sprintf(`{"id":%d,"number":%[1]d,"user":{"login":"shop"},%s`, n, s.effects[n-1][1:])
	}

	w.Header().Set("X-Github-Request-Id", "r1")
	switch {
	case !slices.Contains([]string{"Bearer ghp_test", "token " + appToken}, r.Header.Get("Authorization")):
		respond(w, "", 401, `{"message":"Bad credentials"}`)
		return
	case r.URL.Path == "/user":
		respond(w, "", 200, `{"login":"shop"}`)
		return
	case r.Method == http.MethodGet:
		var issues []string
		for i := range s.effects {
			issues = append(issues, issue(i+1))
		}
		respond(w, "", 200, "[%s]", strings.Join(issues, ","))
		return
	}

	switch f := s.write(); f {
	case busy:
		w.Header().Set("Retry-After", "1")
		respond(w, f, 403, `{"message":"You have exceeded a secondary rate limit.","documentation_url":"https://docs.github.com/#secondary-rate-limits"}`)
	case refuse:
		respond(w, f, 422, `{"message":"Validation Failed","errors":[{"resource":"Issue","field":"title","code":"invalid"}]}`)
	default:
		respond(w, f, 201, "%s", issue(s.commit(body)))
	}
}

var slackSDK = sdk{
	name: "slack-go", target: intentlog.Target{Contract: provider.Slack()}, serve: serveSlack, settles: true,
	call: func(ctx context.Context, c *http.Client) (string, error) {
		_, ts, err := slack.New("xoxb-test", slack.OptionHTTPClient(c)).PostMessageContext(ctx, "C1", slack.MsgOptionText("shipped", false),
			slack.MsgOptionMetadata(slack.SlackMetadata{EventType: "order", EventPayload: map[string]any{"id": action}}))
		return ts, err
	},
	isRefusal: isA[slack.SlackErrorResponse],
	isBusy:    isA[*slack.RateLimitedError],
}

// serveSlack insists that the SDK's token is in the body, and only there. So a lookup can have got
// its Authorization header from nowhere else.
func serveSlack(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	form, _ := url.ParseQuery(string(body))
	isWrite := r.URL.Path == "/api/chat.postMessage"
	isAllowed := r.Header.Get("Authorization") == "Bearer xoxb-test"
	if isWrite {
		isAllowed = form.Get("token") == "xoxb-test" && r.Header.Get("Authorization") == ""
	}
	if !isAllowed {
		respond(w, "", 200, `{"ok":false,"error":"invalid_auth"}`)
		return
	}

	if !isWrite {
		var messages []string
		for i, effect := range s.effects {
			sent, _ := url.ParseQuery(string(effect))
			messages = append(messages, fmt.Sprintf(`{"ts":"17.%06d","bot_id":"B1","text":%q,"metadata":%s}`, i+1, sent.Get("text"), sent.Get("metadata")))
		}
		respond(w, "", 200, `{"ok":true,"bot_id":"B1","messages":[%s]}`, strings.Join(messages, ",")) // also for auth.test
		return
	}

	switch f := s.write(); f {
	case busy:
		w.Header().Set("Retry-After", "1")
		respond(w, f, 429, `{"ok":false,"error":"ratelimited"}`)
	case refuse:
		respond(w, f, 200, `{"ok":false,"error":"channel_not_found"}`)
	default:
		respond(w, f, 200, `{"ok":true,"channel":"C1","ts":"17.%06d"}`, s.commit(body))
	}
}

const (
	region   = "eu-central-1"
	sqsURL   = "https://sqs." + region + ".amazonaws.com"
	queueURL = sqsURL + "/1/orders"
)

var awsKeys = credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "secret", "")

func newSQS(c *http.Client) *sqs.Client {
	return sqs.New(sqs.Options{Region: region, Credentials: awsKeys, HTTPClient: c})
}

var sqsSDK = sdk{
	name: "sqs", target: intentlog.Target{Base: sqsURL, Contract: provider.SQS()}, serve: serveSQS,
	call:      func(ctx context.Context, c *http.Client) (string, error) { return enqueue(ctx, c, nil) },
	isRefusal: isA[*sqstypes.InvalidMessageContents],
	isBusy:    isA[*sqstypes.RequestThrottled],
}

// enqueue sends a message with many attributes, which the SDK writes in a random order.
func enqueue(ctx context.Context, c *http.Client, deduplicationID *string) (string, error) {
	attributes := map[string]sqstypes.MessageAttributeValue{}
	for i := range 10 {
		attributes[fmt.Sprint("a", i)] = sqstypes.MessageAttributeValue{DataType: new("String"), StringValue: new("x")}
	}
	out, err := newSQS(c).SendMessage(ctx, &sqs.SendMessageInput{
		QueueUrl: new(queueURL), MessageBody: new("shipped"), MessageAttributes: attributes, MessageDeduplicationId: deduplicationID,
	})
	if err != nil {
		return "", err
	}
	return aws.ToString(out.MessageId), nil
}

func serveSQS(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	w.Header().Set("X-Amzn-Requestid", "r1")
	if !isSigned(r, body) {
		respond(w, "", 403, `{"__type":"com.amazon.coral.service#InvalidSignatureException"}`)
		return
	}

	sum := md5.Sum([]byte("shipped"))
	switch r.Header.Get("X-Amz-Target") {
	case "AmazonSQS.ReceiveMessage":
		var messages []string
		for n := s.deleted + 1; n <= len(s.effects); n++ {
			messages = append(messages, fmt.Sprintf(`{"MessageId":"m%d","ReceiptHandle":"h%[1]d","Body":"shipped","MD5OfBody":"%x"}`, n, sum))
		}
		respond(w, "", 200, `{"Messages":[%s]}`, strings.Join(messages, ","))
		return
	case "AmazonSQS.DeleteMessage":
		s.deleted++
		respond(w, "", 200, `{}`)
		return
	}

	var sent struct{ MessageDeduplicationID string }
	_ = json.Unmarshal(body, &sent)
	switch f := s.write(); f {
	case busy:
		respond(w, f, 400, `{"__type":"com.amazonaws.sqs#RequestThrottled","message":"later"}`)
	case refuse:
		respond(w, f, 400, `{"__type":"com.amazonaws.sqs#InvalidMessageContents","message":"no"}`)
	default:
		key := sent.MessageDeduplicationID
		if key == "" || s.keys[key] == "" {
			s.keys[key] = fmt.Sprintf(`{"MessageId":"m%d","MD5OfMessageBody":"%x"}`, s.commit(body), sum)
		}
		respond(w, f, 200, "%s", s.keys[key])
	}
}

// isSigned verifies a signature as AWS does, by recomputing it from what was received.
func isSigned(r *http.Request, body []byte) bool {
	got := r.Header.Get("Authorization")
	_, names, _ := strings.Cut(got, "SignedHeaders=")
	names, _, _ = strings.Cut(names, ",")

	again, _ := http.NewRequest(r.Method, "https://"+r.Host+r.RequestURI, bytes.NewReader(body))
	for name := range strings.SplitSeq(names, ";") {
		if name != "host" && name != "content-length" {
			again.Header[http.CanonicalHeaderKey(name)] = r.Header.Values(name)
		}
	}

	keys := awsKeys.Value
	if r.Header.Get("X-Amz-Security-Token") != "" {
		keys = roleKeys
	}
	at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	err := v4.NewSigner().SignHTTP(r.Context(), keys, again, fmt.Sprintf("%x", sha256.Sum256(body)), "sqs", region, at)
	return err == nil && again.Header.Get("Authorization") == got
}
