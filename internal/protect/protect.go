// Package protect keeps a panic in user code from crashing the process.
package protect

import "fmt"

// Call calls user code and converts a panic to an error. User code runs in the library's
// goroutines, where a panic would crash the process and lose the outcome of a request. The error
// names only the type of the panic value, because the value may contain a payload.
func Call(who string, fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &PanicError{fmt.Sprintf("%s panicked (%T)", who, p)}
		}
	}()
	err = fn()
	if err != nil {
		_ = err.Error() // Error is user code too, and often panics on a nil pointer.
	}
	return err
}

// PanicError is the error that [Call] returns after a panic.
type PanicError struct{ text string }

func (e *PanicError) Error() string { return e.text }
