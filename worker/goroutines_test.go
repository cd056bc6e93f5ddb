package worker

import (
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGoroutinesAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closed := make(chan struct{})
		defer close(closed) // The bubble fails if an idle goroutine outlasts this.
		g := goroutines{next: make(chan func()), closed: closed}
		run := func(fn func()) (goroutine string) {
			names := make(chan string, 1)
			g.start(t.Context(), func() {
				names <- strings.Fields(string(debug.Stack()))[1]
				fn()
			})
			synctest.Wait()
			return <-names
		}

		first := run(func() {})
		require.Equal(t, first, run(func() { <-closed }))

		second := run(runtime.Goexit)
		require.NotEqual(t, first, second, "a call doesn't wait for a busy goroutine")

		third := run(func() {})
		require.NotEqual(t, second, third)

		time.Sleep(2 * maxIdle)
		require.NotEqual(t, third, run(func() {}), "an idle goroutine ends")
	})
}
