package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// TestWorkers simulates each contract through the public API: workers with Run, takeovers and
// retention, alongside programs that use package recovery.
func TestWorkers(t *testing.T) {
	simulate(t, testenv.Sample(t, max(1, *runs/3)), func(w *world) {
		calls := w.run(func(i int) func(job string) {
			switch dies := w.intN(3) == 0; w.intN(5) {
			case 0:
				return w.ownLoop(dies).call
			case 1:
				return w.shippedLoop(dies).call
			default:
				return w.worker(fmt.Sprint("worker-", i), dies).call
			}
		})
		last := w.worker("last", false)
		w.checkBacklogStarts(w.checkQuietPause(append(calls, last.call)))
		for round := 0; len(w.open()) > 0; round++ {
			require.Less(w, round, 100, "still open: %v", w.open())
			if w.inDoubt != 0 { // Package recovery has no such setting.
				_, _ = last.RunOnce(w.Context())
			}
			last.finish()
			time.Sleep(5 * time.Minute)
		}
	})
}

// incarnation is one incarnation of a running worker.
type incarnation struct {
	*worker.Worker
	*world
}

// worker starts a worker that runs until the end, unless it dies at a random step.
func (w *world) worker(name string, dies bool) *incarnation {
	p, log := w.openWorker(worker.Options{WorkerID: name, Retention: 6 * time.Minute})
	log.mu.Lock()
	log.dies = dies
	log.mu.Unlock()
	w.callers.Go(func() { _ = p.Run(w.running) })
	return p
}

// openWorker opens a worker that is closed at the end, and returns its connection to the log too.
func (w *world) openWorker(opts worker.Options) (*incarnation, *handle) {
	log := newHandle(w.log, w.over, false)
	opts.TakeoverAfter = 20 * time.Second
	opts.Targets = intentlog.Targets{"bank": {Contract: w.contract(), InDoubt: w.inDoubt, Transport: network{w, log}}}

	var opened *worker.Worker
	for err := errors.New("not yet"); err != nil; { // the log may fail
		opened, err = worker.Open(w.Context(), log, &opts)
	}
	w.callers.Go(func() {
		<-w.over
		_ = opened.Close()
	})
	return &incarnation{opened, w}, log
}

func patternOf(in intent.Intent) intent.Pattern {
	return intent.Pattern{Target: in.Target, Request: in.Method + " " + in.Path, Expires: in.Expires}
}

// call makes one random call.
func (f *incarnation) call(job string) {
	ctx, leave := context.WithTimeout(f.Context(), f.upTo(time.Minute))
	defer leave()
	name := f.anyName()
	action := ids.Action(job, name)
	in := f.request(name)
	switch f.intN(12) {
	case 0:
		f.finish()
	case 1, 2:
		f.program(ctx, job)
	case 3:
		_, _ = f.RunOnce(ctx, job)
	case 4:
		_ = f.Enqueue(ctx, job, name, in)
	case 5:
		f.checkCancel(action, f.Cancel(ctx, job, name, f.cancellation()))
	case 6:
		_, err := f.Receipt(ctx, job, name)
		f.checkResult(action, err)
	case 7, 8:
		f.checkResult(action, f.Call(ctx, job, name, patternOf(in), func(ctx context.Context) error { return f.sdk(ctx, in.Path, in.Payload) }))
	default:
		_, err := f.Do(ctx, job, name, in)
		f.checkResult(action, err)
	}
}

// sdk is an SDK that retries whatever fails, and hides its errors.
func (f *incarnation) sdk(ctx context.Context, path string, body []byte) error {
	for range 3 {
		resp, err := f.ClientFor(ctx).Post(bankURL+path, "application/json", bytes.NewReader(body))
		if err == nil && resp.Body.Close() == nil && resp.StatusCode < 300 {
			break
		}
		f.sleep(time.Second)
	}
	return nil
}

// checkResult checks an error of a worker against the ledger.
func (f *incarnation) checkResult(action string, err error) {
	if err == nil {
		f.check(action, done)
	} else if errors.Is(err, intentlog.ErrNoEffect) {
		f.check(action, noEffect)
	}
}

func (f *incarnation) program(ctx context.Context, job string) {
	_ = f.Job(ctx, job, func(ctx context.Context, j *worker.Job) error {
		_, err := worker.Compute(ctx, j, "price", func(context.Context) (int, error) { f.sleep(time.Second); return f.intN(1000), nil })
		for _, name := range []string{"charge", "mail"} {
			if err == nil {
				_, err = j.Do(ctx, name, f.request(name))
				f.checkResult(ids.Action(job, name), err)
			}
		}
		return err
	})
}

// finish resolves holds as an operator, and runs the unfinished jobs.
func (f *incarnation) finish() {
	f.resolveHolds()
	jobs, _ := f.Unfinished(f.Context())
	for _, job := range jobs {
		f.program(f.Context(), job)
	}
}

func (f *incarnation) resolveHolds() {
	holds, _ := f.Holds(f.Context())
	for _, h := range holds {
		if decision, ok := f.judge(h.Request, h.Reason); ok && h.ID != "" {
			_ = f.Resolve(f.Context(), h.ID, intentlog.Resolution{Verdict: intentlog.Verdict(decision), By: "ada", Why: "asked"})
		}
	}
}

// ownLoop is a program that uses only package recovery.
type ownLoop struct{ network }

func (w *world) ownLoop(dies bool) *ownLoop {
	return &ownLoop{network{w, newHandle(w.log, w.over, dies)}}
}

func (p *ownLoop) options() *recovery.Options {
	return &recovery.Options{
		Lease: 20 * time.Second, Alone: p.chance(4), // that is a lie, and must not matter
		Targets: intentlog.Targets{"bank": {Contract: p.contract(), Transport: p.network}},
	}
}

// call makes one random call.
func (p *ownLoop) call(job string) {
	ctx, leave := context.WithTimeout(p.Context(), p.upTo(time.Minute))
	defer leave()
	if p.intN(2) == 0 {
		p.record(ctx, job)
		return
	}
	decisions, _ := recovery.Recover(ctx, p.log, nil, p.options())
	for _, d := range decisions {
		p.sleep(time.Minute)
		if claim, _ := d.Apply(ctx); claim != nil {
			p.count("own retries")
			_ = p.send(ctx, claim)
		}
	}
}

// record records an action of a job, and sends its first request.
func (p *ownLoop) record(ctx context.Context, job string) {
	name := p.anyName()
	in := p.request(name).WithAction(job, name)
	claim, err := recovery.Record(ctx, p.log, in, intentlog.Target{Contract: p.contract()}, p.options())
	if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
		p.checkError(in.Action, before.Err)
	} else if err == nil {
		_ = p.send(ctx, claim)
	}
}

func (p *ownLoop) send(ctx context.Context, claim *recovery.Claim) error {
	req, err := http.NewRequest(claim.Intent.Method, bankURL+claim.Intent.Path, bytes.NewReader(claim.Intent.Payload))
	require.NoError(p, err)
	if p.intN(2) == 0 {
		p.sleep(10 * time.Second)
		_, err := claim.Do(&http.Client{Transport: p.network}, req)
		p.checkError(claim.Intent.Action, err)
		return err
	}

	req.Header.Set("Idempotency-Key", claim.Key)
	var r *receipt.Receipt
	resp, err := p.RoundTrip(req)
	if err == nil {
		body, _ := io.ReadAll(resp.Body)
		r, err = p.contract().Judge(claim.Request, receipt.Response{StatusCode: resp.StatusCode, Header: resp.Header, Body: body})
	}
	err = claim.Finish(ctx, r, err)
	p.checkError(claim.Intent.Action, err)
	return err
}
