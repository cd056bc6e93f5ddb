package simulation

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is tiny, so the collector would run all the time
	m.Run()
}

var runs = flag.Int("runs", 60, "number of runs for each contract, of which a quick run makes a fifth")

// TestEngine simulates each contract against the engine (guarantees 4, 6 and 9).
func TestEngine(t *testing.T) {
	simulate(t, testenv.Sample(t, *runs), func(w *world) {
		w.run(func(i int) func(job string) { return w.process(fmt.Sprint("worker-", i%3), w.intN(3) == 0).call })
		w.recoverAll()
	})
}

func simulate(t *testing.T, runs int, run func(*world)) {
	for _, c := range contracts {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			sends, windows := 0, 0
			for seed := range uint64(runs) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, c, seed)
					defer w.end()
					run(w)
					w.verify()
					s, n := w.counts()
					sends, windows = sends+s, windows+n
				})
			}
			t.Logf("%d requests, %d actions with one in the open window", sends, windows)
		})
	}
}

// runTime is the duration of a run, and newJob the interval between new jobs.
const runTime, newJob = 10 * time.Minute, time.Minute

// run lets several processes work on a few jobs until the faults end.
func (w *world) run(process func(i int) (call func(job string))) {
	begun := time.Now()
	for i := range 2 + w.intN(4) {
		call := process(i)
		for range 2 {
			w.callers.Go(func() {
				for time.Since(begun) < runTime {
					call(fmt.Sprint("order-", max(0, int(time.Since(begun)/newJob)-w.intN(3))))
					time.Sleep(w.upTo(20 * time.Second))
				}
			})
		}
	}
	time.Sleep(runTime)
	w.stopFaults()
	time.Sleep(10 * time.Minute)
}

// call makes one random call.
func (p *process) call(job string) {
	ctx, leave := context.WithTimeout(p.Context(), p.upTo(time.Minute))
	defer leave()
	if p.isDeleted(job) {
		return
	}
	switch p.intN(10) {
	case 0:
		p.deleteJob(job)
	case 1, 2:
		_ = p.decide(job)
	case 3, 4:
		p.program(ctx, job)
	case 5, 6:
		if out, ok, err := settle(ctx, p.Engine, job, false); ok && err == nil {
			p.checkOutcome(out)
		}
	default:
		p.do(ctx, job, []string{"charge", "mail"}[p.intN(2)])
	}
}
