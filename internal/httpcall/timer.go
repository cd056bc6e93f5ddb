package httpcall

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// idleTimer cancels a request if the service sends no data for too long, or if the whole request
// takes too long.
type idleTimer struct {
	limit       time.Duration
	idle, total *time.Timer
	late        atomic.Pointer[time.Timer] // see [idleTimer.endWithin]
	expire      func(d time.Duration, what, option string)
	expired     atomic.Pointer[error] // why the request was canceled
}

// startTimer starts the timer for one request. When a limit is reached, the timer calls cancel.
func (s *Service) startTimer(forSDK bool, cancel func()) *idleTimer {
	t := &idleTimer{limit: s.timeout(forSDK)}
	t.expire = func(d time.Duration, what, option string) {
		err := fmt.Errorf("%s %v", what, d)
		if !s.isOwnClient {
			err = fmt.Errorf("%w; if it needs longer, raise %s, and with package recovery, check that Options.Lease covers it", err, option)
		}
		t.expired.CompareAndSwap(nil, &err)
		cancel()
	}
	t.idle = time.AfterFunc(t.limit, func() { t.expire(t.limit, "no data from the service for", "Target.Timeout") })
	t.total = time.AfterFunc(s.MaxDuration, func() { t.expire(s.MaxDuration, "the response took longer than", "Target.MaxDuration") })
	return t
}

// endWithin gives the request only d more, even if data keeps arriving. Another goroutine may call
// it, once.
func (t *idleTimer) endWithin(d time.Duration) {
	t.late.Store(time.AfterFunc(d, func() {
		t.expire(d, "the program stopped waiting, and the rest of the response took longer than", "Target.Timeout")
	}))
}

// cause replaces context.Canceled, which the transport reports after a timeout, with an error
// that names the timeout.
func (t *idleTimer) cause(err error) error {
	if why := t.expired.Load(); why != nil && errors.Is(err, context.Canceled) {
		return *why
	}
	return err
}

func (t *idleTimer) reset()                  { t.idle.Reset(t.limit) }
func (t *idleTimer) resetTo(d time.Duration) { t.idle.Reset(d) }
func (t *idleTimer) suspend()                { t.idle.Stop() }

func (t *idleTimer) stop() {
	t.idle.Stop()
	t.total.Stop()
	if late := t.late.Load(); late != nil {
		late.Stop()
	}
}
