package wrapped_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// This file tests how a streamed response ends.

func TestCompleteStreamEndsWithEOF(t *testing.T) {
	long := strings.Repeat("data: {\"text\":\"word\"}\n\n", 20_000)
	awaitsDone := receipt.Contract{HTTP: receipt.HTTP{StreamEnd: "[DONE]"}}
	for name, row := range map[string]struct {
		contract    receipt.Contract
		stream      string
		isConfirmed bool
	}{
		"too long to record":     {receipt.Contract{}, long, true},
		"with its last event":    {awaitsDone, long + "data: [DONE]\n\n", true},
		"without its last event": {awaitsDone, long, false},
		"with an error":          {receipt.Contract{}, "event: error\ndata: {\"error\":\"overloaded\"}\n\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			plain, wrapped := compare(t, intentlog.Target{Contract: row.contract}, func(w *world) {
				w.next(respond(200, row.stream, "Content-Type", "text/event-stream"))
				ctx := w.id()
				w.post(ctx, deskURL+"/tickets", ticket)
				if w.worker != nil {
					_, err := w.worker.Receipt(w.Context(), job, "call")
					require.Equal(w, row.isConfirmed, err == nil, "%v", err)
					w.post(ctx, deskURL+"/tickets", ticket)
				}
			})
			require.Equal(t, plain.seen[0], wrapped.seen[0])
			require.Len(t, wrapped.writes, 1)
			if row.isConfirmed {
				require.ErrorIs(t, wrapped.lastErr(), intentlog.ErrActionReused)
			}
		})
	}
}

func TestClosedStreamGetsThirtySeconds(t *testing.T) {
	for length, want := range map[int]int{20: 20, 3000: 31} {
		written := 0
		run(t, intentlog.Target{}, true, func(w *world) {
			w.next(func(resp http.ResponseWriter, _ request, _ func() string) {
				resp.Header().Set("Content-Type", "text/event-stream")
				for ; written < length; written++ {
					_, _ = io.WriteString(resp, "data: {}\n\n")
					if http.NewResponseController(resp).Flush() != nil {
						return
					}
					time.Sleep(time.Second)
				}
			})

			resp, err := w.client.Do(w.newPost(w.id(), "/tickets"))
			require.NoError(w, err)
			require.NoError(w, resp.Body.Close())
			time.Sleep(time.Minute)

			_, err = w.worker.Receipt(w.Context(), job, "call")
			if length == want {
				require.NoError(w, err)
			} else {
				require.ErrorContains(w, err, "the program stopped waiting")
			}
		})
		require.InDelta(t, want, written, 1)
	}
}
