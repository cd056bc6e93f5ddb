package simulation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/worker"
)

// TestFleet checks that no work ends or waits unnoticed (guarantees 19 and 20). Replicas run
// careless jobs of several actions, and are shut down, killed and restarted under the same names.
// Only some of them call Run, and no queue redelivers a job once the faults have ended.
func TestFleet(t *testing.T) {
	simulate(t, testenv.Sample(t, max(1, *runs/12)), func(w *world) {
		f := &fleet{world: w, started: map[string]bool{}, dropped: map[string]bool{}, reported: map[report]bool{}}
		replicas := []*replica{
			{fleet: f, name: "web"},
			{fleet: f, name: "quiet", runs: true},
			{fleet: f, name: "background", runs: true, alerts: true},
			{fleet: f, name: []string{"background", "web", "other"}[w.intN(3)], runs: true, alerts: true},
		}
		for _, r := range replicas {
			w.callers.Go(r.live)
		}

		time.Sleep(runTime)
		w.endFaults()
		time.Sleep(12 * time.Minute)

		f.checkHoldsReported()
		for _, r := range replicas {
			f.checkUnfinished(r.current())
		}

		operator := replicas[0].current()
		for round := 0; len(w.open()) > 0; round++ {
			require.Less(w, round, 100, "still open: %v", w.open())
			operator.resolveHolds()
			jobs, _ := operator.Unfinished(w.Context())
			for _, job := range jobs {
				f.order(w.Context(), operator, job)
			}
			time.Sleep(5 * time.Minute)
		}
		f.checkNothingLost()
	})
}

// fleet is what the replicas of one run have done.
type fleet struct {
	*world

	notes    sync.Mutex
	started  map[string]bool // jobs whose function has started
	dropped  map[string]bool // actions that a function has withdrawn, or that failed permanently
	reported map[report]bool
}

// report is what OnHold has said about an action.
type report struct {
	action        string
	needsDecision bool
}

func (f *fleet) note(set map[string]bool, key string) {
	f.notes.Lock()
	defer f.notes.Unlock()
	set[key] = true
}

func (f *fleet) onHold(_ context.Context, holds []intentlog.Hold) {
	f.notes.Lock()
	defer f.notes.Unlock()
	for _, h := range holds {
		f.reported[report{h.Intent.Action, !h.AutoResolves}] = true
	}
}

// replica is a series of processes with one worker ID.
type replica struct {
	*fleet
	name         string
	runs, alerts bool

	process *incarnation // guarded by notes
}

func (r *replica) current() *incarnation {
	r.notes.Lock()
	defer r.notes.Unlock()
	return r.process
}

// live starts processes and ends them, for as long as there are faults.
func (r *replica) live() {
	for {
		opts := worker.Options{WorkerID: r.name}
		if r.alerts {
			opts.OnHold = r.onHold
		}
		p, log := r.openWorker(opts)
		r.notes.Lock()
		r.process = p
		r.notes.Unlock()

		if r.runs {
			r.callers.Go(func() { _ = p.Run(r.running) })
		}
		for end := time.Now().Add(r.upTo(4 * time.Minute)); time.Now().Before(end) && !r.isCalm(); {
			r.callers.Go(func() { r.deliver(p) })
			time.Sleep(r.upTo(40 * time.Second))
		}

		switch {
		case r.isCalm():
			return
		case r.intN(2) == 0:
			r.count("shutdowns")
			r.callers.Go(func() { _ = p.Close() })
		default:
			r.count("kills")
			log.kill()
		}
	}
}

// deliver handles a message for a random order. Some jobs begin with Enqueue.
func (r *replica) deliver(p *incarnation) {
	job := fmt.Sprint("order-", r.intN(40))
	if r.intN(3) == 0 {
		_ = p.Enqueue(r.Context(), job, "charge", r.request("charge"))
		r.sleep(10 * time.Second)
	}
	r.order(r.Context(), p, job)
}

var orderSteps = []string{"charge", "ship", "mail"}

// order runs a function that pays no attention to errors, and always tries to end its job.
func (f *fleet) order(ctx context.Context, p *incarnation, job string) {
	result, err := worker.JobResult(ctx, p.Worker, job, func(ctx context.Context, j *worker.Job) (paid bool, _ error) {
		f.note(f.started, job)
		_, _ = worker.Compute(ctx, j, "price", func(context.Context) (int, error) { return 1, nil })

		var errs []error
		for _, name := range orderSteps {
			f.sleep(10 * time.Second)
			errs = append(errs, f.step(ctx, p, j, name))
		}

		switch f.intN(4) {
		case 0:
			return false, worker.GiveUp(errors.Join(errs...))
		case 1:
			return errs[0] == nil, errors.Join(errs...)
		}
		return errs[0] == nil, nil
	})

	if charge := f.truth(job).Action(ids.Action(job, "charge")); err == nil && !result && charge != nil && charge.Status == history.Confirmed {
		f.notes.Lock()
		defer f.notes.Unlock()
		if !f.dropped[charge.ID] {
			f.Errorf("%s has ended as unpaid, and is charged", job)
		}
	}
}

// step performs one action of an order in one of three ways, and sometimes withdraws it after an
// error.
func (f *fleet) step(ctx context.Context, p *incarnation, j *worker.Job, name string) (err error) {
	action := ids.Action(j.ID(), name)
	in := f.request(name)
	short, leave := context.WithTimeout(ctx, time.Second+f.upTo(time.Minute))
	defer leave()

	switch {
	case name == "mail" && f.intN(2) == 0:
		err = p.Enqueue(short, j.ID(), name, in)
	case f.intN(3) == 0:
		err = j.Call(short, name, patternOf(in), func(ctx context.Context) error { return p.sdk(ctx, in.Path, in.Payload) })
		p.checkResult(action, err)
	default:
		_, err = j.Do(short, name, in)
		p.checkResult(action, err)
	}

	isDropped := intentlog.IsPermanent(err)
	if err != nil && f.intN(4) == 0 {
		canceled := p.Cancel(ctx, j.ID(), name, f.cancellation())
		f.checkCancel(action, canceled)
		isDropped = isDropped || canceled == nil || errors.Is(canceled, intentlog.ErrNotRecorded)
	}
	if isDropped {
		f.note(f.dropped, action)
	}
	return err
}

// checkHoldsReported checks that OnHold has received each hold that is more than a few minutes old.
func (f *fleet) checkHoldsReported() {
	f.notes.Lock()
	defer f.notes.Unlock()

	for _, e := range f.open() {
		a := f.truth(e.Job).Open()
		if a == nil || a.Status != history.Held || f.clock().Sub(time.UnixMilli(a.HeldMS)) < 7*time.Minute {
			continue
		}

		f.count("holds")
		needsDecision := !decide.AutoResolves(a.Hold.Reason, a.Hold.Manual)
		if !f.reported[report{a.ID, true}] && !f.reported[report{a.ID, needsDecision}] {
			f.Errorf("%s is held as %s, and OnHold hasn't reported it", a.ID, a.Hold.Reason)
		}
	}
}

// checkUnfinished checks that a process lists each job whose function has to run again.
func (f *fleet) checkUnfinished(p *incarnation) {
	var want []string
	f.notes.Lock()
	for job := range f.started {
		if j := f.truth(job); !j.Finished && j.Open() == nil {
			f.count("unfinished")
			want = append(want, job)
		}
	}
	f.notes.Unlock()

	listed, err := p.Unfinished(f.Context())
	require.NoError(f, err)
	require.Subset(f, listed, want)
}

// checkNothingLost checks that each job has ended, with every action recorded or dropped on
// purpose.
func (f *fleet) checkNothingLost() {
	f.notes.Lock()
	defer f.notes.Unlock()

	for job := range f.started {
		j := f.truth(job)
		if j.Urgent() != nil {
			continue
		}

		require.True(f, j.Finished, "%s", j)
		for _, name := range orderSteps {
			if action := ids.Action(job, name); j.Action(action) == nil && !f.dropped[action] {
				f.Errorf("%s has ended without %s", job, name)
			}
		}
	}
}
