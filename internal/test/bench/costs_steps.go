package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// This file has the steps that the command costs runs in processes of their own.

const callersAtOnce = 32

var quietLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)

// shape is the input of a step.
type shape struct {
	Log, Service  string
	Actions, Body int
}

func (sh shape) intent(path string) intent.Intent {
	return intent.POST("service", path, map[string]string{"text": filler(sh.Body)})
}

// filler returns the same n letters each time. PostgreSQL would compress a simpler text to nothing.
func filler(n int) string {
	letters := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, n)
	for i := range text {
		text[i] = 'a' + byte(letters.IntN(26))
	}
	return string(text)
}

// each calls fn for every action: concurrently if each has its own job, and otherwise in order.
func (sh shape) each(inOneJob bool, fn func(job, name string) error) (err error) {
	if inOneJob {
		_, err = rate(sh.Actions, 1, func(i int) error { return fn("job-0", fmt.Sprint("step-", i)) })
	} else {
		_, err = rate(sh.Actions, callersAtOnce, func(i int) error { return fn(fmt.Sprint("job-", i), "post") })
	}
	return err
}

func (sh shape) target() intentlog.Target {
	return intentlog.Target{Base: sh.Service, Contract: receipt.Contract{
		Reference:   "id",
		ParseObject: receipt.ByField("state", map[string]error{"/done": nil, "/later": receipt.ErrPending}),
		Endpoints:   []receipt.Endpoint{{Patterns: []string{"POST /down"}, Repeatable: true}},
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if _, err := r.Get(ctx, "/search"); err != nil {
				return nil, err
			}
			return nil, receipt.ErrAbsent
		},
	}}
}

// costsOne runs the step that its first argument names. The second is a shape.
func costsOne(ctx context.Context, _ *flag.FlagSet, args []string, _ *report) (err error) {
	var sh shape
	if err := json.Unmarshal([]byte(args[1]), &sh); err != nil {
		return err
	}
	step, inOneJob := strings.CutSuffix(args[0], "-one-job")
	if step == "sql" || step == "view" {
		return sh.throughSQL(ctx, step, inOneJob)
	}

	log, err := openLog(ctx, sh.Log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()

	switch step {
	case "open":
		return nil
	case "send", "hold", "outage", "pend", "recover", "resolve", "report":
		return sh.throughRecovery(ctx, log, step, inOneJob)
	}
	return sh.throughWorker(ctx, log, step, inOneJob)
}

// unlessOpen returns nil for an action that is held or pending.
func unlessOpen(err error) error {
	if _, isHeld := errors.AsType[*intentlog.HeldError](err); isHeld || errors.Is(err, receipt.ErrPending) {
		return nil
	}
	return err
}

func (sh shape) throughRecovery(ctx context.Context, log store.Store, step string, inOneJob bool) error {
	target := sh.target()
	switch step {
	case "recover":
		decisions, err := recovery.Recover(ctx, log, nil, &recovery.Options{Targets: intentlog.Targets{"service": target}})
		if err == nil && len(decisions) != sh.Actions {
			err = fmt.Errorf("Recover made %d decisions, want %d", len(decisions), sh.Actions)
		}
		for i := 0; i < len(decisions) && err == nil; i++ {
			var claim *recovery.Claim
			claim, err = decisions[i].Apply(ctx)
			if claim != nil {
				_, err = claim.Send(ctx)
			}
			err = unlessOpen(err)
		}
		return err

	case "resolve":
		return sh.each(false, func(job, name string) error {
			_, err := recovery.Receipt(ctx, log, job, name)
			held, isHeld := errors.AsType[*intentlog.HeldError](err)
			if !isHeld {
				return fmt.Errorf("%s isn't held: %v", job, err)
			}
			return recovery.Resolve(ctx, log, held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "statement"})
		})

	case "report":
		return sh.each(false, func(job, name string) error {
			return recovery.Report(ctx, log, job, name, target.Contract, []byte(`{"id":"1","state":"/done"}`))
		})
	}

	in := sh.intent(map[string]string{"send": "/done", "hold": "/lost", "outage": "/down", "pend": "/later"}[step])
	return sh.each(inOneJob, func(job, name string) error {
		_, err := recovery.Send(ctx, log, in.WithAction(job, name), target, nil)
		if step == "send" {
			return err
		}
		return unlessOpen(err)
	})
}

func (sh shape) throughWorker(ctx context.Context, log store.WorkerStore, step string, inOneJob bool) error {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"service": sh.target()}})
	if err != nil {
		return err
	}
	defer w.Close()

	in := sh.intent("/done")
	switch step {
	case "do":
		return sh.each(inOneJob, func(job, name string) error {
			_, err := w.Do(ctx, job, name, in)
			return err
		})
	case "call":
		return sh.each(false, func(job, name string) error {
			return w.Call(ctx, job, name, intent.Pattern{Target: "service", Request: "POST /done"}, func(ctx context.Context) error {
				return request(ctx, w.Client(), sh.Service+"/done", http.Header{"Content-Type": {"application/json"}}, in.Payload)
			})
		})
	case "job":
		return w.Job(ctx, "job-0", func(ctx context.Context, j *worker.Job) error {
			return sh.each(true, func(_, name string) error {
				_, err := j.Do(ctx, name, in)
				return err
			})
		})
	case "enqueue":
		return sh.each(false, func(job, name string) error { return w.Enqueue(ctx, job, name, in) })
	case "cancel":
		return sh.each(false, func(job, name string) error { return w.Cancel(ctx, job, name, intentlog.Cancellation{}) })
	case "run":
		_, err = w.RunOnce(ctx)
		return err
	case "holds":
		_, err = w.Holds(ctx)
		return err
	}
	return fmt.Errorf("unknown step %q", step)
}

func (sh shape) throughSQL(ctx context.Context, step string, inOneJob bool) error {
	driver := "sqlite"
	enqueue := sqlitestore.Enqueue
	if strings.Contains(sh.Log, "://") {
		driver = "pgx"
		enqueue = func(job, name string, in intent.Intent) (string, []any, error) {
			return pgstore.Enqueue("", job, name, in)
		}
	}

	db, err := sql.Open(driver, sh.Log)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1)

	if step == "view" {
		return db.QueryRowContext(ctx, `SELECT sum(length(detail::jsonb->>'body')) FROM intentlog.actions WHERE outcome = 'confirmed'`).Scan(new(int64))
	}

	in := sh.intent("/done")
	return sh.each(inOneJob, func(job, name string) error {
		query, args, err := enqueue(job, name, in)
		if err == nil {
			_, err = db.ExecContext(ctx, query, args...)
		}
		return err
	})
}
