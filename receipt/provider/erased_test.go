package provider_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/bothapis"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// These contracts need the request's path to judge a report.
func TestReportAfterErase(t *testing.T) {
	const personal = `"name":"Ferrand"`
	for contract, c := range map[string]struct {
		row
		paid, declined  string // responses
		repeat, another string // reports
	}{
		"stripe": {
			row{header: "Request-Id:req_1", request: "POST /v1/charges amount=5"},
			`200 {"object":"charge","id":"ch_1","status":"succeeded"}`, `200 {"object":"charge","id":"ch_1","status":"failed"}`,
			`{"object":"charge","id":"ch_1","status":"succeeded"}`, `{"object":"charge","id":"ch_2","status":"succeeded",` + personal + `}`,
		},
		"adyen": {
			row{request: `POST /payments {"reference":"order-1"}`},
			`200 {"resultCode":"Authorised","pspReference":"P1"}`, `200 {"resultCode":"Refused","pspReference":"P1"}`,
			`{"NotificationRequestItem":{"eventCode":"AUTHORISATION","success":"true","merchantReference":"order-1","pspReference":"P1"}}`,
			`{"NotificationRequestItem":{"eventCode":"AUTHORISATION","success":"true","merchantReference":"order-1","pspReference":"P2",` + personal + `}}`,
		},
		"paypal": {
			row{header: "Paypal-Debug-Id:d1", request: "POST /v2/payments/captures/C1/refund {}"},
			`201 {"id":"R1","status":"COMPLETED"}`, `201 {"id":"R1","status":"FAILED"}`,
			`{"id":"R1","status":"COMPLETED"}`, `{"id":"R2","status":"COMPLETED",` + personal + `}`,
		},
	} {
		start := func(t *testing.T, api bothapis.API, response string) (*bothapis.Program, *memstore.Store) {
			sent := 0
			t.Cleanup(func() { require.Equal(t, 1, sent) })
			target := intentlog.Target{Contract: contracts[contract](), Base: "https://service.test", Transport: transport(func(*http.Request) (*http.Response, error) {
				sent++
				return c.response(response)
			})}

			log := memstore.New(nil)
			_, err := api.Open(t, log, target).Do(job, name, c.intent())
			require.Equal(t, response == c.paid, err == nil, err)

			time.Sleep(history.MinRetention)
			_, err = recovery.Erase(t.Context(), log, job)
			require.NoError(t, err)
			return api.Open(t, log, target), log
		}

		bothapis.Run(t, contract+"/known object", func(t *testing.T, api bothapis.API) {
			p, log := start(t, api, c.paid)
			err := p.Report(job, name, []byte(c.repeat))
			require.ErrorContains(t, err, "handle a return")
			require.True(t, intentlog.IsPermanent(err))
			require.NotErrorIs(t, err, intentlog.ErrContradicted)
			require.Zero(t, stateOf(t, log).Holds)
		})

		for title, review := range map[string]struct{ response, report, reason string }{
			"second object":  {c.paid, c.another, "duplicate_effect"},
			"unknown object": {c.declined, c.another, "contradicted"},
			"failed object":  {c.declined, c.repeat, "contradicted"},
		} {
			bothapis.Run(t, contract+"/"+title, func(t *testing.T, api bothapis.API) {
				p, log := start(t, api, review.response)
				for range 2 {
					require.NoError(t, p.Report(job, name, []byte(review.report)))
				}
				a := stateOf(t, log)
				require.EqualValues(t, review.reason, a.Contradiction.Reason)
				_, err := p.Receipt(job, name)
				require.NotErrorIs(t, err, intentlog.ErrNoEffect)

				require.NoError(t, recovery.Resolve(t.Context(), log, a.HoldID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "checked"}))
				require.NoError(t, p.Report(job, name, []byte(review.report)))
				require.Equal(t, 1, stateOf(t, log).Holds)

				h, err := log.Load(t.Context(), job)
				require.NoError(t, err)
				for _, r := range h.Records {
					require.NotContains(t, r.Detail, "Ferrand")
				}
			})
		}
	}
}

// A refund has failed, and an operator's retry has made another. The first may succeed after all.
func TestReportOfEarlierObjectAfterErase(t *testing.T) {
	bothapis.Run(t, "refund", func(t *testing.T, api bothapis.API) {
		byStatus := receipt.ByField("status", map[string]error{"paid": nil, "failed": receipt.ErrRejected})
		contract := receipt.Contract{Repeatable: true, Reference: "id", ParseObject: func(r receipt.Request, object []byte) (string, error) {
			if r.Intent.Path != "/refunds" {
				return "", errors.New("unknown request")
			}
			return byStatus(r, object)
		}}
		refund := row{request: "POST /refunds {}", steps: []string{"lost", `200 {"id":"R1","status":"failed"}`, `200 {"id":"R2","status":"paid"}`}}
		sent := 0
		target := intentlog.Target{Contract: contract, Base: "https://service.test", Transport: transport(func(*http.Request) (*http.Response, error) {
			sent++
			return refund.response(refund.steps[sent-1])
		})}
		log := memstore.New(nil)
		p := api.Open(t, log, target)

		require.Equal(t, "held retry_rejected", verdictOf(p.Do(job, name, refund.intent())))
		require.NoError(t, recovery.Resolve(t.Context(), log, stateOf(t, log).HoldID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "checked"}))
		p.Recover(job)
		time.Sleep(history.MinRetention)
		_, err := recovery.Erase(t.Context(), log, job)
		require.NoError(t, err)

		p = api.Open(t, log, target)
		require.ErrorContains(t, p.Report(job, name, []byte(`{"id":"R2","status":"paid"}`)), "handle a return")
		require.NoError(t, p.Report(job, name, []byte(`{"id":"R1","status":"paid"}`)))
		require.Equal(t, receipt.ReasonDuplicateEffect, stateOf(t, log).Contradiction.Reason)
		require.Equal(t, 3, sent)
	})
}

func stateOf(t *testing.T, log *memstore.Store) *history.Action {
	h, err := log.Load(t.Context(), job)
	require.NoError(t, err)
	state, err := history.Read(&h)
	require.NoError(t, err)
	return state.Action(action)
}
