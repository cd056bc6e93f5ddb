package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// flussCalls compares the processor time of one worker with that of four whose queues are
// partitioned.
func flussCalls(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	rounds := fs.Int("rounds", 3, "number of rounds")
	if err := fs.Parse(args); err != nil {
		return err
	}
	c, st, err := newFlussLog(ctx, flussBuckets)
	if err != nil {
		return err
	}
	defer c.Close()
	defer st.Close()
	cpu := map[int][]float64{} // by the number of workers
	for range *rounds {
		for _, workers := range []int{1, 4} {
			const calls = 24_000
			us, begin := make([]float64, workers), time.Now().Add(time.Second)
			_, err := rate(workers, workers, func(i int) error {
				return child(ctx, &us[i], "fluss-call-one", c.Bootstrap(), fmt.Sprint(i, workers, calls/workers, begin.UnixMilli()))
			})
			if err != nil {
				return err
			}
			sum := 0.0
			for _, one := range us {
				sum += one
			}
			cpu[workers] = append(cpu[workers], sum/calls)
		}
	}
	for _, workers := range []int{1, 4} {
		us, ratio := median(cpu[workers]), median(cpu[workers])/median(cpu[1])
		r.print(map[string]any{"work": "replicas", "store": "fluss", "processes": workers, "cpu_us": us, "ratio": ratio},
			"%d workers: %.0f us of their CPU a call, %.2f x one worker", workers, us, ratio)
	}
	return nil
}

// flussCallOne is one of some workers. It makes calls in its own buckets, and prints its
// processor time.
func flussCallOne(ctx context.Context, _ *flag.FlagSet, args []string, r *report) error {
	var me, workers, calls int
	var beginMS int64
	if _, err := fmt.Sscan(args[1], &me, &workers, &calls, &beginMS); err != nil {
		return err
	}
	var jobs []string
	for n := 0; len(jobs) < calls; n++ {
		if job := fmt.Sprint("job-", beginMS, "-", n); flussstore.BucketFor(job, flussBuckets)%workers == me {
			jobs = append(jobs, job)
		}
	}
	st, err := flussstore.Open(ctx, args[0], nil)
	if err != nil {
		return err
	}
	defer st.Close()
	w, err := intentlog.Open(ctx, st, &intentlog.Options{WorkerID: fmt.Sprint("worker-", me), Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "1"}, nil
		},
	}}})
	if err != nil {
		return err
	}
	defer w.Close()
	if _, err := st.Count(ctx, store.Filter{}); err != nil { // the start is measured elsewhere
		return err
	}
	go w.Run(ctx)
	time.Sleep(time.Until(time.UnixMilli(beginMS)))
	_, before := processorTime("self")
	_, err = rate(calls, 64/workers, func(i int) error {
		_, err := w.Do(ctx, jobs[i], "pay", intent.POST("bank", "/", payload))
		return err
	})
	if err != nil {
		return err
	}
	_, after := processorTime("self")
	return json.NewEncoder(r.out).Encode(after - before)
}
