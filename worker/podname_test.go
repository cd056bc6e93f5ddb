package worker_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestWorkerIDFromPodName(t *testing.T) {
	type process struct{ pod, executable, workerID string }
	long := strings.Repeat("shop", 60)

	for name, row := range map[string]struct {
		first, second process
		isRestart     bool
	}{
		"service_and_proxy": {first: process{"shop-0", "/bin/shop", ""}, second: process{"shop-0", "/bin/intentctl", ""}},
		"long_pod_name":     {first: process{long, "shop", ""}, second: process{long, "intentctl", ""}},
		"long_pod_names":    {first: process{long + "-0", "shop", ""}, second: process{long + "-1", "shop", ""}},
		"odd_executables":   {first: process{"shop-0", "магазин", ""}, second: process{"shop-0", "витрина", ""}},

		// An older release has the pod's name as its ID, and may be the pod's other program.
		"older_release": {first: process{workerID: "shop-0"}, second: process{"shop-0", "shop", ""}},

		"restart":      {first: process{"shop-0", "/bin/shop", ""}, second: process{"shop-0", "./shop", ""}, isRestart: true},
		"long_restart": {first: process{long, "my shop", ""}, second: process{long, "my shop", ""}, isRestart: true},
		"go_run": {
			first:  process{"shop-0", "/tmp/go-build1/b001/exe/shop", ""},
			second: process{"shop-0", "/tmp/go-build2/b001/exe/shop", ""}, isRestart: true,
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			args := os.Args
			defer func() { os.Args = args }()
			svc := (&fakeService{}).next(slowly(10 * time.Second))
			st := memstore.New(nil)
			start := func(p process) *worker.Worker {
				t.Setenv("POD_NAME", p.pod)
				os.Args = []string{p.executable}
				return open(t, st.Reopen(), "", slowTarget(svc), func(o *worker.Options) { o.WorkerID = p.workerID })
			}

			// Until its next heartbeat, the first process looks the same as one that has crashed.
			first := start(row.first)
			var sending errgroup.Group
			sending.Go(func() error {
				_, err := first.Do(t.Context(), "order", "charge", pay(1))
				return err
			})
			synctest.Wait()
			startRun(t, start(row.second))
			time.Sleep(3 * time.Second)
			reviews := countEvents(t, st, store.HoldUnknown)
			err := sending.Wait()

			if row.isRestart {
				require.Equal(t, 1, reviews, "recovery doesn't wait for TakeoverAfter")
				return
			}
			require.Zero(t, reviews)
			require.NoError(t, err)
			require.Equal(t, 1, svc.effectCount("order/charge"))
		})
	}
}
