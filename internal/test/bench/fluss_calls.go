package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync/atomic"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// flussCalls compares Do on Fluss with Do on memstore, alone and 64 at once. The service takes no
// time, so the difference is the cost of the log.
func flussCalls(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	rounds := fs.Int("rounds", 9, "number of rounds")
	if err := fs.Parse(args); err != nil {
		return err
	}

	c, st, err := newFlussLog(ctx, 1)
	if err != nil {
		return err
	}
	defer c.Close()
	defer st.Close()

	alone := &contest{work: "fluss-do", unit: "us"}
	together := &contest{work: "fluss-do64", unit: "calls/s", higher: true}
	var jobs atomic.Int64
	for i, log := range []store.WorkerStore{st, memstore.New(nil)} {
		w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"bank": {
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return &receipt.Receipt{Reference: "1"}, nil
			},
		}}})
		if err != nil {
			return err
		}
		defer w.Close()

		do := func(int) error {
			_, err := w.Do(ctx, fmt.Sprint("job-", jobs.Add(1)), "pay", intent.POST("bank", "/", payload))
			return err
		}
		name := []string{"flussstore", "memstore"}[i]
		alone.entrants = append(alone.entrants, entrant{name: name, call: func() error { return do(0) }})
		together.entrants = append(together.entrants, entrant{name: name, run: func() (float64, error) { return rate(5000, 64, do) }})
	}
	return errors.Join(alone.run(*rounds, r), together.run(*rounds, r))
}
