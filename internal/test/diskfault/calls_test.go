//go:build linux && amd64

package diskfault

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

var long = flag.Bool("long", false, "inject every fault at every operation; takes minutes")

// fault is injected at the n-th operation, and at all later ones if ever is set.
type fault struct {
	name string
	Fault
	ever bool
}

var faults = []fault{
	{"EIO", Fault{Errno: syscall.EIO}, false},
	{"EIO forever", Fault{Errno: syscall.EIO}, true},
	{"done, then EIO", Fault{Errno: syscall.EIO, Done: true}, false},
	{"torn, then EIO", Fault{Errno: syscall.EIO, Torn: true}, false},
	{"ENOSPC", Fault{Errno: syscall.ENOSPC}, false},
	{"ENOSPC forever", Fault{Errno: syscall.ENOSPC}, true},
	{"killed", Fault{Kill: true}, false},
}

// TestEveryOperationFails fails each file operation of a writer in turn, both on a new
// log and on the log of a killed writer. After each fault, acknowledged appends are
// present, refused ones are absent, and the log is usable.
//
// The kinds of faults alternate, and short runs test every fifth operation. With -long,
// every operation gets every fault.
func TestEveryOperationFails(t *testing.T) {
	testenv.Feature(t, testenv.Ptrace, traceable)
	runs := 0
	step := 1
	if !*long {
		step = 5
	}
	killed := newFixture(t)
	killed.killWriter(t)
	for _, left := range []*fixture{nil, killed} {
		for turn := range faults {
			if turn > 0 && !*long {
				break
			}
			count := 0
			inAppends := 0
			unknown := 0
			for n := 1; ; n += step {
				f := faults[(n+turn)%len(faults)]
				op, inAppend, open, err := runWithFault(t, left, n, f)
				if op.N == 0 {
					break
				}
				count++
				unknown += open
				if inAppend {
					inAppends++
				}
				if err != nil {
					t.Errorf("%s at operation %d (%s of %s), left=%t: %v", f.name, n, op.Call, filepath.Base(op.Path), left != nil, err)
				}
			}
			require.Positive(t, inAppends, "faults hit appends too")
			if *long { // a sample may miss these faults
				require.Positive(t, unknown, "some outcomes stay unknown")
			}
			runs += count
		}
	}
	t.Log("faulty system calls:", runs)
}

// trying matches the report of a writer that is in an append.
var trying = regexp.MustCompile(`try \d+\n$`)

// runWithFault runs a writer with a fault at its n-th operation and verifies the log. It
// returns that operation, or the zero Op if the writer exited before it, whether it was part of
// an append, and how many appends have an unknown outcome. If left is not nil, the writer starts
// with a copy of its files.
func runWithFault(t *testing.T, left *fixture, n int, f fault) (at Op, inAppend bool, open int, err error) {
	s := newFixture(t)
	first := 0
	if left != nil {
		require.NoError(t, sh("cp", "-a", left.dir, left.report, filepath.Dir(s.dir)))
		first = 2
	}
	s.runWriter(t, first, 3, func(op Op) Fault {
		if op.N == n {
			text, _ := os.ReadFile(s.report)
			at = op
			inAppend = trying.Match(text)
		}
		if op.N == n || (f.ever && op.N > n) {
			return f.Fault
		}
		return Fault{}
	})
	r, err := readReport(s.report)
	if err == nil {
		err = r.verify(s.path)
	}
	if err != nil {
		text, _ := os.ReadFile(s.report)
		err = fmt.Errorf("%w; the writer reported:\n%s", err, text)
	}
	return at, inAppend, len(r.open), errors.Join(err, os.RemoveAll(filepath.Dir(s.dir)))
}

// killWriter creates the log of a killed writer, with two batches in the write-ahead log.
func (s *fixture) killWriter(t *testing.T) {
	t.Helper()
	s.runWriter(t, 0, 3, func(op Op) Fault {
		r, err := readReport(s.report)
		return Fault{Kill: err != nil || len(r.stored) == 2}
	})
}
