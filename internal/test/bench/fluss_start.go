package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

const flussBuckets = 4

// oneReplica accepts the risk of a cluster of one server, so that Open doesn't warn of it.
var oneReplica = flussstore.Durability{Replicas: 1}

// newFlussLog starts a cluster of one server, and creates a log in it.
func newFlussLog(ctx context.Context, buckets int) (*flusstest.Cluster, *flussstore.Store, error) {
	c, err := flusstest.StartCluster(ctx, flusstest.ClusterOptions{Config: map[string]string{
		"zookeeper.client.session-timeout": "20s", "remote.log.task-interval-duration": "0s",
	}})
	if err != nil {
		return nil, nil, err
	}

	st, err := flussstore.Open(ctx, c.Bootstrap(), &flussstore.Options{Create: true, Buckets: buckets, Replicas: 1, Require: oneReplica})
	if err != nil {
		c.Close()
		return nil, nil, err
	}
	return c, st, nil
}

// flussStart measures starts on a log in Fluss, until the worker knows the open jobs of all
// buckets. The log has only the checkpoints that its writer made by itself.
func flussStart(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	events := fs.Int("events", 10_000_000, "of history; they take some minutes to write, and 5 GB of disk")
	open := fs.Int("open", 1000, "jobs that are open")
	retained := fs.Int("retained", 0, "jobs that ended within the retention; 0: no job is ever deleted")
	if err := fs.Parse(args); err != nil {
		return err
	}

	c, st, err := newFlussLog(ctx, flussBuckets)
	if err != nil {
		return err
	}
	defer c.Close()

	if err := errors.Join(fillFluss(ctx, st, (*events+2)/3, *open, *retained), st.Close()); err != nil {
		return err
	}
	var ms, mb []float64
	for range 5 {
		var idle, got started
		if err := errors.Join(child(ctx, &idle, "start-one"), child(ctx, &got, "fluss-start-one", c.Bootstrap())); err != nil {
			return err
		}

		if got.Open != *open {
			return fmt.Errorf("the worker sees %d open jobs of %d", got.Open, *open)
		}
		ms = append(ms, got.MS)
		mb = append(mb, got.MB-idle.MB)
	}

	l := struct {
		started
		Retained int `json:"retained"`
	}{started{Work: "start", Store: "fluss", Events: *events, Open: *open, Retention: *retained > 0, MS: median(ms), MB: median(mb)}, *events / 3}
	if l.Retention {
		l.Retained = min(l.Retained, *retained)
	}
	r.print(l, "fluss %d events, %d jobs open, %d retained: %.1f ms, %.1f MB", l.Events, l.Open, l.Retained, l.MS, l.MB)
	return nil
}

// fillFluss appends open jobs, and then jobs that have ended. It deletes all but the last of
// these as it goes, like a worker with a retention.
func fillFluss(ctx context.Context, st *flussstore.Store, ended, open, retained int) error {
	const step = 10_000
	name := func(i int) string { return fmt.Sprintf("done-%09d", i) }
	_, err := rate(open, 256, func(i int) error { return add(ctx, st, fmt.Sprintf("open-%09d", i), false) })
	for from := 0; from < ended && err == nil; from += step {
		n := min(step, ended-from)
		_, err = rate(n, 2000, func(i int) error { return add(ctx, st, name(from+i), true) })
		var old []string
		for i := max(0, from-retained); retained > 0 && i < from+n-retained; i++ {
			old = append(old, name(i))
		}
		err = errors.Join(err, st.Delete(ctx, old...))
	}
	return err
}

// flussStartOne starts a worker, lets it run for a second, and prints what that took.
func flussStartOne(ctx context.Context, _ *flag.FlagSet, args []string, r *report) error {
	begun := time.Now()
	st, err := flussstore.Open(ctx, args[0], nil)
	if err != nil {
		return err
	}
	defer st.Close()

	w, err := worker.Open(ctx, st, &worker.Options{WorkerID: "bench", Logger: slog.New(slog.DiscardHandler), Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrUnprocessed },
	}}})
	if err != nil {
		return err
	}
	defer w.Close()

	groups, err := st.Count(ctx, store.Filter{})
	if err != nil {
		return err
	}

	got := started{MS: float64(time.Since(begun).Microseconds()) / 1e3}
	for _, g := range groups {
		got.Open += g.Jobs
	}

	run, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	_ = w.Run(run)
	got.MB = peakMB()
	return json.NewEncoder(r.out).Encode(got)
}
