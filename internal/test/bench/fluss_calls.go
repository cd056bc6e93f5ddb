package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// flussCalls measures appends beside those of the bare client, and the processor time of one
// worker beside that of four whose queues are partitioned.
func flussCalls(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	rounds := fs.Int("rounds", 3, "how often all take turns")
	if err := fs.Parse(args); err != nil {
		return err
	}
	c, st, err := newFlussLog(ctx)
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
	return flussAppends(ctx, c.Bootstrap(), st, *rounds, r)
}

// flussAppends compares the store's append, which reads its events back, with a bare one.
func flussAppends(ctx context.Context, bootstrap string, st *flussstore.Store, rounds int, r *report) error {
	client := fluss.New(fluss.Options{Bootstrap: []string{bootstrap}})
	defer client.Close()
	table, err := client.Table(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: flussstore.DefaultTable})
	if err != nil {
		return err
	}
	rows := slices.Repeat([]row.Value{ // about the size of a job
		row.String(""), row.String("bare"), row.Int(0), row.Int(0), row.String("BARRIER"),
		row.String(""), row.String(""), row.Bigint(0), row.String(strings.Repeat("x", 400)),
	}, 3)
	for _, k := range []int{1, 64} {
		var own, bare []float64
		for round := range rounds {
			if _, err := st.Count(ctx, store.Filter{}); err != nil { // catch up
				return err
			}
			n := 1000 + 100*k
			jobs := make([][]store.Event, n)
			for i := range jobs {
				if jobs[i], err = callOf(fmt.Sprint("job-", k, "-", round, "-", i)); err != nil {
					return err
				}
			}
			a, err := rate(n, k, func(i int) error {
				_, err := st.Append(ctx, jobs[i][0].JobID, store.Head{}, jobs[i], store.Index{State: store.Ended})
				return err
			})
			if err != nil {
				return err
			}
			b, err := rate(n, k, func(i int) error { _, err := table.Append(ctx, i%flussBuckets, rows); return err })
			if err != nil {
				return err
			}
			own, bare = append(own, a), append(bare, b)
		}
		ratio := median(own) / median(bare)
		r.print(map[string]any{"work": "appends", "store": "fluss", "callers": k, "per_s": median(own), "bare": ratio},
			"%2d at once: %.0f appends/s, %.2f x bare appends", k, median(own), ratio)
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
