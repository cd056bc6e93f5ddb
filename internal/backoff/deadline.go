package backoff

import (
	"context"
	"time"
)

type deadlineKey struct{}

// NoteDeadline returns a copy of ctx that remembers the deadline of caller for [Affordable], unless
// it already remembers an earlier one. The note survives [context.WithoutCancel], under which
// results are recorded while the caller is still waiting for them.
func NoteDeadline(ctx, caller context.Context) context.Context {
	deadline, hasDeadline := caller.Deadline()
	noted, hasNote := ctx.Value(deadlineKey{}).(time.Time)
	if !hasDeadline || (hasNote && noted.Before(deadline)) {
		return ctx
	}
	return context.WithValue(ctx, deadlineKey{}, deadline)
}

// Affordable shortens an optional wait to a tenth of the time that is left, so that it doesn't
// cause a timeout. Both the deadline of ctx and the one that it remembers count.
func Affordable(ctx context.Context, wait time.Duration) time.Duration {
	if deadline, ok := NoteDeadline(ctx, ctx).Value(deadlineKey{}).(time.Time); ok {
		return min(wait, time.Until(deadline)/10)
	}
	return wait
}
