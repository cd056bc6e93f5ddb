package sealed

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// The errors of this package, for use with errors.Is.
var (
	// ErrUntrusted reports that a history failed authentication. It also matches
	// [store.ErrCorrupt], so that callers don't treat it as temporary.
	ErrUntrusted error = corruptError("the log cannot be trusted")
	// ErrKey reports that a key is missing or invalid.
	ErrKey = errors.New("no usable key")
	// ErrShredded reports that a job's key was destroyed on purpose. [Options.JobKey]
	// returns it. It also matches [store.ErrCorrupt].
	ErrShredded error = corruptError("the job's key was destroyed")
	// ErrTooLarge reports that a detail exceeds [Options.MaxDetail]. Nothing was
	// appended.
	ErrTooLarge = fmt.Errorf("%w to be sealed", store.ErrTooLarge)
)

// corruptError is an error that matches store.ErrCorrupt.
type corruptError string

func (e corruptError) Error() string { return string(e) }

func (corruptError) Is(target error) bool { return target == store.ErrCorrupt }
