// Package sqlstore contains the code that sqlitestore and pgstore share: validation for Enqueue,
// checksums, the conversion of events to outcomes, and the dispatcher that calls OnOutcome. It also
// carries the [Purpose] for which intentctl opens a log.
package sqlstore

import (
	"cmp"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Request validates the arguments of Enqueue, and returns the detail of the ACTION_REQUESTED event
// to store. Its errors wrap [intent.ErrInvalid].
func Request(job, action string, in intent.Intent) (string, error) {
	if err := cmp.Or(ids.CheckAction(job, action), ids.CheckSame(in.Action, job, action)); err != nil {
		return "", fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	in.Action = ids.Action(job, action)
	if in.Target == "" {
		return "", fmt.Errorf("%w %s: no target: set Intent.Target to a name in Options.Targets", intent.ErrInvalid, ids.QuoteID(in.Action))
	}
	return history.Request{Intent: in}.Encode()
}

// MinDueMS returns the parameter of the condition "(failures, due_ms) >= (0, ?)", with which a
// store implements the onlyRetries of [Dispatcher.Begin]. A new row has zero in both columns. A
// failure also sets due_ms in the later rows of its job, so the condition finds those too, by the
// index.
func MinDueMS(onlyRetries bool) int64 {
	if onlyRetries {
		return 1
	}
	return 0
}

// ParseState is the inverse of [store.State.String].
func ParseState(name string) (store.State, error) {
	for s := store.State(0); s.String() != "unknown"; s++ {
		if s.String() == name {
			return s, nil
		}
	}
	return 0, fmt.Errorf("%w: the index contains the unknown state %.40q: run intentctl reindex", store.ErrCorrupt, name)
}
