package receipt_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
)

func TestCheck(t *testing.T) {
	lookup := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	final := func(statuses ...int) receipt.HTTP { return receipt.HTTP{FinalStatuses: statuses} }
	charges := []string{"POST /charges"}
	for _, c := range []struct {
		contract receipt.Contract
		want     string // in the error; empty if the contract is valid
	}{
		{receipt.Contract{}, ""},
		{receipt.Contract{KeyTTL: receipt.Forever, Replays: true}, ""},
		{receipt.Contract{KeyTTL: time.Hour, Margin: time.Minute, SettlesWithin: time.Minute, Repeatable: true, Lookup: lookup}, ""},
		{receipt.Contract{KeyTTL: -1}, "KeyTTL is -1ns"},
		{receipt.Contract{KeyTTL: 3600}, "KeyTTL is 3.6µs"},
		{receipt.Contract{Margin: -1}, "Margin is -1ns"},
		{receipt.Contract{Margin: 3600}, "Margin is 3.6µs"},
		{receipt.Contract{SettlesWithin: -1, Lookup: lookup}, "SettlesWithin is -1ns"},
		{receipt.Contract{SettlesWithin: 3600, Lookup: lookup}, "SettlesWithin is 3.6µs"},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges, SettlesWithin: 30}}, Lookup: lookup}, "SettlesWithin is 30ns"},
		{receipt.Contract{PendingLimit: -1}, "PendingLimit is -1ns"},
		{receipt.Contract{PendingLimit: 3600}, "PendingLimit is 3.6µs"},
		{receipt.Contract{PollInterval: -1}, "PollInterval is -1ns"},
		{receipt.Contract{PollInterval: 3600}, "PollInterval is 3.6µs"},
		{receipt.Contract{KeyTTL: time.Hour, Margin: time.Hour}, "Margin of 1h0m0s"},
		{receipt.Contract{SettlesWithin: time.Hour}, "requires a Lookup"},
		{receipt.Contract{Replays: true}, "requires a KeyTTL"},

		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges, KeyTTL: time.Hour}}}, ""},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges}}, KeyTTL: time.Hour}, "into Endpoints"},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges}}, Repeatable: true}, "into Endpoints"},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges}, {KeyTTL: time.Hour}}}, "Endpoints[1] has no patterns"},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges, Replays: true}}}, `endpoint "POST /charges" has Replays`},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /a", "POST b"}}}}, `Endpoints[0]: pattern "POST b"`},
		{receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: charges, KeyTTL: time.Hour}}, HTTP: final(409)}, "409"},

		{receipt.Contract{HTTP: final(400, 402, 404, 409, 422)}, ""},
		{receipt.Contract{HTTP: final(409), KeyTTL: time.Hour}, "409"},
		{receipt.Contract{HTTP: final(200)}, "status 200"},
		{receipt.Contract{HTTP: final(402, 500)}, "status 500"},
		{receipt.Contract{HTTP: final(401)}, "status 401"},
		{receipt.Contract{HTTP: final(403)}, "status 403"},
		{receipt.Contract{HTTP: final(407)}, "status 407"},
		{receipt.Contract{HTTP: final(408)}, "status 408"},
		{receipt.Contract{HTTP: final(425)}, "status 425"},
		{receipt.Contract{HTTP: final(429)}, "status 429"},
		{receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{429, 529}}}, ""},
		{receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{202}}}, "RetryStatuses: status 202"},
		{receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{400}, FinalStatuses: []int{400}}}, "also in RetryStatuses"},
		{receipt.Contract{HTTP: receipt.HTTP{SignificantHeaders: []string{"Stripe-Account", "X-Api-Key"}}}, `SignificantHeaders: "X-Api-Key"`},
		{receipt.Contract{HTTP: receipt.HTTP{KeepHeaders: []string{"Set-Cookie"}}}, `KeepHeaders: "Set-Cookie"`},
		{receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /{a"}}}, `NoEffect: pattern "POST /{a"`},
	} {
		if err := c.contract.Check(); c.want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.want)
		}
	}
}

func TestEndpointOf(t *testing.T) {
	c := receipt.Contract{Endpoints: []receipt.Endpoint{
		{Patterns: []string{"POST /charges/search"}}, // an exception comes first
		{Patterns: []string{"POST /charges/{id}", "POST / X-Operation:Charge"}, KeyTTL: time.Hour},
		{Patterns: []string{"/charges/{rest...}"}, KeyTTL: time.Minute},
	}}
	for _, row := range []struct {
		in   intent.Intent
		want time.Duration
	}{
		{intent.POST("pay", "/charges/search", nil), 0},
		{intent.POST("pay", "/charges/1?expand=all", nil), time.Hour},
		{intent.POST("pay", "/", nil).WithHeader("X-Operation", "Charge"), time.Hour},
		{intent.Intent{Method: http.MethodDelete, Path: "/charges/1"}, time.Minute},
		{intent.POST("pay", "/", nil), 0},
		{intent.POST("pay", "/customers", nil), 0},
	} {
		require.Equal(t, row.want, c.EndpointOf(row.in).KeyTTL, row.in.Path)
	}

	all := receipt.Contract{KeyTTL: 5, Margin: 1, Replays: true, Repeatable: true, SettlesWithin: 2}
	require.Equal(t, receipt.Endpoint{KeyTTL: 5, Margin: 1, Replays: true, Repeatable: true, SettlesWithin: 2}, all.EndpointOf(intent.Intent{}))
}

func TestByField(t *testing.T) {
	const missing = `the body has no "payout.state", which the contract's ParseObject needs`
	parse := receipt.ByField("payout.state", map[string]error{"paid": nil, "7": nil, "sent": receipt.ErrPending, "failed": receipt.ErrRejected})
	for _, row := range []struct {
		object string
		want   error
		text   string
	}{
		{`{"payout":{"state":"paid"}}`, nil, ""},
		{`{"payout":{"state":7}}`, nil, ""},
		{`{"payout":{"state":"sent"}}`, receipt.ErrPending, "payout.state is sent"},
		{`{"payout":{"state":"failed"},"message":"No such account"}`, receipt.ErrRejected, "payout.state is failed: No such account"},
		{`{"payout":{"state":"PAID"}}`, receipt.ReasonUnexpectedResponse, `payout.state is "PAID", which the contract's ParseObject doesn't list`},
		{`{"payout":{"state":null}}`, receipt.ReasonUnexpectedResponse, missing},
		{`{"payout":{"state":""}}`, receipt.ReasonUnexpectedResponse, `payout.state is "", which the contract's ParseObject doesn't list`},
		{`{"payout":{"state": {"name":"paid"}}}`, receipt.ReasonUnexpectedResponse, `payout.state is an object or an array, but the contract's ParseObject needs a single value`},
		{`{"data":{"payout":{"state":"paid"}}}`, receipt.ReasonUnexpectedResponse, missing},
		{`{"state":"paid"}`, receipt.ReasonUnexpectedResponse, missing},
		{`<html>paid</html>`, receipt.ReasonUnexpectedResponse, missing},
	} {
		_, err := parse(receipt.Request{}, []byte(row.object))
		require.True(t, errors.Is(err, row.want), "%s: %v", row.object, err)
		if err != nil {
			require.EqualError(t, err, row.text)
		}
	}
}

func TestByFieldBoolean(t *testing.T) {
	c := receipt.Contract{Reference: "ok", ParseObject: receipt.ByField("ok", map[string]error{"true": nil, "false": receipt.ErrRejected})}
	for object, want := range map[string]error{`{"ok":true}`: nil, `{"ok": false }`: receipt.ErrRejected} {
		got, err := c.Judge(receipt.Request{}, receipt.Response{StatusCode: 200, Body: []byte(object)})
		require.ErrorIs(t, err, want)
		require.Empty(t, got.Reference, "a Boolean identifies nothing")
	}
	for _, object := range []string{`{"ok":null}`, `{}`, `{"ok":[false]}`, `false`} {
		_, err := c.ParseObject(receipt.Request{}, []byte(object))
		require.ErrorIs(t, err, receipt.ReasonUnexpectedResponse, object)
	}
}

func TestExampleLookup(t *testing.T) {
	const listed = `{"id":"po_1","reference":"wage-1/pay","amount":500}`
	lookuptest.Check(t, lookuptest.Example{
		Contract:     receipt.Contract{},
		Lookup:       findPayout,
		Intent:       intent.POST("bank", "/payouts", map[string]int{"amount": 500}).WithAction("wage-1", "pay"),
		List:         func(payouts ...string) string { return "[" + strings.Join(payouts, ",") + "]" },
		Own:          listed,
		OtherAction:  strings.Replace(listed, "wage-1", "wage-2", 1),
		OtherContent: strings.Replace(listed, "500", "900", 1),
	})
}
