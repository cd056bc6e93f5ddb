package workertest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// The store, the service and FindTarget fail in turns while callers time out. Once all
// are back, every job finishes (guarantee 9).
func TestRunRandomOutages(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Sample(t, uint64(30)) {
		runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			o := &outages{rng: newRNG(seed, 5)}
			st := memstore.New()
			workers := []*intentlog.Worker{o.worker(t, st, "a"), o.worker(t, st, "b")}
			for _, w := range workers {
				startRun(t, w)
			}
			var calls sync.WaitGroup
			for range 60 {
				time.Sleep(time.Duration(o.intN(60)) * time.Second)
				o.toggle(o.intN(3))
				for range o.intN(3) {
					w, job, patience := workers[o.intN(2)], fmt.Sprint("order-", o.intN(8)), time.Duration(o.intN(40_000))*time.Millisecond
					calls.Go(func() {
						ctx, leave := context.WithTimeout(t.Context(), patience)
						defer leave()
						_ = o.order(ctx, w, job)
					})
				}
			}
			o.toggle(-1)
			calls.Wait()
			time.Sleep(20 * time.Minute)
			holds, err := workers[0].Holds(t.Context())
			require.NoError(t, err)
			require.Empty(t, holds)
			for i := range 8 { // either worker can continue each job
				ctx, leave := context.WithTimeout(t.Context(), 30*time.Second)
				require.NoError(t, o.order(ctx, workers[i%2], fmt.Sprint("order-", i)))
				leave()
			}
		})
	}
}

type outages struct {
	*rng
	mu   sync.Mutex
	down [3]bool // the store, the service, FindTarget
}

// toggle starts or ends one outage. A negative argument ends all.
func (o *outages) toggle(which int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if which < 0 {
		o.down = [3]bool{}
		return
	}
	o.down[which] = !o.down[which]
}

func (o *outages) err(which int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.down[which] {
		return errReset
	}
	return nil
}

func (o *outages) worker(t *testing.T, st *memstore.Store, name string) *intentlog.Worker {
	log := newHookStore(st)
	log.onAppend(func(_ []store.Event, do func() error) error {
		if err := o.err(0); err != nil {
			return err
		}
		return do()
	})
	target := intentlog.Target{Contract: receipt.Contract{KeyTTL: 1000 * time.Hour}, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, o.err(1)
	}}
	return open(t, log, name, target, func(opts *intentlog.Options) {
		opts.FindTarget = func(context.Context, string) (intentlog.Target, error) { return target, o.err(2) }
	})
}

func (o *outages) order(ctx context.Context, w *intentlog.Worker, job string) error {
	return w.Job(ctx, job, func(ctx context.Context, j *intentlog.Job) error {
		for i, target := range []string{"bank", "customer", "bank"} {
			if _, err := j.Do(ctx, fmt.Sprint("step-", i), intent.POST(target, "/", nil)); err != nil {
				return err
			}
			time.Sleep(time.Duration(o.intN(5)) * time.Second)
		}
		return nil
	})
}
