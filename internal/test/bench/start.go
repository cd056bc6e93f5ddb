package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// started is the cost of starting a worker: the time until it accepts calls, and its memory after
// one second, minus that of an idle process. All open jobs are due, and their service is down.
type started struct {
	Work      string  `json:"work"`
	Store     string  `json:"store"`
	Events    int     `json:"events"`
	Open      int     `json:"open"`
	Retention bool    `json:"retention"` // whether old jobs are deleted: here they never are
	MS        float64 `json:"ms"`
	MB        float64 `json:"mb"`
}

// start measures starts on logs in which most jobs have ended.
func start(ctx context.Context, fs *flag.FlagSet, args []string, r *report) (err error) {
	events := fs.Int("events", 300_000, "of history; 10,000,000 take some minutes to write, and 8 GB of disk")
	open := fs.Int("open", 1000, "jobs that are open")
	if err := fs.Parse(args); err != nil {
		return err
	}

	dir, err := os.MkdirTemp(".", ".bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	dir, err = filepath.Abs(dir) // A relative path doesn't create a log.
	if err != nil {
		return err
	}

	server, err := pgtest.Start(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()

	if err := pgstore.Migrate(ctx, server.URL("postgres"), nil); err != nil {
		return err
	}
	for name, address := range map[string]string{"sqlite": filepath.Join(dir, "intents.db"), "postgres": server.URL("postgres")} {
		st, err := openLog(ctx, address)
		if err != nil {
			return err
		}
		if err := errors.Join(fill(ctx, st, *events, *open), st.Close()); err != nil {
			return err
		}

		var ms, mb []float64
		for range 5 {
			var idle, got started
			if err := errors.Join(child(ctx, &idle, "start-one"), child(ctx, &got, "start-one", address)); err != nil {
				return err
			}
			if got.Open != *open {
				return fmt.Errorf("%s: the worker sees %d open jobs of %d", name, got.Open, *open)
			}
			ms = append(ms, got.MS)
			mb = append(mb, got.MB-idle.MB)
		}
		l := started{"start", name, *events, *open, false, median(ms), median(mb)}
		r.print(l, "%-9s %10d events, %6d jobs open: %6.1f ms, %5.1f MB", name, l.Events, l.Open, l.MS, l.MB)
	}
	return nil
}

// fill appends ended jobs, and then open ones.
func fill(ctx context.Context, st store.WorkerStore, events, open int) error {
	const perJob = 3
	_, err := rate(events/perJob, 256, func(i int) error { return add(ctx, st, fmt.Sprintf("done-%09d", i), true) })
	if err == nil {
		_, err = rate(open, 256, func(i int) error { return add(ctx, st, fmt.Sprintf("open-%09d", i), false) })
	}
	return err
}

// add appends a job in one step.
func add(ctx context.Context, st store.WorkerStore, job string, over bool) error {
	events := callOf(job)
	x := store.Index{State: store.Ended}
	if !over {
		last := &events[2]
		last.Type = store.HoldUnknown
		last.Detail, _ = history.Encode(history.Hold{Reason: receipt.ReasonTransport, Message: "connection reset"})
		x = store.Index{State: store.Held, Worker: "bench", Target: "bank", Reason: string(receipt.ReasonTransport)}
	}
	_, err := st.Append(ctx, job, store.Head{}, events, x)
	return err
}

// appendCall appends what a call does: its request, and then its receipt.
func appendCall(ctx context.Context, st store.WorkerStore, job string) error {
	events := callOf(job)
	_, err := st.Append(ctx, job, store.Head{}, events[:2], store.Index{Worker: "bench", Target: "bank", Wait: time.Minute})
	if err == nil {
		_, err = st.Append(ctx, job, store.Head{Events: 2, Last: events[1].EventID}, events[2:], store.Index{State: store.Ended})
	}
	return err
}

// callOf returns the events of a job with one call.
func callOf(job string) []store.Event {
	action := ids.Action(job, "pay")
	events := []store.Event{
		{Type: store.Started, Detail: sample.claim},
		{Type: store.ActionRequested, ActionID: action, PayloadDigest: sample.digest, Detail: sample.request},
		{Type: store.ActionConfirmed, ActionID: action, PayloadDigest: sample.digest, Detail: sample.beforeAction + action + sample.afterAction},
	}

	for i := range events {
		e := &events[i]
		e.JobID = job
		e.Attempt = 1
		e.Step = int32(i) + 1
		e.EmittedAtMS = time.Now().UnixMilli()
		e.EventID = ids.Event(job, 1, sample.call, e.Step)
	}
	return events
}

// sample holds the details that all calls share, so that encoding them isn't measured.
var sample = func() (s struct{ call, claim, request, digest, beforeAction, afterAction string }) {
	s.call = uuid.New().String()
	s.digest = intent.Digest(payload)
	s.claim, _ = history.Encode(history.Claim{Worker: "bench", Incarnation: s.call})
	s.request, _ = history.Request{Intent: intent.POST("bank", "/payments", payload)}.Encode()
	s.beforeAction, s.afterAction, _ = strings.Cut(history.EncodeReceipt("ACTION", s.digest, &receipt.Receipt{Reference: "tx"}), "ACTION")
	return s
}()

// openLog opens a log by the URL of its server, or by the path of its file.
func openLog(ctx context.Context, address string) (store.WorkerStore, error) {
	if strings.Contains(address, "://") {
		return pgstore.Open(ctx, address, nil)
	}
	return sqlitestore.Open(ctx, address, &sqlitestore.Options{UnsafeLocation: true}) // The benchmark may run in a container.
}

// startOne starts a worker on a log, or none, and prints what that took.
func startOne(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	if err := fs.Parse(args); err != nil {
		return err
	}
	var got started
	if address := fs.Arg(0); address != "" {
		begun := time.Now()
		st, err := openLog(ctx, address)
		if err != nil {
			return err
		}
		defer st.Close()

		w, err := worker.Open(ctx, st, &worker.Options{WorkerID: "bench", Targets: intentlog.Targets{"bank": {
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrUnprocessed },
		}}})
		if err != nil {
			return err
		}
		defer w.Close()

		got.MS = float64(time.Since(begun).Microseconds()) / 1e3
		run, stop := context.WithTimeout(ctx, time.Second)
		defer stop()

		_ = w.Run(run)
		stats, err := w.Stats(ctx)
		if err != nil {
			return err
		}
		got.Open = stats.Held
	}
	got.MB = peakMB()
	return json.NewEncoder(r.out).Encode(got)
}

// peakMB is the largest resident size that this process had, on Linux. Getrusage would count
// what the parent had when it started us.
func peakMB() float64 { return peakMBOf("self") }

func peakMBOf(pid string) float64 {
	text, _ := os.ReadFile("/proc/" + pid + "/status")
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	size, _, _ := strings.Cut(rest, "kB")
	kb, _ := strconv.ParseFloat(strings.TrimSpace(size), 64)
	return kb / 1024
}
