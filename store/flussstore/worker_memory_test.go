package flussstore_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/alloctest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// This store keeps an event's IDs and its detail in one string. A worker remembers the IDs of the
// actions that it has failed to finish, and never learns that another worker has finished them.
func TestWorkerForgetsRequestsThatOthersFinish(t *testing.T) {
	const jobs, size = 50, 200_000
	for name, sendErr := range map[string]error{"held": receipt.ReasonUnclearRefusal, "pending": receipt.ErrPending} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
				require.NoError(t, err)
				defer st.Close()
				open := func(id string, found *receipt.Receipt, lookupErr error) *worker.Worker {
					w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: id, Targets: intentlog.Targets{"mail": {
						Send:     func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, sendErr },
						Contract: receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return found, lookupErr }},
					}}})
					require.NoError(t, err)
					return w
				}
				runOnce := func(w *worker.Worker) int {
					actions, err := w.RunOnce(t.Context())
					require.NoError(t, err)
					return len(actions)
				}

				healthy := open("healthy", &receipt.Receipt{Reference: "1"}, nil)
				for i := range jobs {
					in := intent.Intent{Target: "mail", Payload: []byte(strings.Repeat("x", size))}
					require.NoError(t, healthy.Enqueue(t.Context(), fmt.Sprint("job-", i), "send", in))
				}
				failing := open("failing", nil, errors.New("connection reset"))
				require.Equal(t, jobs, runOnce(failing))
				require.Equal(t, jobs, runOnce(failing))
				require.Equal(t, jobs, runOnce(healthy))
				require.NoError(t, healthy.Close())
				time.Sleep(15 * time.Minute)
				require.Zero(t, runOnce(failing))
				require.NoError(t, failing.Close())

				withWorker := alloctest.Live()
				runtime.KeepAlive(failing)
				require.Less(t, withWorker-alloctest.Live(), jobs*size/4)
			})
		})
	}
}
