package fakeservice_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/receipttest"
)

// installation runs the service of the examples, and can restart it on the same ledger file.
type installation struct {
	path    string
	ledger  *fakeservice.Ledger
	service atomic.Pointer[fakeservice.Service]
}

func (in *installation) start() (err error) {
	in.ledger, err = fakeservice.Open(in.path)
	if err != nil {
		return err
	}
	in.service.Store(fakeservice.NewService(in.ledger))
	return nil
}

func (in *installation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	in.service.Load().ServeHTTP(w, r)
}

func install(t *testing.T) (*installation, intentlog.Target, *receipttest.Options) {
	in := &installation{path: filepath.Join(t.TempDir(), "service.db")}
	require.NoError(t, in.start())
	srv := httptest.NewServer(in)
	t.Cleanup(func() {
		srv.Close()
		in.ledger.Close()
	})

	target := intentlog.Target{Base: srv.URL, Contract: receipt.Protocol("/receipts/", receipt.Forever)}
	return in, target, &receipttest.Options{
		Request: func(n int) intent.Intent { return intent.POST("", "/followups", map[string]int{"n": n}) },
		Effects: func(ctx context.Context) (int, error) {
			snap, err := in.ledger.Snapshot(ctx)
			return len(snap.Effects), err
		},
		Delay: func(ctx context.Context, start func()) (func(), error) {
			barrier := in.service.Load().Catch(fakeservice.Arrived)
			start()
			return barrier.Open, barrier.Reached(ctx)
		},
		Crash: func(_ context.Context, send func()) error {
			in.service.Load().DropNext() // commits, then closes the connection
			send()
			if err := in.ledger.Close(); err != nil {
				return err
			}
			return in.start()
		},
		Expire: func(context.Context, time.Duration) error { return nil }, // keys never expire
	}
}

func TestProbeFakeService(t *testing.T) {
	_, target, opts := install(t)
	report, err := receipttest.Probe(t.Context(), target, opts)
	require.NoError(t, err)
	require.Empty(t, report.Failed)
	require.Equal(t, receipt.Forever, report.KeyTTL)
	require.True(t, report.Lookup)
}

func TestProbeFakeServiceWithFaults(t *testing.T) {
	for fault, check := range map[fakeservice.Fault]string{
		fakeservice.Unavailable:        "lookup after a request",
		fakeservice.ProxyNotFound:      "lookup of an unknown key",
		fakeservice.Unauthorized:       "lookup of an unknown key",
		fakeservice.UnknownContract:    "lookup after a request",
		fakeservice.WrongReceiptAction: "lookup after a request",
		fakeservice.WrongReceiptDigest: "lookup after a request",
	} {
		in, target, opts := install(t)
		in.service.Load().SetFault(fault)
		opts.Crash = nil // the restart would remove the fault

		report, err := receipttest.Probe(t.Context(), target, opts)
		require.NoError(t, err)
		require.Contains(t, names(report.Failed), check, "%s\n%s", fault, report)
		require.False(t, report.Lookup, "%s", fault)
	}
}

// names returns the name of the check in each entry of a report.
func names(entries []string) (names []string) {
	for _, entry := range entries {
		name, _, _ := strings.Cut(entry, ":")
		names = append(names, name)
	}
	return names
}
