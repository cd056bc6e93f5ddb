package receipttest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/proctest"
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
	if in.ledger, err = fakeservice.Open(in.path); err == nil {
		in.service.Store(fakeservice.NewService(in.ledger))
	}
	return err
}

func (in *installation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	in.service.Load().ServeHTTP(w, r)
}

// caught is a request that the service delays.
type caught struct{ *proctest.Barrier }

func (c caught) Arrived(ctx context.Context) error { return c.Reached(ctx) }
func (c caught) Deliver(ctx context.Context) error { c.Open(); return c.Left(ctx) }

func install(t *testing.T) (*installation, receipttest.Service) {
	in := &installation{path: filepath.Join(t.TempDir(), "service.db")}
	require.NoError(t, in.start())
	srv := httptest.NewServer(in)
	t.Cleanup(func() {
		srv.Close()
		in.ledger.Close()
	})
	svc := receipttest.Service{
		Base: srv.URL, Contract: receipt.Protocol("/receipts/", receipt.Forever),
		Request: func(n int) intent.Intent {
			return intent.POST("", "/followups", fmt.Appendf(nil, `{"n":%d}`, n)).WithHeader("Content-Type", "application/json")
		},
	}
	svc.Effects = func(ctx context.Context) (int, error) {
		snap, err := in.ledger.Snapshot(ctx)
		return len(snap.Effects), err
	}
	svc.Hold = func() receipttest.Held { return caught{in.service.Load().Catch(fakeservice.Arrived)} }
	svc.Crash = func(_ context.Context, send func()) error {
		in.service.Load().DropNext() // commits, then closes the connection
		send()
		if err := in.ledger.Close(); err != nil {
			return err
		}
		return in.start()
	}
	svc.Expire = func(context.Context, time.Duration) error { return nil } // keys never expire
	return in, svc
}

func TestProbeFakeService(t *testing.T) {
	_, svc := install(t)
	report := receipttest.Run(t, svc)
	require.Equal(t, receipt.Forever, report.KeyTTL)
	require.True(t, report.Lookup)
}

func TestProbeFakeServiceWithFaults(t *testing.T) {
	for fault, broken := range map[fakeservice.Fault]string{
		fakeservice.Unavailable:        receipttest.AfterCommit,
		fakeservice.ProxyNotFound:      receipttest.UnknownKey,
		fakeservice.Unauthorized:       receipttest.UnknownKey,
		fakeservice.UnknownContract:    receipttest.AfterCommit,
		fakeservice.WrongReceiptAction: receipttest.AfterCommit,
		fakeservice.WrongReceiptDigest: receipttest.AfterCommit,
	} {
		in, svc := install(t)
		in.service.Load().SetFault(fault)
		svc.Crash = nil // the restart would remove the fault
		report, err := receipttest.Probe(t.Context(), svc, quick)
		require.NoError(t, err)
		require.Equal(t, receipttest.Broken, report.Case(broken).Verdict, "%s\n%s", fault, report)
		require.False(t, report.Lookup, "%s", fault)
	}
}
