package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestRunTwice(t *testing.T) {
	testenv.Long(t)
	var args []string
	var out bytes.Buffer
	flusstest.RetryMissedTables(t, func() error {
		args = []string{"-bootstrap", flusstest.SharedCluster(t).Bootstrap(), "-table", "t" + uuid.New().String()[:8]}
		return run(t.Context(), append(args, "-create"), &out)
	})
	require.Equal(t, `the payment service received a request with key order-1729/charge
no outcome yet: action order-1729/charge is held (transport): status 504, but not from the service: the contract's HTTP.FromService doesn't accept it
decided: order-1729/charge: Reconcile
the order is charged: ch_1
`, out.String())
	out.Reset()
	require.NoError(t, run(t.Context(), args, &out))
	require.Equal(t, "the order is charged: ch_1\n", out.String())
}

// The default table has another program's open charge, which the demo must leave alone.
func TestOtherProgramsLog(t *testing.T) {
	cluster, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true})
	require.NoError(t, err)
	defer cluster.Close()
	other, err := flussstore.Open(t.Context(), cluster.Bootstrap(), &flussstore.Options{Create: true})
	require.NoError(t, err)
	defer other.Close()

	server := httptest.NewServer(paymentService(io.Discard))
	defer server.Close()
	charge := intent.POST("payments", "/charges", map[string]int{"amount": 500}).WithAction("invoice-7", "charge")
	_, err = recovery.Send(t.Context(), other, charge, intentlog.Target{Base: server.URL, Contract: contract}, nil)
	require.ErrorAs(t, err, new(*intentlog.HeldError))

	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-bootstrap", cluster.Bootstrap(), "-create"}, &out))
	require.NotContains(t, out.String(), "invoice-7")
}

func TestLookup(t *testing.T) {
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge")
	document := func(key string, payload []byte, err error) string {
		w := httptest.NewRecorder()
		receipt.Respond(w, key, &receipt.Receipt{Reference: "ch_1", Digest: intent.Digest(payload)}, err)
		return w.Body.String()
	}

	lookuptest.Check(t, lookuptest.Example{
		Contract:     contract,
		Lookup:       contract.Lookup,
		Intent:       in,
		Header:       http.Header{"Content-Type": {"application/json"}},
		Absent:       lookuptest.Answer{Status: 404, Body: document(in.Action, nil, receipt.ErrAbsent)},
		Own:          document(in.Action, in.Payload, nil),
		OtherAction:  document("order-1730/charge", in.Payload, nil),
		OtherContent: document(in.Action, nil, nil),
	})
}
