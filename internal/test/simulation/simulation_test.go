package simulation

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
)

var runs = flag.Int("runs", 60, "number of runs for each contract, of which a quick run makes a fifth")

func simulate(t *testing.T, runs int, run func(*world)) {
	for _, p := range allPromises {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			seen := map[string]int{}
			for seed := range uint64(runs) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, p, seed)
					defer w.end()
					run(w)
					w.verify()
					w.mu.Lock()
					defer w.mu.Unlock()
					for what, n := range w.seen {
						seen[what] += n
					}
				})
			}
			t.Log(seen)
			require.Positive(t, seen[done])
			require.Positive(t, seen[noEffect])
		})
	}
}

// runTime is the duration of a run, and newJob the interval between new jobs.
const runTime, newJob = 10 * time.Minute, time.Minute

// run lets several processes work on a few jobs until the faults end. It returns their calls.
func (w *world) run(process func(i int) (call func(job string))) (calls []func(job string)) {
	begun := time.Now()
	for i := range 2 + w.intN(4) {
		call := process(i)
		calls = append(calls, call)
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
	w.endFaults()
	time.Sleep(3 * time.Minute)
	return calls
}
