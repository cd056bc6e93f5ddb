package projection

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// check returns an error for a history that a worker would refuse as corrupt.
//
// An event ID encodes its job, attempt and step unambiguously, so the IDs of a valid
// log are unique.
func check(h *store.History) error {
	err := h.CheckWhole()
	if err == nil {
		_, err = history.Read(h)
	}
	if errors.Is(err, detail.ErrMalformed) {
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	return err
}
