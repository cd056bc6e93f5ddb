package worker_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// BenchmarkCall compares a POST of 400 bytes through a plain http.Client with one
// through the worker's client, with 1 and 16 concurrent callers.
//
// store=none shows the cost of the client alone. store=memory adds a growing heap, and
// store=sqlite adds two synced appends. With -cpu 1, no time goes to waking idle
// processors.
//
//	go test -run '^$' -bench Call -cpu 1,2 -count 6 ./worker
func BenchmarkCall(b *testing.B) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, `{"id":"ch_1"}`)
	}))
	defer srv.Close()
	for _, many := range []int{1, 16} {
		name := fmt.Sprintf("at-once=%d/by=", many)
		b.Run(name+"client", func(b *testing.B) { benchClient(b, srv.URL, &http.Client{Transport: pooledTransport()}, nil, many) })
		b.Run(name+"transport/store=none", func(b *testing.B) { benchWorker(b, srv.URL, &discardStore{WorkerStore: memstore.New(nil)}, many) })
		b.Run(name+"transport/store=memory", func(b *testing.B) { benchWorker(b, srv.URL, memstore.New(nil), many) })
		b.Run(name+"transport/store=sqlite", func(b *testing.B) {
			st, err := sqlitestore.Open(b.Context(), filepath.Join(b.TempDir(), "intents.db"), nil)
			if err != nil {
				b.Fatal(err)
			}
			defer st.Close()
			benchWorker(b, srv.URL, st, many)
		})
	}
}

// pooledTransport returns a transport with one idle connection for each concurrent caller.
func pooledTransport() http.RoundTripper { return &http.Transport{MaxIdleConnsPerHost: 16} }

// discardStore acknowledges appends and stores nothing.
type discardStore struct{ store.WorkerStore }

func (n *discardStore) Append(context.Context, string, store.Head, []store.Event, store.Index) (time.Time, error) {
	return time.Now(), nil
}

func benchWorker(b *testing.B, url string, st store.WorkerStore, many int) {
	w, err := worker.Open(b.Context(), st, &worker.Options{
		WorkerID: "billing-0", Targets: intentlog.Targets{"bank": {Base: url}},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer w.Close()
	benchClient(b, url, w.Client(), w, many)
}

func benchClient(b *testing.B, url string, client *http.Client, w *worker.Worker, many int) {
	body := `{"amount":1799,"note":"` + strings.Repeat("x", 400) + `"}`
	var n atomic.Int64
	sdk := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/charges", strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	}
	post := func() {
		var err error
		if id := fmt.Sprintf("order-%d", n.Add(1)); w != nil {
			err = w.Call(context.Background(), id, "charge", anyPOST, sdk)
		} else {
			err = sdk(context.Background())
		}
		if err != nil {
			b.Error(err)
		}
	}
	post() // opens a connection
	b.ReportAllocs()
	b.ResetTimer()
	b.SetParallelism((many + runtime.GOMAXPROCS(0) - 1) / runtime.GOMAXPROCS(0))
	if many == 1 {
		for range b.N {
			post()
		}
	} else {
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				post()
			}
		})
	}
}

// A job that is read again for each of its actions would cost quadratic time.
func TestDoManyActions(t *testing.T) {
	t.Parallel()
	svc := &fakeService{}
	st := memstore.New(nil)
	loads := 0
	w := open(t, countLoads(st, &loads), "w", svc.target(receipt.Contract{}))
	n := testenv.Sample(t, 20_000)
	for i := range n {
		_, err := w.Do(t.Context(), "order", fmt.Sprint("charge-", i), pay(i))
		require.NoError(t, err)
	}
	require.Less(t, loads, n/100)
	next := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
	actions, err := next.Actions(t.Context(), "order")
	require.NoError(t, err)
	require.Len(t, actions, n)
}
