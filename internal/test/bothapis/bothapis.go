// Package bothapis runs one test through both package recovery and a Worker, in simulated time. Its
// own tests check what the default settings promise.
package bothapis

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/quiet" // Holds are expected.
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Target is the name of a program's only target.
const Target = "service"

// API is "recovery" or "Worker".
type API string

// Run runs a test once for each API, in a synctest bubble.
func Run(t *testing.T, name string, test func(*testing.T, API)) {
	for _, api := range []API{"recovery", "Worker"} {
		t.Run(name+"/"+string(api), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, api) })
		})
	}
}

// A Program uses a log through one of the APIs.
type Program struct {
	Worker *worker.Worker // nil for package recovery

	t      *testing.T
	log    *memstore.Store
	target intentlog.Target
}

// Open starts a program, which ends with the test. Several may share a log.
func (api API) Open(t *testing.T, log *memstore.Store, target intentlog.Target) *Program {
	p := &Program{t: t, log: log.Reopen(), target: target}
	if api == "recovery" {
		return p
	}

	opts := &worker.Options{TakeoverAfter: 100 * 24 * time.Hour, Targets: intentlog.Targets{Target: target}}
	w, err := worker.Open(t.Context(), p.log, opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	p.Worker = w
	return p
}

// Do performs an action. Package recovery leaves to later passes what a Worker does within the
// call, so Do makes two of those if the hold can end by itself.
func (p *Program) Do(job, name string, in intent.Intent) (*receipt.Receipt, error) {
	if p.Worker != nil {
		return p.Worker.Do(p.t.Context(), job, name, in)
	}

	got, err := recovery.Send(p.t.Context(), p.log, in.WithAction(job, name), p.target, nil)
	for range 2 {
		if held, ok := errors.AsType[*intentlog.HeldError](err); !ok || !held.AutoResolves || held.Reason == receipt.ReasonAuth {
			break
		}
		time.Sleep(time.Second)
		p.Recover(job)
		got, err = p.Receipt(job, name)
	}
	return got, err
}

// Recover makes one pass of recovery, whether or not the job is due.
func (p *Program) Recover(job string) {
	ctx := p.t.Context()
	if p.Worker != nil {
		_, err := p.Worker.RunOnce(ctx, job)
		require.NoError(p.t, err)
		return
	}

	decisions, err := recovery.Recover(ctx, p.log, nil, &recovery.Options{Targets: intentlog.Targets{Target: p.target}})
	require.NoError(p.t, err)
	for _, d := range decisions {
		if claim, _ := d.Apply(ctx); claim != nil { // Receipt returns the outcome.
			_, _ = claim.Send(ctx)
		}
	}
}

// Receipt returns an action's recorded outcome.
func (p *Program) Receipt(job, name string) (*receipt.Receipt, error) {
	if p.Worker != nil {
		return p.Worker.Receipt(p.t.Context(), job, name)
	}
	return recovery.Receipt(p.t.Context(), p.log, job, name)
}

// Report records a webhook.
func (p *Program) Report(job, name string, object []byte) error {
	if p.Worker != nil {
		return p.Worker.Report(p.t.Context(), job, name, object)
	}
	return recovery.Report(p.t.Context(), p.log, job, name, p.target.Contract, object)
}
