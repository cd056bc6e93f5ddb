package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// errStillRunning reports that call has stopped waiting for the function.
var errStillRunning = errors.New("OnOutcome did not return")

// call runs the program's function in its own goroutine, and waits for at most timeout.
//
// An undelivered outcome outlives the process. If a hang, a panic or runtime.Goexit could stop
// the dispatcher, the same outcome would stop it again after every restart.
func call(ctx context.Context, timeout time.Duration, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	done := make(chan error, 1)
	go func() {
		err := errors.New("OnOutcome called runtime.Goexit, as testing.T.FailNow does: return an error instead")
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v", p)
			}
			done <- err
		}()
		err = detach(fn(ctx))
	}()

	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w within %v: move slow work to an enqueued action", errStillRunning, timeout)
	}
}

// detach copies the text of the program's error. The error's methods are the program's code too,
// so they must not run in the dispatcher's goroutine.
func detach(err error) error {
	if err == nil || err == ErrYield { // errors.Is would call the program's methods
		return err
	}
	if IsNilPointer(err) {
		return fmt.Errorf("OnOutcome returned a nil %T, which is not a nil error: return nil itself on success", err)
	}
	return errors.New(fmt.Sprint(err)) // Sprint survives a panic in Error
}

// IsNilPointer reports whether err holds a nil pointer, whose methods are likely to panic.
func IsNilPointer(err error) bool {
	v := reflect.ValueOf(err)
	return v.Kind() == reflect.Pointer && v.IsNil()
}
