package recovery

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/protect"
)

// alerts passes a loop's news to OnHold. That has a goroutine of its own, so that a slow one delays
// no retry. It is safe for concurrent use.
type alerts struct {
	onHold   func(context.Context, []intentlog.Hold) // may be nil
	failures *failures
	due      chan struct{}

	mu   sync.Mutex
	news []intentlog.Hold
}

func newAlerts(onHold func(context.Context, []intentlog.Hold), f *failures) *alerts {
	return &alerts{onHold: onHold, failures: f, due: make(chan struct{}, 1)}
}

func (a *alerts) add(holds ...intentlog.Hold) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.onHold != nil {
		a.news = append(a.news, holds...)
	}
}

// flush has the news delivered without waiting for the interval.
func (a *alerts) flush() {
	select {
	case a.due <- struct{}{}:
	default:
	}
}

// start delivers the news at least once an interval. stop delivers the rest, and waits for that.
func (a *alerts) start(ctx context.Context, interval time.Duration) (stop func()) {
	var running sync.WaitGroup
	running.Go(func() {
		for isOpen := true; isOpen; {
			select {
			case _, isOpen = <-a.due:
			case <-time.After(interval):
			}
			a.deliver(ctx)
		}
	})
	return func() {
		close(a.due)
		running.Wait()
	}
}

// deliver calls OnHold if there is news. After a panic, the next call gets the same holds.
func (a *alerts) deliver(ctx context.Context) {
	a.mu.Lock()
	holds := a.news
	a.news = nil
	a.mu.Unlock()
	if len(holds) == 0 {
		return
	}

	defer a.failures.watch(ctx, "OnHold", hangsAfter)()
	err := protect.Call("Options.OnHold", func() error {
		a.onHold(ctx, slices.Clone(holds))
		return nil
	})
	if err != nil {
		a.failures.add(ctx, alertFailure, "", err)
		a.add(holds...)
		return
	}
	a.failures.end(ctx, alertFailure, "")
}
