package history_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

func TestEncode(t *testing.T) {
	for _, c := range []struct {
		record any
		want   string
	}{
		{history.Claim{Worker: "billing-0"}, `{"worker":"billing-0"}`},
		{history.Claim{Worker: "billing-0", Program: true}, `{"worker":"billing-0","program":true}`},
		{history.Claim{}, `{}`},
		{history.NewComputation("sum", []byte("<4 & 2>")), `{"name":"sum","result":"<4 & 2>"}`},
		{history.NewComputation("sum", []byte("\xff\x00")), `{"name":"sum","base64":"/wA="}`},
		{history.NewComputation("sum", nil), `{"name":"sum"}`},
		{history.Hold{Reason: "transport", Message: "x", From: "lookup"}, `{"reason":"transport","message":"x","from":"lookup"}`},
		{
			history.Resolution{Decision: history.Retry, By: "alice", Reason: "r", Hold: "h"},
			`{"decision":"retry","by":"alice","reason":"r","hold":"h"}`,
		},
	} {
		got, err := history.Encode(c.record)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
	_, err := history.Encode(make(chan int))
	require.Error(t, err)
}

func TestComputationRoundTrip(t *testing.T) {
	comesBack := func(t require.TestingT, result []byte) {
		text, err := history.Encode(history.NewComputation("sum", result))
		require.NoError(t, err)
		require.LessOrEqual(t, len(text), store.MaxDetail)
		var c history.Computation
		require.NoError(t, history.Decode(text, &c))
		got, err := c.Bytes()
		require.NoError(t, err)
		require.True(t, bytes.Equal(result, got))
	}
	comesBack(t, bytes.Repeat([]byte{1}, 1<<20)) // needs escapes as text
	rapid.Check(t, func(t *rapid.T) {
		comesBack(t, rapid.OneOf(rapid.SliceOf(rapid.Byte()), rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) })).Draw(t, "result"))
	})
}

func TestReceiptRoundTrip(t *testing.T) {
	for name, r := range map[string]receipt.Receipt{
		"the smallest": {},
		"text": {Reference: "r<1>&", By: "alice", Response: receipt.Response{
			StatusCode: 201, Header: http.Header{"Content-Type": {"text/plain"}}, Body: []byte("ü\x00\"<>\u2028"),
		}},
		"no text": {Response: receipt.Response{StatusCode: 200, Body: []byte{0xff, 0, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			text := history.EncodeReceipt("order-1/pay", intent.Digest([]byte("x")), &r)
			require.True(t, strings.HasPrefix(text, `{"action_id":"order-1/pay","payload_digest":"`+intent.Digest([]byte("x"))+`"`), "these fields come first")
			got, err := history.ParseReceipt(text, "act-1")
			require.NoError(t, err)
			r.Key = "act-1"
			r.Digest = intent.Digest([]byte("x"))
			require.Equal(t, r, *got)
		})
	}
}

// A receipt is always recorded, however long the response is.
func TestEncodeReceiptOversized(t *testing.T) {
	for name, resp := range map[string]receipt.Response{
		"a long text":                 {Body: bytes.Repeat([]byte("x"), 2<<20)},
		"a text that is all escapes":  {Body: bytes.Repeat([]byte{1}, 1<<20)},
		"long bytes":                  {Body: bytes.Repeat([]byte{0xff}, 1<<20)},
		"a long body with a checksum": {Body: bytes.Repeat([]byte("x"), 2<<20), Header: http.Header{"Repr-Digest": {"sha-256=:AA==:"}}},
		"a long header":               {Header: http.Header{"Content-Type": {strings.Repeat("x", 2<<20)}}},
		"both":                        {Body: bytes.Repeat([]byte("x"), 2<<20), Header: http.Header{"Content-Type": {strings.Repeat("x", 2<<20)}}},
	} {
		t.Run(name, func(t *testing.T) {
			resp.StatusCode = 201
			text := history.EncodeReceipt("order-1/pay", intent.Digest([]byte("x")), &receipt.Receipt{Reference: "ch_1", Response: resp})
			require.LessOrEqual(t, len(text), history.MaxReceipt)
			got, err := history.ParseReceipt(text, "")
			require.NoError(t, err)
			require.Equal(t, "ch_1", got.Reference)
			require.Equal(t, 201, got.StatusCode)
			if len(resp.Body) > 0 && len(resp.Header["Content-Type"]) == 0 {
				require.True(t, got.BodyOmitted)
			}
		})
	}
}

func FuzzParseReceipt(f *testing.F) {
	f.Add(history.EncodeReceipt("order-1/pay", intent.Digest([]byte("x")), &receipt.Receipt{Reference: "ch_1"}))
	f.Add(`{"action_id":"a","payload_digest":"b","by":"c","code":200,"header":{"a":"b","A":"c"},"body":"d"}`)
	f.Add(`{"body_base64":"/w==","later":1}`)
	f.Add(`{"body_base64":"/w==","body":"x"}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := history.ParseReceipt(text, "k")
		if err != nil {
			require.ErrorIs(t, err, history.ErrMalformed)
			return
		}
		again := history.EncodeReceipt("order-1/pay", r.Digest, r)
		require.True(t, json.Valid([]byte(again)))
		same, err := history.ParseReceipt(again, "k")
		require.NoError(t, err)
		require.Equal(t, r.Reference, same.Reference)
		require.Equal(t, r.StatusCode, same.StatusCode)
		require.Equal(t, r.Body, same.Body)
	})
}
