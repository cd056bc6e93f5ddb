package wrapped_test

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// These are the waits that clients.md lists, none of which a plain program has.
func TestWaitsWhileTheLogIsDown(t *testing.T) {
	const brief, long, limit = 5 * time.Second, 10 * time.Minute, 30 * time.Second
	for _, c := range []struct {
		name        string
		status      int // 0 if the log fails before the request; otherwise it does while that is handled
		contentType string
		outage      time.Duration
		timeout     time.Duration // the program's

		wait   time.Duration
		writes int32
		fails  bool
	}{
		{name: "before the request", outage: long, wait: limit, fails: true},
		{name: "briefly before the request", outage: brief, wait: brief, writes: 1},
		{name: "after a success", status: 200, outage: long, wait: long, writes: 1},
		{name: "after a stream", status: 200, contentType: genSSE, outage: long, wait: long, writes: 1},
		{name: "after a success, with a timeout", status: 200, outage: long, timeout: time.Minute, wait: time.Minute, writes: 1, fails: true},
		{name: "after a failure", status: 500, outage: long, wait: limit, writes: 1, fails: true},
		{name: "briefly after a failure", status: 500, outage: brief, wait: brief, writes: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isDown atomic.Bool
				start := time.Now()
				log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
					if isDown.Load() && time.Since(start) < c.outage {
						return errors.New("the log is down"), nil
					}
					return nil, nil
				}})

				var writes atomic.Int32
				network := pipenet.Serve(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					writes.Add(1)
					isDown.Store(true)
					w.Header().Set("Content-Type", cmp.Or(c.contentType, genJSON))
					w.WriteHeader(cmp.Or(c.status, http.StatusOK))
					_, _ = io.WriteString(w, "{}")
				})})

				w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"desk": {Base: deskURL}}})
				require.NoError(t, err)
				defer w.Close()
				client := &http.Client{Transport: w.Wrap(&http.Transport{DialContext: network.Dial}), Timeout: c.timeout}
				defer client.CloseIdleConnections()
				req, err := http.NewRequest(http.MethodPost, deskURL+"/tickets", nil)
				require.NoError(t, err)

				isDown.Store(c.status == 0)
				got := genCall(worker.WithID(t.Context(), job), client, req)
				assert.WithinRange(t, time.Now(), start.Add(c.wait), start.Add(c.wait+2*time.Second))
				assert.Equal(t, c.fails, got.err != nil, "%v", got.err)
				assert.Equal(t, c.writes, writes.Load())
			})
		})
	}
}
