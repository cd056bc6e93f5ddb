package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
)

var keysForever = receipt.Contract{KeyTTL: receipt.Forever}

// recoveryBench is one execution of the command recovery.
type recoveryBench struct {
	runs    int
	library library
	report  *report
}

// recoveryCommand measures package recovery on each store: its calls next to a Worker's, and
// Recover.
func recoveryCommand(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	b := &recoveryBench{report: r}
	fs.IntVar(&b.runs, "runs", 5, "how often each figure is measured")
	stores := fs.String("stores", "sqlite,postgres,fluss", "the stores to measure; fluss needs Java")
	if err := fs.Parse(args); err != nil {
		return err
	}

	for name := range strings.SplitSeq(*stores, ",") {
		err := withNewLog(ctx, name, func(open logOpener) (err error) {
			log, err := open()
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, log.Close()) }()

			if err := b.calls(ctx, name, log); err != nil {
				return err
			}
			return b.passes(ctx, name, log)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// logOpener opens a log. Each call returns a store of its own, as another process would get.
type logOpener func() (store.WorkerStore, error)

// withNewLog creates an empty log of the given kind, which exists until use returns.
func withNewLog(ctx context.Context, kind string, use func(logOpener) error) error {
	switch kind {
	case "sqlite":
		dir, err := os.MkdirTemp(".", ".bench-") // the directory for temporary files may be in memory
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)

		path, err := filepath.Abs(filepath.Join(dir, "intents.db"))
		if err != nil {
			return err
		}
		return use(func() (store.WorkerStore, error) { return openLog(ctx, path) })

	case "postgres":
		server, err := pgtest.Start(ctx, nil)
		if err != nil {
			return err
		}
		defer server.Close()
		if err := pgstore.Migrate(ctx, server.URL("postgres"), nil); err != nil {
			return err
		}
		return use(func() (store.WorkerStore, error) { return pgstore.Open(ctx, server.URL("postgres"), nil) })

	case "fluss":
		cluster, log, err := newFlussLog(ctx, 1)
		if err != nil {
			return err
		}
		defer cluster.Close()
		if err := log.Close(); err != nil {
			return err
		}
		return use(func() (store.WorkerStore, error) {
			return flussstore.Open(ctx, cluster.Bootstrap(), &flussstore.Options{Require: oneReplica})
		})
	}
	return errors.New("unknown store: use sqlite, postgres or fluss")
}

func (b *recoveryBench) record(ctx context.Context, log store.Store) (*recovery.Claim, error) {
	in := intent.POST("service", "/", payload).WithAction(b.library.newJob(), "post")
	return recovery.Record(ctx, log, in, intentlog.Target{Contract: keysForever}, nil)
}

// calls compares the rate of Send with that of Worker.Do.
func (b *recoveryBench) calls(ctx context.Context, name string, log store.WorkerStore) error {
	service := load{}.serve()
	defer service.Close()

	call, end, err := b.library.send(ctx, log, service.URL)
	if err != nil {
		return err
	}
	defer end()

	for _, w := range []workload{oneCaller, manyCallers} {
		l := w.load(time.Second)
		c := contest{work: name + ", " + string(w), unit: "calls/s", higher: true, entrants: []entrant{
			{name: "Send", run: func() (float64, error) {
				got, err := l.measure(call)
				return got.Rate, err
			}},
			{name: "Worker.Do", run: func() (float64, error) {
				got, err := b.library.measure(ctx, log, l, nil)
				return got.Rate, err
			}},
		}}
		if err := c.run(b.runs, b.report); err != nil {
			return err
		}
	}
	return nil
}

// passes measures Recover with a growing number of open jobs.
func (b *recoveryBench) passes(ctx context.Context, name string, log store.Store) error {
	recorded := 0
	for _, open := range []int{1000, 10_000} {
		_, err := rate(open-recorded, 64, func(int) error {
			_, err := b.record(ctx, log)
			return err
		})
		if err != nil {
			return err
		}
		recorded = open

		ms := make([]float64, b.runs)
		mb := make([]float64, b.runs)
		for i := range b.runs {
			ms[i], mb[i], err = measureRecover(ctx, log, open)
			if err != nil {
				return err
			}
		}
		result := map[string]any{"store": name, "open_jobs": open, "ms": median(ms), "mb": median(mb)}
		b.report.print(result, "%s, Recover with %d open jobs: %.0f ms, %.1f MB", name, open, median(ms), median(mb))
	}
	return nil
}

// measureRecover returns the duration of one Recover whose lookups take no time, and the size of
// the heap that its decisions keep alive.
func measureRecover(ctx context.Context, log store.Store, open int) (ms, mb float64, err error) {
	absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	opts := &recovery.Options{Alone: true, Targets: intentlog.Targets{"service": {Contract: keysForever}}}

	begun := time.Now()
	decisions, err := recovery.Recover(ctx, log, absent, opts)
	ms = time.Since(begun).Seconds() * 1000
	if err == nil && len(decisions) != open {
		err = fmt.Errorf("Recover made %d decisions, want %d", len(decisions), open)
	}

	withDecisions := liveHeapMB()
	runtime.KeepAlive(decisions)
	return ms, withDecisions - liveHeapMB(), err
}

func liveHeapMB() float64 {
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its contents for one collection.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / 1e6
}
