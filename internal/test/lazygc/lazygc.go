// Package lazygc makes the garbage collector run less often in a package's tests. Import it for its
// side effect.
//
// Most tests allocate quickly and keep little, so with the default setting they spend up to half of
// their CPU time on collecting a tiny heap.
package lazygc

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

func init() {
	// Benchmarks measure the default. The flags haven't been parsed yet.
	isBenchmark := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
	if !isBenchmark {
		debug.SetGCPercent(800)
	}
}
