// Package borrow checks that the library keeps none of its caller's memory after a call has
// returned. Web frameworks such as Fiber only lend their strings, and overwrite them later.
package borrow

import (
	"runtime"
	"unsafe"
	"weak"
)

// buffer is large enough to get an allocation of its own. The runtime combines tiny ones.
type buffer [256]byte

// A Lender makes strings and byte slices, and tracks the memory behind them. The zero value is
// ready to use.
type Lender struct {
	loans []loan
}

type loan struct {
	text   string // an ordinary copy, for messages
	memory weak.Pointer[buffer]
}

// Bytes returns a new slice that contains text.
func (l *Lender) Bytes(text string) []byte {
	memory := new(buffer)
	l.loans = append(l.loans, loan{text, weak.Make(memory)})
	return memory[:copy(memory[:], text)]
}

// String returns a string that is equal to text until [Lender.Overwrite] is called.
func (l *Lender) String(text string) string {
	b := l.Bytes(text)
	return unsafe.String(&b[0], len(b))
}

// Kept asks the garbage collector which of the lent values are still reachable.
func (l *Lender) Kept() (texts []string) {
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its values for one more cycle.

	for _, loan := range l.loans {
		if loan.memory.Value() != nil {
			texts = append(texts, loan.text)
		}
	}
	return texts
}

// Overwrite changes all lent values, as the next request to a web server would.
func (l *Lender) Overwrite() {
	for _, loan := range l.loans {
		if memory := loan.memory.Value(); memory != nil {
			for i := range memory {
				memory[i] = 'x'
			}
		}
	}
}
