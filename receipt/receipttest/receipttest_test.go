package receipttest_test

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/receipttest"
)

const (
	none  = time.Duration(0)
	bound = retention
)

// quick has short waits.
var quick = &receipttest.Options{Backoff: time.Millisecond, Rounds: 2, Parallel: 4}

func TestProbeHonestService(t *testing.T) {
	report := receipttest.Run(t, newService(honest).serve(t))
	require.Equal(t, bound, report.KeyTTL)
	require.Equal(t, bound, report.Possible)
	require.True(t, report.Lookup)
	require.Empty(t, report.Missing)
	for _, c := range report.Cases {
		require.Equal(t, receipttest.Kept, c.Verdict, c.Name)
	}
}

// The probe tests the promise for its own requests.
func TestProbeEndpoints(t *testing.T) {
	for pattern, want := range map[string]time.Duration{"POST /": bound, "POST /other": none} {
		svc := newService(honest).serve(t)
		svc.Contract.KeyTTL, svc.Contract.Endpoints = 0, []receipt.Endpoint{{Patterns: []string{pattern}, KeyTTL: bound}}
		report, err := receipttest.Probe(t.Context(), svc, quick)
		require.NoError(t, err)
		require.Equal(t, want, report.KeyTTL, pattern)
	}
}

// A service that only accepts requests can keep its keys, or ignore them.
func TestProbePendingBySend(t *testing.T) {
	for keepsKeys, want := range map[bool]receipttest.Verdict{true: receipttest.Kept, false: receipttest.Broken} {
		var mu sync.Mutex
		var keys []string
		report, err := receipttest.Probe(t.Context(), receipttest.Service{
			Contract: receipt.Contract{KeyTTL: time.Hour},
			Effects:  func(context.Context) (int, error) { return len(keys), nil },
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				mu.Lock()
				defer mu.Unlock()
				if !keepsKeys || !slices.Contains(keys, r.Key) {
					keys = append(keys, r.Key)
				}
				return &receipt.Receipt{Reference: r.Key}, receipt.ErrPending
			},
		}, quick)
		require.NoError(t, err)
		require.Equal(t, want, report.Case(receipttest.SameBytes).Verdict, report.String())
	}
}

// A lookup may say that it can't tell. The probe then confirms nothing about it.
func TestProbeLookupDeclines(t *testing.T) {
	svc := newService(honest).serve(t)
	svc.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ReasonNoLookup }
	report := receipttest.Run(t, svc)
	require.Equal(t, bound, report.KeyTTL)
	require.False(t, report.Lookup)
}

func TestProbeBrokenServices(t *testing.T) {
	for _, row := range []struct {
		violation violation
		broken    string // the case that must detect it
		contract  time.Duration
		lookup    bool
	}{
		{noKeys, receipttest.SameBytes, none, false},
		{newReference, receipttest.SameBytes, none, true},
		{perPayload, receipttest.OtherBytes, none, false},
		{anyPayload, receipttest.OtherBytes, none, true},
		{checkThenAct, receipttest.Concurrent, none, true},
		{checkOnEntry, receipttest.Late, none, true},
		{effectFirst, receipttest.CrashCase, none, false},
		{receiptFirst, receipttest.CrashCase, none, false},
		{forgets, receipttest.Expiry, none, true},
		{earlyReceipt, receipttest.InFlight, bound, false},
		{lag, receipttest.AfterCommit, none, false},
		{flickers, receipttest.AfterCommit, bound, false},
		{bareNotFound, receipttest.UnknownKey, bound, false},
		{alwaysPending, receipttest.UnknownKey, bound, false},
		{hides, receipttest.NoAuth, bound, false},
	} {
		t.Run(string(row.violation), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // makes concurrent requests meet, however slow the machine is
				s := newService(row.violation)
				report, err := receipttest.Probe(t.Context(), s.describe("http://service.test", inProcess{s}), quick)
				require.NoError(t, err)
				require.Equal(t, receipttest.Broken, report.Case(row.broken).Verdict, report.String())
				require.Equal(t, row.contract, report.KeyTTL, report.String())
				require.Equal(t, row.lookup, report.Lookup, report.String())
				require.NotEmpty(t, report.Missing)
			})
		})
	}
}

func TestProbeDuplicateWithoutReceipt(t *testing.T) {
	svc := newService(neverReplays).serve(t)
	report, err := receipttest.Probe(t.Context(), svc, quick)
	require.NoError(t, err)
	require.Equal(t, bound, report.KeyTTL, report.String())

	svc = newService(neverReplays).serve(t)
	svc.Contract.Lookup = nil
	report, err = receipttest.Probe(t.Context(), svc, quick)
	require.NoError(t, err)
	require.Equal(t, receipttest.Broken, report.Case(receipttest.SameBytes).Verdict)
	require.Equal(t, none, report.KeyTTL)
}

func TestProbeNoWitness(t *testing.T) {
	for name, row := range map[string]struct {
		without  func(*receipttest.Service)
		contract time.Duration
		possible time.Duration
		lookup   bool
	}{
		"no count":  {func(s *receipttest.Service) { s.Effects = nil }, none, bound, true},
		"no crash":  {func(s *receipttest.Service) { s.Crash = nil }, none, bound, true},
		"no clock":  {func(s *receipttest.Service) { s.Expire = nil }, none, bound, true},
		"no claim":  {func(s *receipttest.Service) { s.Contract.KeyTTL = 0 }, none, none, true},
		"no lookup": {func(s *receipttest.Service) { s.Contract.Lookup = nil }, bound, bound, false},
		"no hold":   {func(s *receipttest.Service) { s.Hold = nil }, bound, bound, true},
		"a URL and no more": {
			func(s *receipttest.Service) {
				*s = receipttest.Service{Base: s.Base, Contract: s.Contract, Auth: s.Auth}
			},
			none,
			bound,
			true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			svc := newService(honest).serve(t)
			row.without(&svc)
			report, err := receipttest.Probe(t.Context(), svc, quick)
			require.NoError(t, err)
			require.Equal(t, row.contract, report.KeyTTL, report.String())
			require.Equal(t, row.possible, report.Possible, report.String())
			require.Equal(t, row.lookup, report.Lookup, report.String())
			require.NotEmpty(t, report.Missing, report.String())
		})
	}
}

func TestProbeKeysNeverExpire(t *testing.T) {
	svc := newService(honest).serve(t)
	svc.Contract.KeyTTL = receipt.Forever
	report, err := receipttest.Probe(t.Context(), svc, quick)
	require.NoError(t, err)
	require.Equal(t, receipttest.Broken, report.Case(receipttest.Expiry).Verdict, "it keeps them for a day")

	svc.Expire = func(context.Context, time.Duration) error { return nil } // a service without a clock
	report, err = receipttest.Probe(t.Context(), svc, quick)
	require.NoError(t, err)
	require.Equal(t, receipt.Forever, report.KeyTTL)
}

func TestProbeImpossible(t *testing.T) {
	svc := newService(honest).serve(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := receipttest.Probe(ended, svc, quick)
	require.ErrorIs(t, err, context.Canceled)

	_, err = receipttest.Probe(t.Context(), receipttest.Service{}, quick)
	require.Error(t, err)

	refusing := receipttest.Service{Base: "http://service.test", Contract: receipt.Protocol("/receipts/", time.Hour), Transport: inProcess{http.NotFoundHandler()}}
	report, err := receipttest.Probe(t.Context(), refusing, quick)
	require.ErrorContains(t, err, "test request ended unknown (unexpected_response)")
	require.Equal(t, none, report.KeyTTL)

	for _, broken := range []func(*receipttest.Service){
		func(s *receipttest.Service) { s.Effects = func(context.Context) (int, error) { return 0, errHook } },
		func(s *receipttest.Service) { s.Crash = func(context.Context, func()) error { return errHook } },
		func(s *receipttest.Service) { s.Expire = func(context.Context, time.Duration) error { return errHook } },
	} {
		svc := newService(honest).serve(t)
		broken(&svc)
		report, err := receipttest.Probe(t.Context(), svc, quick)
		require.ErrorIs(t, err, errHook)
		require.Equal(t, none, report.KeyTTL)
	}
}

func TestProbeCrash(t *testing.T) {
	for violation, seen := range map[violation]string{
		effectFirst:  "the effect survived the crash, but its receipt did not",
		receiptFirst: "the receipt survived the crash, but its effect did not",
	} {
		report, err := receipttest.Probe(t.Context(), newService(violation).serve(t), quick)
		require.NoError(t, err)
		require.Equal(t, seen, report.Case(receipttest.CrashCase).Seen)
	}
}
