package safelog

import (
	"log/slog"
	"strings"
)

// Error returns the text of err for a log. Each error in its tree that has a LogValue method, such
// as one that quotes a service's message, appears as that value. slog itself asks only the
// outermost error.
func Error(err error) slog.Value {
	return slog.StringValue(shorten(err.Error(), err))
}

// shorten replaces the text of each error in the tree of err with its LogValue, if it has one.
func shorten(text string, err error) string {
	switch e := err.(type) {
	case slog.LogValuer:
		return strings.ReplaceAll(text, err.Error(), e.LogValue().String())
	case interface{ Unwrap() error }:
		return shorten(text, e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			text = shorten(text, inner)
		}
	}
	return text
}
