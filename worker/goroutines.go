package worker

import (
	"context"
	"runtime/pprof"
	"time"
)

// maxIdle is how long a goroutine waits for another call.
const maxIdle = time.Second

// goroutines runs functions in the background, and reuses the goroutines of those that have
// returned. A new goroutine starts with a small stack, which a call would outgrow several times,
// and copying it each time costs a twentieth of the call's CPU time.
type goroutines struct {
	next   chan func()     // unbuffered, so that a function never waits for a busy goroutine
	closed <-chan struct{} // ends the idle ones
}

// start calls fn in another goroutine, which has the profiler labels of ctx.
func (g goroutines) start(ctx context.Context, fn func()) {
	labeled := func() {
		pprof.SetGoroutineLabels(ctx)
		fn()
	}

	select {
	case g.next <- labeled:
	default:
		go g.serve(labeled)
	}
}

func (g goroutines) serve(fn func()) {
	for {
		fn()

		select {
		case fn = <-g.next:
		case <-time.After(maxIdle):
			return
		case <-g.closed:
			return
		}
	}
}
