// Package sqlstore has what sqlitestore and pgstore share: the arguments of Enqueue, the
// meaning of an outcome, and the loop that calls OnOutcome.
package sqlstore

import (
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Request checks the arguments of Enqueue, and returns the detail of their ACTION_REQUESTED.
// An error wraps [intent.ErrInvalid].
func Request(job, action string, in intent.Intent) (string, error) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		return "", fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	if err := ids.CheckName(action); err != nil {
		return "", fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	in.Action = ids.Action(job, action)
	if in.Target == "" {
		return "", fmt.Errorf("%w %q: no target", intent.ErrInvalid, in.Action)
	}
	return history.Request{Intent: in}.Encode()
}

// ParseState is the inverse of [store.State.String].
func ParseState(name string) (store.State, error) {
	for s := store.State(0); s.String() != "unknown"; s++ {
		if s.String() == name {
			return s, nil
		}
	}
	return 0, fmt.Errorf("%w: the index has the state %.40q", store.ErrCorrupt, name)
}
