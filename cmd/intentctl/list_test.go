package main

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// A body without named fields is exported as it is.
func TestExportRequest(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.EOF }
	w, err := worker.Open(ctx, f.Store, &worker.Options{Targets: intentlog.Targets{"mail": {Send: lose}}})
	require.NoError(t, err)
	defer w.Close()

	for job, c := range map[string]struct{ body, want string }{
		"object": {`{"to": "ada"}`, "to: ada"},
		"text":   {"Dear Ada,\nwelcome", `Dear Ada,\nwelcome`},
		"array":  {`[{"to": "ada"}]`, `[{"to": "ada"}]`},
		"xml":    {"<to>ada</to>", "<to>ada</to>"},
		"binary": {"\x00\xffada", `\x00\xffada`},
		"long":   {strings.Repeat("a", 3000), strings.Repeat("a", 3000)},
	} {
		_, err := w.Do(ctx, job, "send", intent.POST("mail", "/", []byte(c.body)))
		require.Error(t, err)

		for flags, want := range map[string]string{job: c.want, job + " --hide": ""} {
			var objects []map[string]string
			require.NoError(t, json.Unmarshal([]byte(f.run(ctx, exitAttention, "list --json --job "+flags)), &objects))
			if job == "text" || job == "binary" { // JSON needs no escapes of ours.
				objects[0]["request"] = strings.NewReplacer("\n", `\n`, "\x00\ufffd", `\x00\xff`).Replace(objects[0]["request"])
			}
			require.Equal(t, want, objects[0]["request"], flags)

			rows, err := csv.NewReader(strings.NewReader(f.run(ctx, exitOK, "find --csv "+flags))).ReadAll()
			require.NoError(t, err)
			require.Equal(t, want, rows[1][slices.Index(rows[0], "request")], flags)
		}
	}
}

// cutOff is the log of a worker that dies when done is closed: its heartbeats then stop.
type cutOff struct {
	store.WorkerStore
	done <-chan struct{}
}

func (l cutOff) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	select {
	case <-l.done:
		return nil, io.ErrClosedPipe
	default:
		return l.WorkerStore.Heartbeat(ctx, me)
	}
}

// Between its actions, a job is in progress for as long as the process that runs it is alive.
func TestListRunningJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 0)
		ctx := t.Context()
		start := func(job string, dies <-chan struct{}) *worker.Worker {
			// The workers have one name, as a pod and its replacement do, and rare heartbeats.
			w, err := worker.Open(ctx, cutOff{f.Store, dies}, &worker.Options{WorkerID: "pod", TakeoverAfter: time.Hour})
			require.NoError(t, err)
			t.Cleanup(func() { w.Close() })
			go w.Job(ctx, job, func(context.Context, *worker.Job) error {
				<-ctx.Done()
				return ctx.Err()
			})
			synctest.Wait()
			return w
		}
		dies := make(chan struct{})
		start("run-crashed", dies)
		w := start("run-alive", nil)
		require.Error(t, w.Job(ctx, "run-failed", func(context.Context, *worker.Job) error { return errors.New("no luck") }))
		time.Sleep(10 * time.Minute)
		require.Contains(t, f.run(ctx, exitOK, "list"), "2 jobs are in progress, 1 is waiting to be run again.")

		close(dies)
		time.Sleep(2 * time.Hour)
		require.Contains(t, f.run(ctx, exitAttention, "list"), "1 job is in progress, 2 are waiting to be run again.\n2 jobs have waited for over an hour")
		for flags, status := range map[string]exitStatus{"": exitAttention, " --job run": exitOK, " --largest": exitAttention, " --csv": exitAttention} {
			active := f.run(ctx, status, "list --state active"+flags)
			require.Contains(t, active, "run-alive", flags)
			require.NotRegexp(t, "(run-crashed|run-failed)[ ,]|Waiting", active, flags)

			waiting := f.run(ctx, status, "list --state waiting"+flags)
			require.Equal(t, 2, strings.Count(waiting, "Waiting"), flags)
			require.NotContains(t, waiting, "run-alive", flags)
		}
		require.Contains(t, f.run(ctx, exitOK, "list --state waiting --job alive"), "No request matches")

		for job, state := range map[string]string{"run-alive": "In progress", "run-crashed": "Waiting"} {
			for _, command := range []string{"trace ", "find ", "find --csv "} {
				require.Contains(t, f.run(ctx, exitOK, command+job), state, command)
			}
		}
		require.Contains(t, f.run(ctx, exitOK, "verify"), "1 in progress, 2 waiting")
	})
}

// However many holds there are, each group shows some jobs, and how to see the others.
func TestListManyHolds(t *testing.T) {
	t.Parallel()
	f := filled(t, 300)
	out := f.run(t.Context(), exitAttention, "list")
	for _, job := range []string{"invoice-0 ", "notice-1 ", "order-2 ", "parcel-3 ", "entry-4 "} {
		require.Contains(t, out, job)
	}
	require.Equal(t, maxRows, strings.Count(out, "On hold"))

	const flags = "--target bank --reason unsafe_retry"
	require.Contains(t, out, "Showing 10 of 60 jobs. To see more, use "+flags+". ")
	require.Contains(t, f.run(t.Context(), exitAttention, "list "+flags), "Showing 50 of 60 jobs. Use --csv or --json")
}
