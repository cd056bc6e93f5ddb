package worker

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/safelog"
)

// errorOf returns err if the engine failed, and otherwise the error that stands for the outcome.
func errorOf(out engine.Outcome, err error) error {
	if err != nil {
		return err
	}
	return out.Err()
}

// withoutNoEffect returns an error like err that doesn't match [intentlog.ErrNoEffect]. User code
// may return the error of another action, which must not pass for the outcome of this one.
func withoutNoEffect(err error) error {
	if errors.Is(err, intentlog.ErrNoEffect) {
		return &maskedError{err}
	}
	return err
}

type maskedError struct{ err error }

func (e *maskedError) Error() string        { return e.err.Error() }
func (e *maskedError) LogValue() slog.Value { return safelog.Error(e.err) }
func (e *maskedError) Is(target error) bool {
	return target != intentlog.ErrNoEffect && errors.Is(e.err, target)
}
func (e *maskedError) As(target any) bool { return errors.As(e.err, target) }

// joinErrors is like errors.Join, but its text is a single line without repeated messages.
func joinErrors(errs ...error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) < 2 {
		return cmp.Or(errs...)
	}
	return &joinedError{errs}
}

type joinedError struct{ errs []error }

func (e *joinedError) Unwrap() []error { return e.errs }

func (e *joinedError) LogValue() slog.Value {
	short := &joinedError{}
	for _, err := range e.errs {
		short.errs = append(short.errs, errors.New(safelog.Error(err).String()))
	}
	return slog.StringValue(short.Error())
}

func (e *joinedError) Error() string {
	var texts []string
	for _, err := range e.errs {
		text := err.Error()
		texts = slices.DeleteFunc(texts, func(earlier string) bool { return strings.Contains(text, earlier) })
		if !slices.ContainsFunc(texts, func(earlier string) bool { return strings.Contains(earlier, text) }) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}
