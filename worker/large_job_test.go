package worker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Two agents each record 36 MB, which is more than a worker caches.
func TestLargeJobIsNotReadForEachCall(t *testing.T) {
	t.Parallel()
	const steps = 40
	text := strings.Repeat("x", 900_000)
	prompt := func(step int) intent.Intent { return intent.POST("model", "/", map[string]int{"step": step}) }

	synctest.Test(t, func(t *testing.T) {
		sent := 0
		send := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			sent++
			return &receipt.Receipt{Body: []byte(r.Name + text)}, nil
		}
		loads := 0
		log := countLoads(memstore.New(nil), &loads)
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"model": {Send: send}}})
		require.NoError(t, err)
		defer w.Close()

		run := func(jobs ...string) {
			for step := range steps {
				for _, job := range jobs {
					name := fmt.Sprint("step-", step)
					got, err := w.Do(t.Context(), job, name, prompt(step))
					require.NoError(t, err)
					require.True(t, string(got.Body) == name+text, "%s has another body", name)
				}
			}
		}

		run("agent-1", "agent-2")
		require.Zero(t, loads)

		run("agent-1")
		require.Equal(t, 1, loads, "starting over reads the job once")

		_, err = w.Do(t.Context(), "agent-2", "step-0", prompt(1))
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.Equal(t, 2*steps, sent)
	})
}

func TestLargeBatchIsNotReadForEachEnqueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loads := 0
		log := countLoads(memstore.New(nil), &loads)
		w, err := worker.Open(t.Context(), log, nil)
		require.NoError(t, err)
		defer w.Close()

		upload := intent.POST("files", "/", map[string]string{"text": strings.Repeat("x", 900_000)})
		for i := range 40 {
			require.NoError(t, w.Enqueue(t.Context(), "batch", fmt.Sprint("file-", i), upload))
		}
		require.Zero(t, loads)

		require.NoError(t, w.Enqueue(t.Context(), "batch", "file-0", upload))
		require.ErrorIs(t, w.Enqueue(t.Context(), "batch", "file-1", intent.POST("files", "/", []byte("{}"))), intentlog.ErrMismatch)
	})
}
