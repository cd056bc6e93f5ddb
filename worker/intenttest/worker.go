package intenttest

import (
	"cmp"
	"context"
	"slices"
	"testing"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Open returns a worker with a new in-memory log. The worker is closed when the test ends.
//
// opts may be nil. To test with your program's own options, first replace their targets: see
// [Service.Target].
func Open(tb testing.TB, opts *worker.Options) *worker.Worker {
	tb.Helper()
	return open(tb, &log{memstore.New(nil), *cmp.Or(opts, &worker.Options{})})
}

// Reopen simulates a restart of the program. It opens a new worker on the same log, with the given
// targets and the old worker's other options, and calls its RunOnce to recover the open actions.
// The old worker can no longer use the log.
func Reopen(tb testing.TB, w *worker.Worker, targets intentlog.Targets) *worker.Worker {
	tb.Helper()

	old, ok := w.Log().(*log)
	if !ok {
		tb.Fatal("intenttest.Reopen: the worker has a different log; open it with intenttest.Open")
	}
	_ = old.Close() // Crash may have closed it already

	opts := old.opts
	opts.Targets = targets
	next := open(tb, &log{old.Reopen(), opts})

	if _, err := next.RunOnce(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return next
}

// log is one worker's log, together with the options for reopening it.
type log struct {
	*memstore.Store
	opts worker.Options
}

func open(tb testing.TB, log *log) *worker.Worker {
	tb.Helper()

	opts := log.opts
	opts.WorkerID = cmp.Or(opts.WorkerID, "test")

	for _, t := range opts.Targets {
		log.join(t)
	}
	if find := opts.FindTarget; find != nil {
		opts.FindTarget = func(ctx context.Context, name string) (intentlog.Target, error) {
			t, err := find(ctx, name)
			log.join(t)
			return t, err
		}
	}

	w, err := worker.Open(tb.Context(), log, &opts)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = w.Close() })
	return w
}

// join registers the log for [Crash] if the target belongs to a [Service].
func (l *log) join(t intentlog.Target) {
	to, ok := t.Transport.(transport)
	if !ok {
		return
	}

	to.service.mu.Lock()
	defer to.service.mu.Unlock()

	if !slices.Contains(to.service.logs, l) {
		to.service.logs = append(to.service.logs, l)
	}
}
