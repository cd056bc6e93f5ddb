package bothapis

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

const (
	confirmed, refused, unexpected = "confirmed", "unclear_refusal", "unexpected_response"

	page     = "<!DOCTYPE html><html><body>Please log in</body></html>"
	htmlType = "Content-Type: text/html"

	failedPayout = `{"id":"po_1","status":"failed"}`
)

func soap(body string) string {
	return `<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Header/><s:Body>` + body + `</s:Body></s:Envelope>`
}

func utf16(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

func TestResponseWithStatus200(t *testing.T) {
	t.Parallel()
	rpc := post("/", `{"method":"pay","params":[],"id":1}`)
	xmlRequest := intent.POST(Target, "/claims", []byte(`<claim><status>Rejected</status></claim>`))
	multipart := intent.POST(Target, "/runs", []byte("--b\r\nContent-Disposition: form-data; name=state\r\n\r\nfailed\r\n--b--\r\n")).
		WithHeader("Content-Type", "multipart/form-data; boundary=b")

	for i, row := range []struct {
		want         string
		body, header string
		status       int
		in           intent.Intent // defaults to order
		only         string        // one of the contracts below; by default, "none" and "Reference"
	}{
		// Pages.
		{want: unexpected, body: page, header: htmlType},
		{want: unexpected, body: page},
		{want: unexpected, body: "\ufeff\n<html lang=en>", header: "Content-Type: application/json"},
		{want: unexpected, body: `<?xml version="1.0"?>` + page, header: "Content-Type: application/xhtml+xml"},
		{want: unexpected, body: page, header: htmlType, in: order.WithHeader("Accept", "*/*, text/html;q=0")},
		{want: unexpected, body: page, header: htmlType, in: order.WithHeader("Accept", "application/json, text/html;q=0.9")},
		{want: unexpected, body: page, header: htmlType, in: order.WithHeader("Accept", "text/html"), only: "Reference"},
		{want: confirmed, body: page, header: htmlType, in: order.WithHeader("Accept", "text/html, */*;q=0.8"), only: "none"},
		{want: confirmed, body: `{"id":7}`, header: htmlType},
		{want: confirmed, body: `<?xml version="1.0"?><ticket id="7"/>`, header: htmlType},
		{want: confirmed, body: "OK", header: htmlType},
		{want: confirmed},

		// Errors.
		{want: refused, body: `{"ok":false}`},
		{want: refused, body: `{"id":"tx_1","Success":"false"}`},
		{want: refused, body: `{"errors":[{"message":"no such board"}]}`},
		{want: refused, body: `{"ErrorCode":406}`},
		{want: refused, body: `{"data":{"create":null},"errors":[{"message":"no such board"}]}`},
		{want: refused, body: `{"id":0,"error":"denied"}`},
		{want: refused, body: `{"jsonrpc":"2.0","id":1,"error":{"code":-32602}}`},
		{want: refused, body: `{"result":null,"id":1,"error":{"code":-6}}`, in: rpc},
		{want: refused, body: `{"error":"bad token"}`, in: post("/logs", `{"error":"disk full"}`)},
		{want: confirmed, body: `{"result":"ab","id":1,"error":null}`, in: rpc},
		{want: confirmed, body: `{"error":"OK"}`},
		{want: confirmed, body: `{"error":{"code":0,"message":"Success"},"errors":[],"ok":true}`},
		{want: confirmed, body: `{"error":"disk full"}`, in: post("/logs", `{"entry":{"error":"disk full"}}`)},
		{want: confirmed, body: `{"success":false}`, in: intent.POST(Target, "/runs", url.Values{"run[success]": {"false"}})},
		{want: confirmed, body: `{"id":7,"errors":["a label was ignored"]}`},
		{want: confirmed, body: `{"data":{"a":null,"b":{}},"errors":[{"message":"slow"}]}`, only: "none"},

		// Errors in place of the ID.
		{want: refused, body: `{"error":{"InsufficientFunds":{}}}`},
		{want: refused, body: `{"error":{"Transfer":{"InsufficientFunds":null}}}`},
		{want: refused, body: `{"error_code":200,"error_msg":"Permissions error"}`, only: "Reference"},
		{want: refused, body: `{"id":true,"error":"no such board"}`},
		{want: refused, body: `[false]`, only: "index"},
		{want: refused, body: `{"status":false}`},
		{want: refused, body: `{"status":422}`},
		{want: refused, body: `{"statusCode":500,"body":"oops"}`},
		{want: refused, body: `{"code":"404","data":{"retry":false}}`},
		{want: refused, body: `{"errorType":"Runtime.ExitError"}`},
		{want: refused, body: `{"data":{"balance":5},"error":"insufficient funds"}`},
		{want: confirmed, body: `[{"id":7}]`, only: "index"},
		{want: confirmed, body: `{"error_code":200,"error_msg":"OK"}`},
		{want: confirmed, body: `{"error":{"code":null,"param":null},"errors":{"email":[]},"errorType":"None"}`},
		{want: confirmed, body: `{"data":{"balance":5},"error":""}`},
		{want: confirmed, body: `{"id":7,"status":false,"code":404,"errorType":"Timeout"}`},
		{want: confirmed, body: `{"status":201,"code":600}`},
		{want: confirmed, body: `{"id":"batch_1","succeeded":0}`},
		{want: refused, body: `{"id":"batch_1","succeeded":false}`},
		{want: refused, body: `{"succeeded":0}`},

		// Envelopes and GraphQL.
		{want: refused, body: `{"json":{"errors":[["RATELIMIT","try again"]]}}`},
		{want: refused, body: `{"payment":{"id":"p1","status":"failed"}}`},
		{want: refused, body: `{"data":{"create":{"product":null,"userErrors":[{"message":"no title"}]}}}`},
		{want: refused, body: `{"data":{"create":{"success":false}},"extensions":{}}`},
		{want: confirmed, body: `{"json":{"errors":[],"data":{"id":"t3"}}}`},
		{want: confirmed, body: `{"ticket":{"id":7,"errors":["a label was ignored"]}}`},
		{want: confirmed, body: `{"last_run":{"status":"failed"},"name":"nightly"}`},
		{want: confirmed, body: `{"data":{"create":{"product":{"id":"p1"},"userErrors":[]}}}`},
		{want: confirmed, body: `{"data":{"build":{"status":"FAILED"}}}`},
		{want: confirmed, body: `{"data":{"id":"1","attributes":{"code":404}}}`},

		// A list with one element.
		{want: refused, body: `[{"status":"rejected","_id":"a1"}]`},
		{want: refused, body: ` [{"id":"a1","status":"rejected"}]`},
		{want: refused, body: `[{"id":"a1","status":"rejected"}]`, only: "index"},
		{want: refused, body: `{"data":[{"status":"error"}]}`},
		{want: refused, body: `[{"data":{"create":null},"errors":[{"message":"no such board"}]}]`},
		{want: refused, body: `[{"jsonrpc":"2.0","id":1,"error":{"code":-32602}}]`},
		{want: refused, body: `[{"result":null,"id":1,"error":{"code":-6}}]`, in: post("/", `[{"method":"pay","params":[],"id":1}]`)},
		{want: refused, body: `{"code":422,"data":[{"id":"email"}]}`},
		{want: confirmed, body: `[{"status":"sent","_id":"a1","reject_reason":null}]`},
		{want: confirmed, body: `{"data":[{"status":"ok","id":"a1"}]}`},
		{want: confirmed, body: `[{"id":7,"errors":["a label was ignored"]}]`},
		{want: confirmed, body: `[{"id":7,"status":"rejected"}]`, in: post("/claims/7/reject", `{}`)},
		{want: confirmed, body: `{"data":[{"status":"error"}]}`, in: post("/alerts", `[{"status":"error"}]`)},
		{want: confirmed, body: `[{"status":"rejected"},{"status":"rejected"}]`},
		{want: confirmed, body: `[{"status":"rejected"},null]`},
		{want: confirmed, body: `[]`},

		// What the request only mentions is no excuse.
		{want: refused, body: failedPayout, in: post("/payouts", `{"currency":"NOK"}`)},
		{want: refused, body: failedPayout, in: post("/payouts", `{"surname":"Ko","address":{"state":"KO"}}`)},
		{want: refused, body: failedPayout, in: post("/payouts", `{"notify_on":["failed"]}`)},
		{want: refused, body: failedPayout, in: post("/payouts", `{"callback":"failed","transaction":"fail","action":"retry_failed"}`)},
		{want: refused, body: failedPayout, in: post("/templates/payment-failed/send", `{}`)},
		{want: refused, body: failedPayout, in: post("/payouts/failed-1729", `{}`)},
		{want: refused, body: failedPayout, in: post("/rates/NOK", `{}`)},
		{want: refused, body: failedPayout, in: post("/decline", `{}`)},
		{want: refused, body: `{"id":7,"status":"error"}`, in: post("/alerts", `{"severity":"error"}`)},
		{want: refused, body: `{"success":false,"message":"invalid API key"}`, in: post("/alerts", `{"success":false}`)},
		{want: refused, body: `{"status":"error","errorMsg":"invalid API key"}`, in: post("/alerts", `{"status":"error"}`)},
		{want: refused, body: `{"status":"denied"}`, in: post("/claims/7/reject", `{}`)},
		{want: refused, body: `{"status":"rejected"}`, in: post("/claims/7", `{"verdict":"rejected"}`)},
		{want: refused, body: `{"id":7,"status":"declined"}`, in: post("/charges", `{"on_duplicate_action":"reject"}`)},
		{want: refused, body: `{"success":false,"data":"invalid API key"}`, in: post("/alerts", `{"success":false}`)},
		{want: refused, body: `{"success":false,"err":"unauthorized"}`, in: post("/alerts", `{"success":false}`)},
		{want: refused, body: failedPayout, in: post("/templates/payment-failed/v2", `{}`)},
		{want: refused, body: `{"error":{"InsufficientFundsError":{}}}`},
		{want: refused, body: `{"error":{"InvalidCode":[]}}`},
		{want: refused, body: utf16(`{"error":"x"}`) + "\n"},
		{want: refused, body: `{"errors":{"InsufficientFunds":{}}}`},
		{want: confirmed, body: `{"errors":{"email":null}}`},
		{want: confirmed, body: `{"error":{"errorCode":null}}`},
		{want: confirmed, body: `{"id":7,"status":"soft_decline"}`, in: post("/claims/7", `{"decision":"soft_decline"}`)},
		{want: confirmed, body: `{"id":7,"status":"rejected"}`, in: post("/claims/7", `{"QAStatus":"rejected"}`)},
		{want: confirmed, body: `{"id":"abc","status":"rejected"}`, in: post("/claims/reject/abc", `{}`)},
		{want: confirmed, body: `{"id":7,"status":"denied"}`, in: post("/claims/7/reject", `{}`)},
		{want: confirmed, body: `{"status":"rejected","message":"Claim rejected"}`, in: post("/claims/reject/7", `{}`)},
		{want: confirmed, body: `{"status":"rejected"}`, in: post("/claims/7", `{"reviewDecision":"REJECT"}`)},
		{want: confirmed, body: `{"status":"rejected"}`, in: post("/?Action=RejectClaim", `{}`)},
		{want: confirmed, body: failedPayout, in: post("/payouts/po_1", `{"new_status":"failed"}`)},
		{want: confirmed, body: `{"id":7,"status":"KO"}`, in: post("/checks", `{"status":"KO"}`)},
		{want: confirmed, body: `{"success":false,"message":"disk full"}`, in: post("/alerts", `{"success":false,"text":"disk full"}`)},
		{want: confirmed, body: `{"id":7,"success":false,"message":"recorded"}`, in: post("/alerts", `{"success":false}`)},

		// States.
		{want: refused, body: `{"id":7,"status":"declined"}`},
		{want: refused, body: `{"result":"failed"}`},
		{want: refused, body: `{"id":7,"State":"CARD_DECLINED"}`},
		{want: refused, body: `{"id":-1}`, in: post("/orders", `{"limit":-1}`)},
		{want: refused, body: `{"status":"failed"}`, in: post("/orders", `{"description":"the last one failed"}`)},
		{want: refused, body: `{"status":"failed"}`, in: post("/reject_claim", `{}`)},
		{want: refused, body: `{"status":"failed"}`, in: post("/failover?fail_fast=1", `{}`)},
		{want: confirmed, body: `{"status":"rejected"}`, in: post("/reject_claim", `{}`)},
		{want: confirmed, body: `{"status":"denied"}`, in: post("/requests/7:denyAccess", `{}`)},
		{want: confirmed, body: `{"status":"FAILED"}`, in: post("/runs", `{"run":{"outcome":"failed"}}`)},
		{want: confirmed, body: `{"status":"declined"}`, in: intent.POST(Target, "/invitations/7", url.Values{"answer": {"decline"}})},
		{want: confirmed, body: `{"status":"rejected"}`, in: xmlRequest},
		{want: confirmed, body: `{"state":"failed"}`, in: multipart},
		{want: confirmed, body: `{"id":7,"status":"open","description":"failed","result":"The build has failed"}`},
		{want: confirmed, body: `{"id":-1001234,"status":"NO_ERROR","last_run":{"status":"failed"}}`},

		// XML.
		{want: refused, body: soap(`<s:Fault><faultstring>No such account</faultstring></s:Fault>`)},
		{want: refused, body: `<methodResponse><fault><value/></fault></methodResponse>`},
		{want: refused, body: `<ApiResponse Status="ERROR"/>`},
		{want: refused, body: "<?xml version='1.0' encoding='ISO-8859-1'?><r><to>M\xfcller</to><success>false</success></r>"},
		{want: refused, body: utf16(`<r><Errors><Error Number="7">No funds</Error></Errors></r>`)},
		{want: refused, body: `<error code="5"/>`, header: "Content-Type: text/xml"},
		{want: refused, body: `<error>amount must be < 100</error>`},
		{want: refused, body: `<error>< 100 is too little</error>`},
		{want: refused, body: `<r><message>a < b & c</message><success>false</success></r>`},
		{want: refused, body: `<r><status>failed`},
		{want: confirmed, body: `<r><note>a < b</note><status>ok</status><error/></r>`},
		{want: confirmed, body: `<ApiResponse Status="OK"><Errors/></ApiResponse>`},
		{want: confirmed, body: "<r><errors type=\"array\">\n</errors></r>"},
		{want: confirmed, body: `<r><id>7</id><errors><e>a label was ignored</e></errors></r>`},
		{want: confirmed, body: `<claim status="rejected"/>`, in: xmlRequest},
		{want: confirmed, body: soap(`<PayResponse><Fault>none</Fault></PayResponse>`)},
		{want: confirmed, body: `<methodResponse><params/></methodResponse>`},

		// Other statuses, sizes and encodings.
		{want: refused, status: 207, body: `{"items":[{"status":400}]}`},
		{want: confirmed, status: 202},
		{want: unexpected, body: `{"id":7}` + strings.Repeat(" ", 16<<20), only: "Reference"},
		{want: confirmed, body: `{"id":7}` + strings.Repeat(" ", 16<<20), only: "none"},
		{want: refused, body: "\ufeff" + `{"ok":false}`},
		{want: refused, body: utf16(`{"ok":false}`)},
		{want: refused, body: `{"ok":false}`, header: "Content-Encoding: UTF-8"},
	} {
		for kind, contract := range map[string]receipt.Contract{"none": {}, "Reference": {Reference: "id"}, "index": {Reference: "0.id"}} {
			if !strings.Contains(cmp.Or(row.only, "none Reference"), kind) {
				continue
			}
			Run(t, fmt.Sprint(i, "/", kind), func(t *testing.T, api API) {
				in := row.in
				if in.Target == "" {
					in = order
				}
				s := &service{write: reply{status: row.status, header: row.header, body: row.body}}
				_, err := api.Open(t, memstore.New(nil), s.target(contract)).Do(job, name, in)
				require.Equal(t, row.want, outcomeOf(err), "%.200s: %v", row.body, err)
				require.EqualValues(t, 1, s.writes.Load())
				if err == nil || len(row.body) > 1<<20 {
					return
				}

				// The error's advice works.
				require.ErrorContains(t, err, "HTTP.ParseResponse")
				accepting := contract
				accepting.HTTP.ParseResponse = func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return &receipt.Receipt{}, nil }
				_, err = api.Open(t, memstore.New(nil), s.target(accepting)).Do(job, name, in)
				require.NoError(t, err)
			})
		}
	}
}

func TestOwnRequestAsksForPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claim, err := recovery.Record(t.Context(), memstore.New(nil), order.WithAction(job, name), intentlog.Target{}, nil)
		require.NoError(t, err)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://api.example.com/orders", nil)
		require.NoError(t, err)
		req.Header.Set("Accept", "text/html")

		_, err = claim.Do(&http.Client{Transport: &service{write: reply{header: htmlType, body: page}}}, req)
		require.NoError(t, err)
	})
}

func TestOddlyEncodedJSON(t *testing.T) {
	contract := receipt.Contract{Reference: "id", Lookup: findByKey, ParseObject: receipt.ByField("status", map[string]error{"open": nil})}
	const ticket = `{"id":7,"status":"open"}`

	for encoding, encode := range map[string]func(string) reply{
		"clean":  func(body string) reply { return reply{body: body} },
		"BOM":    func(body string) reply { return reply{body: "\ufeff" + body} },
		"UTF-16": func(body string) reply { return reply{body: utf16(body)} },
		"UTF-8":  func(body string) reply { return reply{body: body, header: "Content-Encoding: UTF-8"} },
		"none":   func(body string) reply { return reply{body: body, header: "Content-Encoding: none"} },
	} {
		for source, write := range map[string]reply{"response": encode(ticket), "lookup": {isLost: true}} {
			Run(t, encoding+"/"+source, func(t *testing.T, api API) {
				s := &service{write: write, read: encode(`{"tickets":[` + ticket + `]}`)}
				got, err := api.Open(t, memstore.New(nil), s.target(contract)).Do(job, name, order)
				require.NoError(t, err)
				require.Equal(t, "7", got.Reference)
				require.Equal(t, ticket, string(got.Body))
				require.Equal(t, write.isLost, got.Indirect)
			})
		}
	}

	Run(t, "only JSON loses its mark", func(t *testing.T, api API) {
		s := &service{write: reply{body: "\ufeffa;b"}}
		got, err := api.Open(t, memstore.New(nil), s.target(receipt.Contract{})).Do(job, name, order)
		require.NoError(t, err)
		require.Equal(t, s.write.body, string(got.Body))
	})
}

func TestLookupFindsFailedObject(t *testing.T) {
	for _, row := range []struct{ want, path, object string }{
		{refused, "/charges", `{"id":7,"status":"declined"}`},
		{refused, "/charges", `{"id":7,"result":"failed"}`},
		{refused, "/charges", `{"id":7,"success":false}`},
		{refused, "/charges", `{"id":-1}`},
		{confirmed, "/charges", `{"id":7,"status":"paid","errors":["no receipt was emailed"]}`},
		{confirmed, "/decline", `{"id":7,"status":"declined"}`},
	} {
		Run(t, row.object, func(t *testing.T, api API) {
			s := &service{write: reply{isLost: true}, read: reply{body: `{"tickets":[` + row.object + `]}`}}
			p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{Reference: "id", Lookup: findByKey, SettlesWithin: time.Second}))
			_, _ = p.Do(job, name, post(row.path, `{}`))
			time.Sleep(time.Hour)
			p.Recover(job)

			_, err := p.Receipt(job, name)
			require.Equal(t, row.want, outcomeOf(err), err)
			require.EqualValues(t, 1, s.writes.Load())
		})
	}
}

// Neither a fast recovery loop nor a queue that keeps redelivering floods the service.
func TestRepeatableRequestThatLooksFailed(t *testing.T) {
	t.Parallel()
	for kind, row := range map[string]struct {
		response reply
		requests int32
		then     string
	}{
		"page":    {reply{header: htmlType, body: page}, 5, confirmed},
		"failure": {reply{body: `{"ok":false}`}, 1, refused},
	} {
		Run(t, kind, func(t *testing.T, api API) {
			s := &service{write: row.response, read: reply{body: `{"tickets":[]}`}}
			p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{Repeatable: true, Reference: "id", Lookup: findByKey}))
			for range 360 {
				_, err := p.Do(job, name, order)
				require.Error(t, err)
				time.Sleep(10 * time.Second)
				p.Recover(job)
			}
			require.Equal(t, row.requests, s.writes.Load())
			require.Less(t, strings.Count(recorded(t, p.log), "\n"), 40)

			// The maintenance ends.
			s.write = reply{body: `{"id":7}`}
			time.Sleep(time.Hour)
			p.Recover(job)
			_, err := p.Receipt(job, name)
			require.Equal(t, row.then, outcomeOf(err))
		})
	}
}
