package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// A PauseView reads the pauses for display and for scheduling, without writing to the log. It may
// miss the latest ones, so it must never allow a request. The zero value is ready to use, and it is
// not safe for concurrent use.
type PauseView struct {
	head store.Head
	all  history.Pauses
}

// Read returns all pauses, including those that have ended, and the store's time. The caller must
// not modify them, because Read returns the same ones until their job changes.
func (v *PauseView) Read(ctx context.Context, log store.WorkerStore) (_ history.Pauses, now time.Time, _ error) {
	if viewHead := storeadmin.Of(log).ViewHead; viewHead != nil && v.head.Events > 0 {
		head, now, err := viewHead(ctx, ids.Pauses)
		if err != nil {
			return nil, now, viewError(err)
		}
		if head == v.head {
			return v.all, now, nil
		}
	}

	h, err := log.View(ctx, ids.Pauses)
	if err != nil {
		return nil, h.Now, viewError(err)
	}
	if h.Head != v.head {
		all, err := history.ReadPauses(&h)
		if err != nil {
			return nil, h.Now, viewError(err)
		}
		*v = PauseView{h.Head, all}
	}
	return v.all, h.Now, nil
}

func viewError(err error) error { return fmt.Errorf("read the pauses: %w", PauseError(err)) }

// ViewPauses is [PauseView.Read] for a caller that reads only once.
func ViewPauses(ctx context.Context, log store.WorkerStore) (_ history.Pauses, now time.Time, _ error) {
	return new(PauseView).Read(ctx, log)
}
