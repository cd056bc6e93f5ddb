package sqlstore

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// failingBatch is a Batch in which every outcome fails.
type failingBatch struct {
	Batch
	record func(Failure)
}

func (failingBatch) Start(context.Context, Delivery) ([]store.Record, error) {
	return nil, errors.New("no such order")
}

func (failingBatch) Undo(context.Context) error { return nil }
func (failingBatch) Close(context.Context)      {}

func (b failingBatch) Commit(_ context.Context, failures []Failure) error {
	b.record(failures[0])
	return nil
}

// An outcome that keeps failing is tried less and less often, but never given up.
func TestDispatcherBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failures = 20
		var due time.Time
		var waits []time.Duration
		batch := failingBatch{record: func(f Failure) {
			due = time.Now().Add(f.Wait)
			waits = append(waits, f.Wait)
		}}

		d := &Dispatcher{
			Begin: func(context.Context, int, bool) (Batch, []Delivery, error) {
				if time.Now().Before(due) || len(waits) == failures {
					return nil, nil, nil
				}
				return batch, []Delivery{{Job: "order", Failures: len(waits)}}, nil
			},
			MaxBatch: 8,
			Logger:   slog.New(slog.DiscardHandler),
		}
		d.Start(1)
		time.Sleep(2 * time.Hour)
		d.Close()

		require.Len(t, waits, failures)
		require.Positive(t, waits[0])
		require.LessOrEqual(t, waits[0], firstRetry)
		require.GreaterOrEqual(t, waits[failures-1], lastRetry/2)
		require.LessOrEqual(t, waits[failures-1], lastRetry)
	})
}

// However many outcomes fail, and however often the database does, the dispatcher logs few lines.
func TestDispatcherLogsFewLines(t *testing.T) {
	for message, err := range map[string]error{"undelivered outcomes unavailable": errors.New("connection refused"), "OnOutcome failed": nil} {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			var last time.Time
			d := &Dispatcher{
				Begin: func(context.Context, int, bool) (Batch, []Delivery, error) {
					if err != nil || time.Since(last) < time.Second {
						return nil, nil, err
					}
					last = time.Now()
					return failingBatch{record: func(Failure) {}}, []Delivery{{Job: last.String(), Failures: last.Minute()}}, nil
				},
				MaxBatch: 8,
				Logger:   slog.New(slog.NewTextHandler(&logged, nil)),
			}
			d.Start(1)
			time.Sleep(59 * time.Minute)
			d.Close()

			require.Equal(t, 2, strings.Count(logged.String(), "\n"))
			require.Contains(t, logged.String(), `level=WARN msg="`+message)
			require.Contains(t, logged.String(), `level=ERROR msg="`+message)
		})
	}
}

// hangingBatch is a failingBatch whose outcomes take a while.
type hangingBatch struct {
	failingBatch
	takes time.Duration
	spent *time.Duration
}

func (b hangingBatch) Start(ctx context.Context, d Delivery) ([]store.Record, error) {
	time.Sleep(b.takes)
	*b.spent += b.takes
	return b.failingBatch.Start(ctx, d)
}

// Neither new outcomes nor retries starve, even if there is no end to both and the retries hang.
func TestRetriesShareTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var onNew, onRetries time.Duration
		end := time.Now().Add(10 * time.Minute)
		batch := failingBatch{record: func(Failure) {}}

		d := &Dispatcher{
			Begin: func(_ context.Context, _ int, onlyRetries bool) (Batch, []Delivery, error) {
				switch {
				case time.Now().After(end):
					return nil, nil, nil
				case onlyRetries:
					return hangingBatch{batch, 2 * time.Second, &onRetries}, []Delivery{{Failures: 1}}, nil
				}
				return hangingBatch{batch, BatchTime, &onNew}, []Delivery{{}}, nil
			},
			MaxBatch: 8,
			Logger:   slog.New(slog.DiscardHandler),
		}
		d.Start(1)
		time.Sleep(11 * time.Minute)
		d.Close()

		require.InDelta(t, 0.25, onRetries.Seconds()/(onNew+onRetries).Seconds(), 0.05)
	})
}

// Callers wait only while the dispatcher is far behind, and never for longer than maxThrottle.
func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled := make(chan struct{})
		d := &Dispatcher{Begin: func(context.Context, int, bool) (Batch, []Delivery, error) {
			<-stalled
			return nil, nil, nil
		}}
		d.Start(1)
		defer d.Close()

		wait := func(eventType string) time.Duration {
			begun := time.Now()
			d.Throttle(t.Context(), []store.Event{{Type: eventType}})
			return time.Since(begun)
		}
		for range maxLag {
			require.Zero(t, wait(store.ActionConfirmed))
		}
		require.Zero(t, wait(store.ActionRequested))
		require.Equal(t, maxThrottle, wait(store.ActionConfirmed))

		time.AfterFunc(time.Millisecond, func() { close(stalled) })
		require.Equal(t, time.Millisecond, wait(store.ActionConfirmed))
	})
}
