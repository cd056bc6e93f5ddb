package provider_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

const action = "order-1/charge"

// contracts are all contracts of this package.
var contracts = map[string]receipt.Contract{
	"stripe": provider.Stripe(), "paypal orders": provider.PayPalOrders(), "paypal payments": provider.PayPalPayments(),
	"square": provider.Square(), "adyen": provider.Adyen(), "ietf": provider.IETF(time.Hour), "slack": provider.Slack(),
	"twilio": provider.Twilio(), "sendgrid": provider.SendGrid(), "resend": provider.Resend(), "github": provider.GitHub(),
	"graphql": provider.GraphQL("https://api.example/graphql"), "openai": provider.OpenAI(), "anthropic": provider.Anthropic(),
	"sqs": provider.SQS(), "fifo": provider.FIFO(), "s3": provider.S3(),
	"pagerduty": provider.PagerDuty(), "influxdb": provider.InfluxDB(), "kubernetes": provider.Kubernetes(),
}

func TestContractsValid(t *testing.T) {
	for name, c := range contracts {
		require.NoError(t, c.Check(), name)
		if c.HTTP.Base != "" {
			require.NoError(t, (&httpcall.Service{HTTP: c.HTTP}).Check(), name)
		}
	}
}

func TestKeyTTL(t *testing.T) {
	const day = 24 * time.Hour
	for name, keeps := range map[string]time.Duration{
		"stripe": day, "paypal orders": 6 * time.Hour, "paypal payments": 45 * day, "adyen": 7 * day, "resend": day,
		"fifo": 5 * time.Minute, "ietf": time.Hour,
		"square": 0, "slack": 0, "twilio": 0, "sendgrid": 0, "github": 0, "openai": 0, "anthropic": 0, "sqs": 0, "s3": 0, "graphql": 0,
		"pagerduty": 0, "influxdb": 0, "kubernetes": 0,
	} {
		require.Equal(t, keeps, contracts[name].KeyTTL, name)
	}
}

// judged returns how the contract classifies a response.
func judged(t *testing.T, c receipt.Contract, status int, header, body string) decide.Response {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if name, value, ok := strings.Cut(header, ": "); ok {
			w.Header().Set(name, value)
		}
		w.WriteHeader(status)
		if status != 204 {
			_, _ = io.WriteString(w, body)
		}
	}))
	defer srv.Close()
	s := &httpcall.Service{Base: srv.URL, HTTP: c.HTTP}
	require.NoError(t, s.Check())
	in := intent.POST("t", "/effects", []byte("x"))
	in.Action = action
	return decide.Send(t.Context(), s.Send, receipt.Request{Key: action, Intent: in})
}

func TestParseResponse(t *testing.T) {
	for _, row := range []struct {
		contract string
		status   int
		header   string
		body     string
		want     decide.Result
		says     string // the reference, or the reason
	}{
		{"stripe", 200, "", `{"id":"pi_1"}`, decide.Accepted, "pi_1"},
		{"stripe", 400, "", `{"error":{"type":"invalid_request_error","code":"parameter_missing"}}`, decide.Refused, "unclear_refusal"},
		{"stripe", 400, "", `{"error":{"type":"idempotency_error"}}`, decide.Conflict, "conflict"},
		{"stripe", 409, "", `{"error":{"type":"idempotency_error","code":"idempotency_key_in_use"}}`, decide.InFlight, "in_flight"},
		{"stripe", 402, "", `{"error":{"type":"card_error","code":"card_declined"}}`, decide.Refused, "unclear_refusal"},
		{"stripe", 401, "", ``, decide.Lost, "auth"},
		{"stripe", 429, "", `{"error":{"type":"invalid_request_error","code":"rate_limit"}}`, decide.Unprocessed, "throttled"},
		{"stripe", 200, "Idempotent-Replayed: true", `{"id":"pi_1"}`, decide.Conflict, "conflict"},
		{"stripe", 500, "", `{"error":{"type":"api_error"}}`, decide.Lost, "transport"},

		{"paypal orders", 201, "", `{"id":"5O1","status":"CREATED"}`, decide.Accepted, "5O1"},
		{"paypal orders", 409, "", `{"details":[{"issue":"PREVIOUS_REQUEST_IN_PROGRESS"}]}`, decide.InFlight, "in_flight"},
		{"paypal orders", 422, "", `{"name":"UNPROCESSABLE_ENTITY","details":[{"issue":"INSTRUMENT_DECLINED"}]}`, decide.Refused, "unclear_refusal"},
		{"paypal orders", 422, "", `{"details":[{"issue":"PAYPAL_REQUEST_ID_PREVIOUSLY_USED"}]}`, decide.Conflict, "conflict"},
		{"paypal payments", 201, "", `{"id":"2","status":"COMPLETED"}`, decide.Accepted, "2"},
		{"paypal payments", 201, "", `{"status":"DECLINED"}`, decide.Refused, "unclear_refusal"},
		{"paypal payments", 200, "", `{"status":"FAILED"}`, decide.Lost, "unclear_refusal"},

		{"square", 200, "", `{"payment":{"id":"bP1"}}`, decide.Accepted, "bP1"},
		{"square", 400, "", `{"errors":[{"code":"IDEMPOTENCY_KEY_REUSED"}]}`, decide.Conflict, "conflict"},
		{"square", 402, "", `{"errors":[{"code":"CARD_DECLINED"}]}`, decide.Refused, "unclear_refusal"},

		{"adyen", 200, "", `{"pspReference":"88","resultCode":"Authorised"}`, decide.Accepted, "88"},
		{"adyen", 200, "", `{"resultCode":"Refused"}`, decide.Refused, "unclear_refusal"},
		{"adyen", 200, "", `{"resultCode":"Error"}`, decide.Lost, "unclear_refusal"},
		{"adyen", 422, "", `{"errorCode":"704"}`, decide.InFlight, "in_flight"},
		{"adyen", 503, "transient-error: true", `{"errorCode":"703"}`, decide.Unprocessed, "throttled"},
		{"adyen", 422, "transient-error: false", `{"errorCode":"702"}`, decide.Lost, "unclear_refusal"},

		{"ietf", 201, "", `{}`, decide.Accepted, ""},
		{"ietf", 409, "", ``, decide.InFlight, "in_flight"},
		{"ietf", 422, "", ``, decide.Conflict, "conflict"},

		{"slack", 200, "", `{"ok":true,"ts":"1503435956.000247"}`, decide.Accepted, "1503435956.000247"},
		{"slack", 200, "", `{"ok":false,"error":"channel_not_found"}`, decide.Refused, "unclear_refusal"},
		{"slack", 200, "", `{"ok":false,"error":"internal_error"}`, decide.Lost, "transport"},
		{"slack", 200, "", `{"ok":false,"error":"invalid_auth"}`, decide.Unprocessed, "auth"},
		{"slack", 200, "", `<html>`, decide.Lost, "unexpected_response"},
		{"slack", 429, "Retry-After: 30", `{"ok":false,"error":"ratelimited"}`, decide.Unprocessed, "throttled"},
		{"slack", 200, "", `{"ok":false,"error":"ratelimited"}`, decide.Unprocessed, "throttled"},

		{"twilio", 201, "", `{"sid":"SM1"}`, decide.Accepted, "SM1"},
		{"twilio", 429, "", `{"code":20429}`, decide.Unprocessed, "throttled"},
		{"twilio", 400, "", `{"code":21211,"message":"invalid To"}`, decide.Refused, "unclear_refusal"},
		{"sendgrid", 202, "X-Message-Id: m1", ``, decide.Accepted, "m1"},
		{"resend", 200, "", `{"id":"49a3"}`, decide.Accepted, "49a3"},
		{"resend", 409, "", `{"name":"invalid_idempotent_request"}`, decide.Conflict, "conflict"},
		{"resend", 409, "", `{"name":"concurrent_idempotent_requests"}`, decide.InFlight, "in_flight"},

		{"github", 201, "", `{"id":7,"number":1}`, decide.Accepted, "7"},
		{"github", 403, "Retry-After: 60", `{"message":"secondary rate limit"}`, decide.Unprocessed, "throttled"},
		{"github", 403, "", `{"message":"Resource not accessible"}`, decide.Lost, "auth"},
		{"github", 422, "", `{"message":"Validation Failed"}`, decide.Refused, "unclear_refusal"},
		{"graphql", 200, "", `{"data":{"refund":{"id":"1"}}}`, decide.Accepted, ""},
		{"graphql", 200, "", `{"errors":[{"message":"no such field"}]}`, decide.Refused, "unclear_refusal"},
		{"graphql", 200, "", `{"data":{"refund":null},"errors":[{"message":"timeout"}]}`, decide.Lost, "unclear_refusal"},

		{"sqs", 200, "", `{"MessageId":"5fea"}`, decide.Accepted, "5fea"},
		{"sqs", 400, "", `{"__type":"com.amazonaws.sqs#RequestThrottled"}`, decide.Unprocessed, "throttled"},
		{"sqs", 400, "", `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`, decide.Refused, "unclear_refusal"},
		{"sqs", 200, "", `{"Successful":[{"Id":"1"}],"Failed":[]}`, decide.Accepted, ""},
		{"sqs", 200, "", `{"Successful":[{"Id":"1"}],"Failed":[{"Id":"2","Code":"InternalError"}]}`, decide.Lost, "unclear_refusal"},
		{"sqs", 200, "", `{"Failed":[{"Id":"1","Code":"InvalidMessageContents","SenderFault":true}]}`, decide.Refused, "unclear_refusal"},
		{"sqs", 200, "", `{"Failed":[{"Id":"1","Code":"ServiceUnavailable"}]}`, decide.Unprocessed, "throttled"},
		{"sqs", 200, "", `{"Failed":[{"Id":"1","Code":"InternalError"}]}`, decide.Lost, "unclear_refusal"},
		{"sqs", 200, "", `{"Failed":[{"Code":"InvalidMessageContents","SenderFault":true},{"Code":"InternalError"}]}`, decide.Lost, "unclear_refusal"},
		{"s3", 200, "", `<?xml version="1.0"?> <Error><Code>InternalError</Code></Error>`, decide.Lost, "unclear_refusal"},
		{"s3", 200, "", `<DeleteResult><Deleted/><Error><Code>AccessDenied</Code></Error></DeleteResult>`, decide.Lost, "unclear_refusal"},
		{"s3", 200, `Etag: "9a"`, ``, decide.Accepted, `"9a"`},
		{"s3", 503, "", `<Error><Code>SlowDown</Code></Error>`, decide.Unprocessed, "throttled"},
		{"pagerduty", 202, "", `{"status":"success","dedup_key":"d1"}`, decide.Accepted, "d1"},
		{"influxdb", 204, "", ``, decide.Accepted, ""},
		{"kubernetes", 201, "", `{"kind":"Pod","metadata":{"name":"a","uid":"u1"}}`, decide.Accepted, "u1"},
		{"kubernetes", 409, "", `{"kind":"Status","reason":"AlreadyExists"}`, decide.Refused, "unclear_refusal"},
		{"anthropic", 529, "", `{"error":{"type":"overloaded_error"}}`, decide.Lost, "transport"},
	} {
		a := judged(t, contracts[row.contract], row.status, row.header, row.body)
		require.Equal(t, row.want, a.Result, "%s %d %s", row.contract, row.status, row.body)
		if a.Result == decide.Accepted {
			require.Equal(t, row.says, a.Receipt.Reference, "%s %s", row.contract, row.body)
		} else {
			require.Equal(t, row.says, string(a.Reason), "%s %d %s", row.contract, row.status, row.body)
		}
	}
}

func TestCheckInvalidKeys(t *testing.T) {
	with := func(key, body string) receipt.Request {
		return receipt.Request{Key: key, Intent: intent.POST("t", "/", []byte(body))}
	}
	square, stripe := contracts["square"].HTTP.Check, contracts["stripe"].HTTP.Check
	require.NoError(t, square(with(action, `{"idempotency_key":"order-1/charge"}`)))
	for _, body := range []string{``, `[]`, `{}`, `{"idempotency_key":"other"}`, `{"a":{"idempotency_key":"order-1/charge"}}`} {
		require.ErrorIs(t, square(with(action, body)), provider.ErrKey, body)
	}
	require.NoError(t, stripe(with(strings.Repeat("x", 255), "")))
	require.ErrorIs(t, stripe(with(strings.Repeat("x", 256), "")), provider.ErrKey)
	require.Equal(t, `"order-1/charge"`, contracts["ietf"].HTTP.Key(action))
}

func TestIsQuery(t *testing.T) {
	asks := contracts["graphql"].HTTP.IsQuery
	require.True(t, asks(intent.POST("t", "", []byte(`{"query":"{ viewer { login } }"}`))))
	require.False(t, asks(intent.POST("t", "", []byte(`{"query":"mutation { refund { id } }"}`))))
	require.False(t, asks(intent.POST("t", "", []byte(`not JSON`))))
	asks = contracts["sqs"].HTTP.IsQuery
	require.True(t, asks(intent.POST("t", "/", nil).WithHeader("X-Amz-Target", "AmazonSQS.ReceiveMessage")))
	require.False(t, asks(intent.POST("t", "/", nil).WithHeader("X-Amz-Target", "AmazonSQS.SendMessage")))
	require.False(t, asks(intent.POST("t", "/", nil)))
}

// The key was used before: by a program with another log, or by a job that was deleted.
func TestParseResponseStripeReplayed(t *testing.T) {
	stored := receipt.Response{Code: 200, Header: http.Header{"Idempotent-Replayed": {"true"}}, Body: []byte(`{"id":"pi_1"}`)}
	read := contracts["stripe"].HTTP.ParseResponse
	_, err := read(receipt.Request{}, stored)
	require.ErrorIs(t, err, receipt.ErrConflict)
	r, err := read(receipt.Request{Repeated: true}, stored)
	require.NoError(t, err)
	require.Equal(t, "pi_1", r.Reference)
}

func TestRepeatable(t *testing.T) {
	for _, row := range []struct {
		contract, method, path, body string
		may                          bool
	}{
		{"pagerduty", "POST", "/v2/enqueue", `{"event_action":"trigger","dedup_key":"d1"}`, true},
		{"pagerduty", "POST", "/v2/enqueue", `{"event_action":"trigger"}`, false},
		{"influxdb", "POST", "/api/v2/write?bucket=b", "m,host=a v=1 1700000000\n# note\nm v=2 1700000001\n", true},
		{"influxdb", "POST", "/api/v2/write", "m v=1 1700000000\nm,host=a v=2", false},
		{"influxdb", "POST", "/api/v2/write", `m text="ends with 1700000000"`, false},
		{"influxdb", "POST", "/api/v2/write", "", false},
		{"influxdb", "POST", "/api/v2/buckets", "{} 1", false},
		{"kubernetes", "POST", "/api/v1/namespaces/n/pods", `{"metadata":{"name":"a"}}`, true},
		{"kubernetes", "POST", "/api/v1/namespaces/n/pods", `{"metadata":{"generateName":"a-"}}`, false},
		{"kubernetes", "PUT", "/api/v1/namespaces/n/pods/a", `{"metadata":{"name":"a","resourceVersion":"7"}}`, true},
		{"kubernetes", "PUT", "/api/v1/namespaces/n/pods/a", `{"metadata":{"name":"a"}}`, false},
		{"kubernetes", "DELETE", "/api/v1/namespaces/n/pods/a", ``, false},
	} {
		in := intent.Intent{Method: row.method, Path: row.path, Payload: []byte(row.body)}
		require.Equal(t, row.may, contracts[row.contract].Repeatable(in), "%s %s", row.contract, row.body)
	}
}
