package worker_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// BenchmarkWrap compares a wrapped call with Do on SQLite, and a write without an ID with that of a
// plain client. Each pair takes turns, and the metric is the ratio of their times.
//
//	go test -run '^$' -bench Wrap -benchtime 5s ./worker
func BenchmarkWrap(b *testing.B) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, `{"id":"ch_1"}`)
	}))
	defer srv.Close()

	const item = `{"sku":"A-1729","name":"Walnut desk","price":129900},`
	for _, size := range []int{400, 64 << 10, 1000 << 10} {
		body := `{"items":[` + strings.Repeat(item, size/len(item)) + `{}]}`
		log, err := sqlitestore.Open(b.Context(), filepath.Join(b.TempDir(), "intents.db"), nil)
		require.NoError(b, err)
		w, err := worker.Open(b.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {Base: srv.URL}}})
		require.NoError(b, err)

		wrapped := &http.Client{Transport: w.Wrap(nil)}
		send := func(ctx context.Context, c *http.Client) error {
			_, _, _, err := post(ctx, c, srv.URL+"/orders", body, "Content-Type", "application/json", "Authorization", "Bearer secret-token")
			return err
		}
		in := intent.POST("bank", "/orders", []byte(body)).WithHeader("Content-Type", "application/json")

		b.Run(fmt.Sprintf("bytes=%d/wrapped÷Do", size), func(b *testing.B) {
			benchRatio(b, func(id string) error { return send(worker.WithID(b.Context(), id), wrapped) }, func(id string) error {
				_, err := w.Do(b.Context(), id, "order", in)
				return err
			})
		})
		b.Run(fmt.Sprintf("bytes=%d/no-ID÷plain", size), func(b *testing.B) {
			benchRatio(b, func(string) error { return send(b.Context(), wrapped) }, func(string) error { return send(b.Context(), http.DefaultClient) })
		})
		require.NoError(b, w.Close())
		require.NoError(b, log.Close())
	}
}

// benchRatio reports the time of measured as a multiple of that of baseline. Each call gets a new ID.
func benchRatio(b *testing.B, measured, baseline func(id string) error) {
	var took [2]time.Duration
	run := time.Now().UnixNano()
	for n := 0; b.Loop(); n++ {
		for _, i := range rand.Perm(2) { // In a fixed order, checkpoints would always hit the same one.
			begun := time.Now()
			require.NoError(b, []func(string) error{measured, baseline}[i](fmt.Sprint(run, "-", n, "-", i)))
			took[i] += time.Since(begun)
		}
	}
	b.ReportMetric(float64(took[0])/float64(took[1]), "ratio")
}
