package receipt_test

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// response returns a response with headers such as "Name: value".
func response(status int, body string, headers ...string) receipt.Response {
	resp := receipt.Response{StatusCode: status, Header: http.Header{}, Body: []byte(body)}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		resp.Header.Add(name, value)
	}
	return resp
}

// verdict names all outcomes and the reason that an error matches.
func verdict(err error) string {
	if err == nil {
		return "receipt"
	}
	var words []string
	for _, outcome := range []struct {
		err  error
		word string
	}{
		{receipt.ErrUnprocessed, "unprocessed"},
		{receipt.ErrRejected, "rejected"},
		{receipt.ErrPending, "pending"},
		{receipt.ErrAbsent, "absent"},
		{receipt.ErrInFlight, "in flight"},
		{receipt.ErrConflict, "conflict"},
		{receipt.ErrRedirect, "redirect"},
	} {
		if errors.Is(err, outcome.err) {
			words = append(words, outcome.word)
		}
	}
	if reason, ok := errors.AsType[receipt.Reason](err); ok {
		words = append(words, "("+string(reason)+")")
	}
	return strings.Join(words, " ")
}

func judge(c receipt.Contract, resp receipt.Response) string {
	_, err := c.Judge(receipt.Request{Intent: intent.POST("pay", "/charges", nil)}, resp)
	return verdict(err)
}

// The zero contract, with every status. Retry-After changes nothing.
func TestJudgeStatus(t *testing.T) {
	special := map[int]string{
		207: "(unclear_refusal)",
		307: "redirect (unexpected_response)", 308: "redirect (unexpected_response)",
		401: "unprocessed (auth)", 407: "unprocessed (auth)", 429: "unprocessed (throttled)",
		403: "(auth)", 408: "(transport)", 425: "(transport)",
	}
	byClass := map[int]string{1: "(unexpected_response)", 2: "receipt", 3: "(unexpected_response)", 4: "(unclear_refusal)", 5: "(transport)"}
	for status := 100; status < 600; status++ {
		want, ok := special[status]
		if !ok {
			want = byClass[status/100]
		}
		require.Equal(t, want, judge(receipt.Contract{}, response(status, "")), status)
		require.Equal(t, want, judge(receipt.Contract{}, response(status, "", "Retry-After: 1")), status)
	}
}

// Each row has a rule that applies, and later ones that would decide otherwise.
func TestJudgeOrder(t *testing.T) {
	never := func(receipt.Response) bool { return false }
	returns := func(r *receipt.Receipt, err error) func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
		return func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return r, err }
	}
	confirms := returns(&receipt.Receipt{}, nil)
	rejects := returns(nil, receipt.ErrRejected)
	abstains := returns(nil, nil)
	failedStream := response(200, "data: a\n\nevent: error\ndata: {}\n\n", "Content-Type: text/event-stream")
	for name, row := range map[string]struct {
		http receipt.HTTP
		resp receipt.Response
		want string
	}{
		"1 before 2 and 3":     {receipt.HTTP{FromService: never, ParseResponse: confirms}, response(429, ""), "unprocessed (throttled)"},
		"1 with a list":        {receipt.HTTP{RetryStatuses: []int{503}}, response(503, ""), "unprocessed (throttled)"},
		"1 replaces defaults":  {receipt.HTTP{RetryStatuses: []int{503}}, response(429, ""), "(throttled)"},
		"1 with an empty list": {receipt.HTTP{RetryStatuses: []int{}}, response(401, ""), "(auth)"},
		"2 before 3":           {receipt.HTTP{FromService: never, ParseResponse: confirms}, response(200, ""), "(unexpected_response)"},
		"2 before 6":           {receipt.HTTP{FromService: never, FinalStatuses: []int{400}}, response(400, ""), "(unexpected_response)"},
		"2 before 7":           {receipt.HTTP{FromService: never}, response(307, ""), "(unexpected_response)"},
		"2 keeps the reason":   {receipt.HTTP{FromService: never}, response(502, ""), "(transport)"},
		"3 before 4":           {receipt.HTTP{ParseResponse: confirms}, failedStream, "receipt"},
		"3 before 5":           {receipt.HTTP{ParseResponse: rejects}, response(200, ""), "rejected"},
		"3 before 6":           {receipt.HTTP{ParseResponse: confirms, FinalStatuses: []int{409}}, response(409, ""), "receipt"},
		"3 before 8":           {receipt.HTTP{ParseResponse: rejects}, response(500, ""), "rejected"},
		"3 abstains":           {receipt.HTTP{ParseResponse: abstains, FinalStatuses: []int{402}}, response(402, ""), "rejected"},
		"4 before 5":           {receipt.HTTP{ParseResponse: abstains}, failedStream, "(transport)"},
		"6 only as listed":     {receipt.HTTP{FinalStatuses: []int{402}}, response(400, ""), "(unclear_refusal)"},
	} {
		require.Equal(t, row.want, judge(receipt.Contract{HTTP: row.http}, row.resp), name)
	}
}

// A gRPC code is no HTTP status: none proves that the request was not processed, or rejected.
func TestJudgeRPC(t *testing.T) {
	c := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400, 404}}}
	for code, want := range map[string]string{
		"0": "receipt", "3": "(unclear_refusal)", "5": "(unclear_refusal)", "8": "(transport)", "14": "(transport)", "16": "(auth)", "": "(transport)",
	} {
		require.Equal(t, want, judge(c, response(200, "", "Content-Type: application/grpc", "Grpc-Status: "+code)), code)
	}
}

func TestJudgeConflictStatus(t *testing.T) {
	keysFor := func(pattern string) receipt.Contract {
		return receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{pattern}, KeyTTL: time.Hour}}}
	}
	require.Equal(t, "in flight", judge(keysFor("POST /charges"), response(409, "")))
	require.Equal(t, "(unclear_refusal)", judge(keysFor("POST /refunds"), response(409, "")))
}

// Without its body, a response counts only if the contract would not have read that.
func TestJudgeBodyOmitted(t *testing.T) {
	long := receipt.Response{StatusCode: 200, BodyOmitted: true}
	require.Equal(t, "receipt", judge(receipt.Contract{}, long))
	for _, c := range []receipt.Contract{
		{HTTP: receipt.HTTP{FromService: func(receipt.Response) bool { return true }}},
		{HTTP: receipt.HTTP{ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return nil, nil }}},
		{ParseObject: func(receipt.Request, []byte) (string, error) { return "", nil }},
	} {
		require.Equal(t, "(unexpected_response)", judge(c, long))
		require.Equal(t, "unprocessed (throttled)", judge(c, receipt.Response{StatusCode: 429, BodyOmitted: true}))
	}
}

func TestJudgeErrorWithStatus200(t *testing.T) {
	for _, row := range []struct {
		reference, body string
		field           string // the one that the error names; empty for a receipt
	}{
		{"data.create.id", `{"errors":[{"message":"no such board"}]}`, "errors"},
		{"data.create.id", `{"data":{"create":null},"errors":[{}]}`, "errors"},
		{"data.create.item.id", `{"data":{"create":{"item":null,"userErrors":[{"message":"too long"}]}}}`, "data.create.userErrors"},
		{"data.create.item.id", `{"data":{"create":{"success":false}}}`, "data.create.success"},
		{"data.create.id", `{"data":{"create":false}}`, "data.create"},
		{"items.0.id", `{"items":[{"error":true}]}`, "items.0.error"},
		{"result", `{"result":false}`, "result"},
		{"id", " {\n \"ok\" : false \n} ", "ok"},
		{"id", `{"error":"denied"}`, "error"},
		{"id", `{"error":{"code":0}}`, "error"},
		{"id", `{"error_code":-1}`, "error_code"},
		{"id", `{"error_code":1e999}`, "error_code"},
		{"id", `{"id":null,"error_code":"E7"}`, "error_code"},
		{"id", `{"id":0,"success":false}`, "success"},
		{"id", `{"id":"00000000-0000-0000-0000-000000000000","success":false}`, "success"},

		// Nothing reports a failure.
		{"id", `{"merged":true}`, ""},
		{"id", `{"merged":false}`, ""},
		{"id", `{"errors":[]}`, ""},
		{"id", `{"error_code":0}`, ""},
		{"id", `{"error":null,"errors":[ ],"error_code":0.0,"userErrors":{ }}`, ""},
		{"id", `{"error":false,"errors":"","error_code":"0","ok":true,"success":null}`, ""},
		{"id", `{"id":0}`, ""},
		{"id", `null`, ""},
		{"id", ``, ""},
		{"id", `error`, ""},
		{"result", `{"result":true}`, ""},

		// The failure is elsewhere.
		{"id", `{"name":"nightly","last_run":{"error":"timeout"}}`, ""},
		{"items.0.id", `{"items":[{},{"error":true}]}`, ""},

		// Errors beside an ID may be warnings, but a flag speaks for the object.
		{"id", `{"id":7,"errors":["a label was ignored"]}`, ""},
		{"data.id", `{"data":{"id":"a"},"error":"partial"}`, ""},
		{"data.id", `{"data":{"id":"a","ok":false},"error":"partial"}`, "data.ok"},
		{"", `{"error":"denied"}`, "error"},

		// Without an ID, an envelope is opened.
		{"id", `{"json":{"error":"timeout"}}`, "json.error"},
		{"", `{"data":{"create":{"ok":false}}}`, "data.create.ok"},
	} {
		got, err := receipt.Contract{Reference: row.reference}.Judge(receipt.Request{}, response(200, row.body))
		if row.field == "" {
			require.NoError(t, err, row.body)
			continue
		}
		require.Nil(t, got, row.body)
		require.Equal(t, "(unclear_refusal)", verdict(err), row.body)
		require.ErrorContains(t, err, strconv.Quote(row.field)+" reports a failure", row.body)
	}
}

func TestJudgeErrorWithStatus200DefersToParsers(t *testing.T) {
	failure := response(200, `{"errors":["denied"]}`)
	returning := func(r *receipt.Receipt, err error) receipt.Contract {
		c := receipt.Contract{Reference: "id"}
		c.HTTP.ParseResponse = func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return r, err }
		return c
	}
	require.Equal(t, "receipt", judge(returning(&receipt.Receipt{}, nil), failure))
	require.Equal(t, "rejected", judge(returning(nil, receipt.ErrRejected), failure))
	require.Equal(t, "unprocessed", judge(returning(nil, receipt.ErrUnprocessed), failure))
	require.Equal(t, "(unclear_refusal)", judge(returning(nil, nil), failure))

	parsing := receipt.Contract{Reference: "id", ParseObject: func(receipt.Request, []byte) (string, error) { return "", nil }}
	require.Equal(t, "receipt", judge(parsing, failure))
}

func TestJudgeErrorWithStatus200Message(t *testing.T) {
	const advice = " reports a failure (handle that in HTTP.ParseResponse)"
	for body, want := range map[string]string{
		`{"errors":[{"message":"no such board"}]}`:                    `"errors"` + advice + ": no such board",
		`{"data":{"create":{"userErrors":[{"message":"too long"}]}}}`: `"data.create.userErrors"` + advice + ": too long",
		`{"data":false,"message":"no access"}`:                        `"data"` + advice + ": no access",
		`{"data":{"ok":false},"message":"no access"}`:                 `"data.ok"` + advice + ": no access",
		`{"ok":false}`: `"ok"` + advice,
	} {
		_, err := receipt.Contract{Reference: "data.create.id"}.Judge(receipt.Request{}, response(200, body))
		require.EqualError(t, err, "status 200: "+want)
	}
}

func TestJudgeObject(t *testing.T) {
	for _, row := range []struct {
		parsed    string // the reference from ParseObject
		err       error
		want      string
		reference string // empty if there must be no receipt
	}{
		{"", nil, "receipt", "po_1"},
		{"other", nil, "receipt", "other"},
		{"", receipt.ErrPending, "pending", "po_1"},
		{"", receipt.ErrRejected, "rejected", "po_1"},
		{"", errors.New("no idea"), "(unexpected_response)", ""},
		{"", receipt.ReasonUnclearRefusal, "(unclear_refusal)", ""},
		// The object exists, so these can't be true.
		{"", receipt.ErrUnprocessed, "(unexpected_response)", ""},
		{"", receipt.ErrAbsent, "(unexpected_response)", ""},
	} {
		c := receipt.Contract{Reference: "payout.id", ParseObject: func(receipt.Request, []byte) (string, error) { return row.parsed, row.err }}
		got, err := c.Judge(receipt.Request{}, response(201, `{"payout":{"id":"po_1"}}`))
		require.Equal(t, row.want, verdict(err))
		require.Equal(t, row.reference != "", got != nil, row.want)
		if got != nil {
			require.Equal(t, row.reference, got.Reference)
			require.Equal(t, 201, got.StatusCode)
		}
		require.Equal(t, "(transport)", judge(c, response(500, "{}")), "an error's body is no object")
	}
}

// ParseResponse may say "pending" by the status alone, and may return one receipt many times.
func TestJudgeParsedReceipt(t *testing.T) {
	shared := &receipt.Receipt{}
	c := receipt.Contract{Reference: "id"}
	c.HTTP.ParseResponse = func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		if resp.StatusCode == http.StatusAccepted {
			return nil, receipt.ErrPending
		}
		return shared, nil
	}
	for status, want := range map[int]string{200: "receipt", 202: "pending"} {
		got, err := c.Judge(receipt.Request{}, response(status, `{"id":7}`))
		require.Equal(t, want, verdict(err))
		require.Equal(t, "7", got.Reference)
		require.Equal(t, status, got.StatusCode)
	}
	require.Zero(t, *shared)
}

func TestJudgeStored(t *testing.T) {
	stored := func(c receipt.Contract, status int) bool {
		_, err := c.Judge(receipt.Request{}, response(status, ""))
		failure, ok := errors.AsType[*receipt.ResponseError](err)
		require.True(t, ok)
		return failure.Stored
	}
	c := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400, 402}}}
	require.False(t, stored(c, 400), "a gateway may have written it")
	c.HTTP.FromService = func(receipt.Response) bool { return true }
	require.True(t, stored(c, 400))
	require.False(t, stored(c, 500), "it is no rejection")
	c.HTTP.Stored = func(resp receipt.Response) bool { return resp.StatusCode == 402 }
	require.False(t, stored(c, 400))
	require.True(t, stored(c, 402))
}

func TestJudgeRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * 365 * 24 * time.Hour) // the bubble begins in 2000, when a Unix time had nine digits
		date := func(d time.Duration) string { return "Retry-After: " + time.Now().Add(d).UTC().Format(http.TimeFormat) }
		reset := func(at int64) string { return "X-Ratelimit-Reset: " + strconv.FormatInt(at, 10) }
		inAMinute := time.Now().Add(time.Minute)
		for _, row := range []struct {
			headers []string
			want    time.Duration
		}{
			{nil, 0},
			{[]string{"Retry-After: 3"}, 3 * time.Second},
			{[]string{"Retry-After: 0.5"}, 500 * time.Millisecond},
			{[]string{"Retry-After: -3"}, 0},
			{[]string{"Retry-After: soon"}, 0},
			{[]string{"Retry-After: NaN"}, 0},
			{[]string{"Retry-After: 3601"}, time.Hour},
			{[]string{"Retry-After: 99999999999999999999"}, time.Hour},
			{[]string{"Retry-After: Inf"}, time.Hour},
			{[]string{date(time.Minute)}, time.Minute},
			{[]string{date(-time.Minute)}, 0},
			{[]string{"Retry-After: Fri, 31 Dec 9999 23:59:59 GMT"}, time.Hour},
			{[]string{reset(inAMinute.Unix()), "X-Ratelimit-Remaining: 0"}, time.Minute},
			{[]string{reset(inAMinute.UnixMilli()), "X-Ratelimit-Remaining: 0"}, time.Minute},
			{[]string{reset(inAMinute.UnixMicro()), "X-Ratelimit-Remaining: 0"}, time.Minute},
			{[]string{reset(inAMinute.UnixNano()), "X-Ratelimit-Remaining: 0"}, time.Minute},
			{[]string{reset(inAMinute.UnixMilli() + 1), "X-Ratelimit-Remaining: 0"}, 61 * time.Second},
			{[]string{reset(inAMinute.UnixNano() + 1), "X-Ratelimit-Remaining: 0"}, 61 * time.Second},
			{[]string{reset(inAMinute.Unix()), "X-Ratelimit-Remaining: 5"}, 0},
			{[]string{"X-Ratelimit-Reset: 60", "X-Ratelimit-Remaining: 0"}, 0},
			{[]string{"X-Ratelimit-Reset: 253402300799", "X-Ratelimit-Remaining: 0"}, time.Hour},
		} {
			_, err := receipt.Contract{}.Judge(receipt.Request{}, response(503, "", row.headers...))
			failure, _ := errors.AsType[*receipt.ResponseError](err)
			require.Equal(t, row.want, failure.RetryAfter, row.headers)
		}
	})
}

func TestJudgeHeaders(t *testing.T) {
	c := receipt.Contract{HTTP: receipt.HTTP{KeepHeaders: []string{"x-balance"}}}
	headers := []string{"Location: /1", "X-Request-Id: 1", "X-Balance: 5", "Set-Cookie: a=b", "X-Session-Id: s", "Server: s"}
	want := http.Header{"Location": {"/1"}, "X-Request-Id": {"1"}, "X-Balance": {"5"}}

	got, err := c.Judge(receipt.Request{}, response(201, "", headers...))
	require.NoError(t, err)
	require.Equal(t, want, got.Header)

	_, err = c.Judge(receipt.Request{}, response(400, "", headers...))
	failure, _ := errors.AsType[*receipt.ResponseError](err)
	require.Equal(t, want, failure.Response.Header)
}

func TestJudgeMessage(t *testing.T) {
	for body, want := range map[string]string{
		`{"error":{"message":"No funds"}}`:                      "status 402: No funds",
		`<Error><Message>No funds</Message></Error>`:            "status 402: No funds",
		`{"card":"4111"}`:                                       "status 402",
		fmt.Sprintf(`{"message":%q}`, strings.Repeat("x", 300)): "status 402: " + strings.Repeat("x", 200),
	} {
		_, err := receipt.Contract{}.Judge(receipt.Request{}, response(402, body))
		require.EqualError(t, err, want)
	}
}
