package bothapis

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestLongLookupNamesItsLimit(t *testing.T) {
	Run(t, "16 MiB", func(t *testing.T, api API) {
		s := &service{write: reply{isLost: true}, read: reply{body: strings.Repeat(" ", 16<<20) + `{"tickets":[]}`}}
		p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{Lookup: findByKey, HTTP: receipt.HTTP{KeyHeader: "-"}}))

		_, err := p.Do(job, name, order)
		require.Contains(t, heldBy(t, err).Message, "16 MiB")
		require.EqualValues(t, 1, s.writes.Load())
	})
}

func errOf[T any](_ T, err error) error { return err }

func TestErrorsShortenOversizedNames(t *testing.T) {
	t.Parallel()
	Run(t, "in every call", func(t *testing.T, api API) {
		ctx := t.Context()
		log := memstore.New(nil)
		p := api.Open(t, log, (&service{}).target(receipt.Contract{}))
		_, err := p.Do(job, name, order)
		require.NoError(t, err)

		verdict := intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "seen"}
		for _, long := range []string{strings.Repeat("a", 100_000), strings.Repeat("a/ ", 30_000), strings.Repeat("a", 100_000) + "/1.00000000-0000-4000-8000-000000000000/3"} {
			errs := map[string]error{
				"job":         errOf(p.Do(long, name, order)),
				"name":        errOf(p.Do(job, long, order)),
				"target":      errOf(p.Do(job, "other", intent.POST(long, "/", order.Payload))),
				"new target":  errOf(p.Do(job, name, intent.POST(long, "/", order.Payload))),
				"path":        errOf(p.Do(job, "other", intent.POST(Target, " "+long, order.Payload))),
				"header":      errOf(p.Do(job, "other", order.WithHeader(" "+long, "1"))),
				"Receipt":     errOf(p.Receipt(long, name)),
				"Receipt's":   errOf(p.Receipt(job, long)),
				"Report":      p.Report(long, long, []byte("{}")),
				"Resolve":     recovery.Resolve(ctx, log, long, verdict),
				"its verdict": recovery.Resolve(ctx, log, long, intentlog.Resolution{Verdict: intentlog.Verdict(long), By: long}),
			}
			if w := p.Worker; w != nil {
				call := func(context.Context) error { return nil }
				errs["Action"] = errOf(p.Do(job, "other", order.WithAction(long, name)))
				errs["Enqueue"] = w.Enqueue(ctx, long, long, order)
				errs["Enqueue's target"] = w.Enqueue(ctx, job, "other", intent.POST(long, "/", order.Payload))
				errs["Cancel"] = w.Cancel(ctx, long, long, intentlog.Cancellation{})
				errs["Actions"] = errOf(w.Actions(ctx, long))
				errs["Call"] = w.Call(ctx, long, long, intent.Pattern{Target: Target, Request: "POST /"}, call)
				errs["Call's target"] = w.Call(ctx, job, "other", intent.Pattern{Target: long, Request: "POST /"}, call)
				errs["Job"] = w.Job(ctx, long, func(context.Context, *worker.Job) error { return nil })
				errs["RunOnce"] = errOf(w.RunOnce(ctx, long))
				errs["DeleteJobs"] = w.DeleteJobs(ctx, long)
				errs["Open"] = errOf(worker.Open(ctx, log, &worker.Options{WorkerID: long}))
				errs["Open's target"] = errOf(worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{long: {}}}))
			}

			for call, err := range errs {
				if err != nil {
					assert.Less(t, len(err.Error()), 2000, "%s: %.80s", call, err)
				}
			}
		}
	})
}
