package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/store"
)

const (
	pollInterval = time.Second // finds retries, and the outcomes that other processes record
	firstRetry   = time.Second
	lastRetry    = 5 * time.Minute
	closeTimeout = 5 * time.Second

	// newPerRetry is how many times longer a dispatcher that is behind works on new outcomes than
	// on retries, if there are enough of both.
	newPerRetry = 3

	// maxLag is how many outcomes a process may be ahead of its dispatcher before Throttle waits.
	maxLag = 128
	// maxThrottle limits that wait, so that a stalled OnOutcome can only slow callers down.
	maxThrottle = 500 * time.Millisecond
)

// BatchTime is how long a batch keeps starting new calls of OnOutcome. Its transaction holds
// locks that appends and the program's own transactions may be waiting for.
const BatchTime = 50 * time.Millisecond

// Persistent is the number of failures after which an operator should be alerted to an outcome.
const Persistent = 3

// ErrYield is returned by [Batch.OnOutcome] if the call failed only because it shared its
// transaction. The batch then ends, and the outcome is retried at once, without counting as failed.
var ErrYield = errors.New("the outcome needs a new transaction")

// Delivery is a row of the table of undelivered outcomes.
type Delivery struct {
	Job      string
	Step     int32 // of the event that recorded the outcome
	Action   string
	Failures int
}

// Failure is a failed attempt to deliver an outcome.
type Failure struct {
	Delivery
	Wait  time.Duration // until the job's outcomes are due again
	Cause string        // short, and valid in a text column
}

// Batch is a transaction that delivers several outcomes, each under its own savepoint.
//
// For each outcome, the dispatcher calls Start, OnOutcome, and then Keep or Undo. It finishes
// with either Close or Abandon.
type Batch interface {
	// Start sets a savepoint, and returns the events of the action up to its outcome.
	Start(ctx context.Context, d Delivery) ([]store.Record, error)
	// OnOutcome calls the program's function with the transaction.
	OnOutcome(ctx context.Context, o store.Outcome) error
	// Keep releases the savepoint. The outcome's row is deleted if the batch commits.
	Keep(ctx context.Context, d Delivery) error
	// Undo rolls back to the savepoint. After an error, the transaction is unusable.
	Undo(ctx context.Context) error
	// Commit records the failures, and commits.
	Commit(ctx context.Context, failures []Failure) error
	// Close rolls the transaction back, unless it is committed.
	Close(ctx context.Context)
	// Abandon rolls the transaction back while OnOutcome may still be using it. It doesn't block.
	Abandon()
}

// Dispatcher calls OnOutcome for the outcomes that a log has not yet delivered. Set the exported
// fields before calling Start.
//
// OnOutcome never runs in the transaction that records an outcome. There it could delay the
// receipt, or lose it by ending the process.
type Dispatcher struct {
	// Begin starts a transaction, and locks up to limit rows that are due and are the earliest of
	// their jobs. It returns those with the fewest failures first, and a nil Batch if there are
	// none. If onlyRetries is set, it considers only the rows that a failure has postponed.
	Begin func(ctx context.Context, limit int, onlyRetries bool) (Batch, []Delivery, error)
	// Postpone records a failure that has rolled back its batch.
	Postpone func(ctx context.Context, f Failure) error

	MaxBatch int           // maximum number of outcomes in one transaction
	Timeout  time.Duration // for one call of OnOutcome
	Logger   *slog.Logger

	unavailable faillog.Log
	failing     faillog.Log // by job

	lag     chan struct{} // an element for each outcome that Throttle has let through, until it is handled
	wake    chan struct{}
	closing chan struct{}
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Start starts n goroutines that deliver outcomes until Close is called.
func (d *Dispatcher) Start(n int) {
	ctx, cancel := context.WithCancel(context.Background())
	d.cancel = cancel
	d.unavailable = faillog.Log{Logger: d.Logger, Message: "undelivered outcomes unavailable"}
	d.failing = faillog.Log{Logger: d.Logger, Message: "OnOutcome failed", Subject: "job"}
	d.lag = make(chan struct{}, maxLag)
	d.wake = make(chan struct{}, 1)
	d.closing = make(chan struct{})
	d.wakeUp()

	poll := time.Tick(pollInterval) // each tick wakes one goroutine
	for range n {
		d.running.Go(func() { d.run(ctx, poll) })
	}
}

func (d *Dispatcher) run(ctx context.Context, poll <-chan time.Time) {
	limit := 1
	for open := true; open; {
		select {
		case <-d.wake:
		case <-poll:
		case <-d.closing:
			open = false
		}

		retryAt := time.Now().Add(newPerRetry * BatchTime)
		for more := true; more; {
			var err error
			limit, more, err = d.deliverBatch(ctx, limit, false)
			if more && err == nil && time.Now().After(retryAt) {
				retryAt, err = d.retry(ctx)
			}
			if ctx.Err() != nil {
				return
			}

			if err != nil {
				d.unavailable.Failed(ctx, "", "error", err)
				break
			}
			d.unavailable.Succeeded(ctx, "")
		}
	}
}

// retry delivers postponed outcomes that are due again, for about BatchTime. It returns when to
// call it next.
//
// Batches take new outcomes first, so a backlog would keep the retries waiting until it is gone.
// But retries can't simply go first either, because many that hang would keep everything else
// waiting.
func (d *Dispatcher) retry(ctx context.Context) (next time.Time, err error) {
	begun := time.Now()
	for more := true; more && err == nil && time.Since(begun) < BatchTime; {
		_, more, err = d.deliverBatch(ctx, 1, true)
	}
	return time.Now().Add(newPerRetry * max(time.Since(begun), BatchTime)), err
}

// deliverBatch delivers up to limit outcomes in one transaction. It returns the limit for the
// next batch, and reports whether more outcomes may be due.
//
// The limit doubles while batches are full and finish in time, so a slow function doesn't lock
// rows that another goroutine could deliver. It falls back to 1 when a batch is rolled back. That
// isolates an outcome whose writes fail only at the commit, such as by a deferred constraint.
func (d *Dispatcher) deliverBatch(ctx context.Context, limit int, onlyRetries bool) (nextLimit int, more bool, err error) {
	batch, due, err := d.Begin(ctx, limit, onlyRetries)
	if err == nil && len(due) < limit && !onlyRetries {
		d.reduceLag(maxLag) // nothing else is due
	}
	if batch == nil {
		return limit, false, err
	}
	if len(due) == limit {
		d.wakeUp() // there may be enough for another goroutine
		limit = min(2*limit, d.MaxBatch)
	}

	var failures []Failure
	var delivered []Delivery
	begun := time.Now()
	for i, delivery := range due {
		// An outcome that has failed before may hang again, and must not take others with it.
		if i > 0 && delivery.Failures > 0 {
			break
		}

		err := d.deliver(ctx, batch, delivery)
		d.reduceLag(1)
		if errors.Is(err, errStillRunning) {
			batch.Abandon()
			return 1, true, d.postpone(ctx, delivery, err)
		}
		if err != nil && batch.Undo(ctx) != nil {
			batch.Close(ctx)
			return 1, true, d.postpone(ctx, delivery, err)
		}

		if errors.Is(err, ErrYield) {
			limit = i
			break
		}
		if err != nil {
			failures = append(failures, d.report(ctx, delivery, err))
		} else {
			delivered = append(delivered, delivery)
		}

		if time.Since(begun) >= BatchTime {
			limit = i + 1
			break
		}
	}

	err = batch.Commit(ctx, failures)
	batch.Close(ctx)
	switch {
	case err == nil:
		for _, delivery := range delivered {
			d.failing.Succeeded(ctx, delivery.Job)
		}
		return limit, true, nil
	case len(due) == 1:
		return 1, true, d.postpone(ctx, due[0], err)
	default:
		return 1, true, nil
	}
}

// deliver calls OnOutcome for one row of a batch, if its event changed the outcome: see
// [OutcomeOf].
func (d *Dispatcher) deliver(ctx context.Context, batch Batch, delivery Delivery) error {
	events, err := batch.Start(ctx, delivery)
	if err != nil {
		return err
	}
	if len(events) == 0 || events[len(events)-1].Step != delivery.Step {
		return fmt.Errorf("%w: step %d is missing", store.ErrCorrupt, delivery.Step)
	}

	outcome, changed, err := OutcomeOf(events)
	if err != nil {
		return err
	}
	if changed {
		err := call(ctx, d.Timeout, func(ctx context.Context) error { return batch.OnOutcome(ctx, outcome) })
		if err != nil {
			return err
		}
	}
	return batch.Keep(ctx, delivery)
}

// postpone reports and records a failure whose batch was rolled back.
func (d *Dispatcher) postpone(ctx context.Context, delivery Delivery, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err() // Close has interrupted the call, so the program is not at fault
	}
	return d.Postpone(ctx, d.report(ctx, delivery, cause))
}

// report logs a failure, and returns it for the store to record.
func (d *Dispatcher) report(ctx context.Context, delivery Delivery, cause error) Failure {
	failures := delivery.Failures + 1
	log := d.failing.Failed
	if failures >= Persistent { // This count includes the failures in other processes.
		log = d.failing.FailedBadly
	}
	log(ctx, delivery.Job, "action", delivery.Action, "failures", failures, "error", cause)

	return Failure{
		Delivery: delivery,
		Wait:     backoff.Exponential(firstRetry, lastRetry, delivery.Failures),
		Cause:    clip(headers.HideURLs(cause.Error(), "")),
	}
}

// clip returns the start of a text, in a form that a text column accepts.
func clip(text string) string {
	text = text[:min(len(text), 256)]
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", ""), "")
}

// Appended starts the delivery of the outcomes among events that were just stored. It does
// nothing if d is nil.
func (d *Dispatcher) Appended(events []store.Event) {
	if d != nil && hasOutcome(events) {
		d.wakeUp()
	}
}

func hasOutcome(events []store.Event) bool {
	return slices.ContainsFunc(events, func(e store.Event) bool { return MayEndAction(e.Type) })
}

// Throttle applies backpressure to a caller that has just stored events. If they include an outcome
// and the dispatcher is far behind, it waits until another outcome has been handled, or for at most
// maxThrottle. The wait is shorter for a caller with a deadline, who would otherwise get a timeout
// in place of the recorded outcome. Throttle does nothing if d is nil.
//
// Concurrent appends share a round trip to the server, while each call of OnOutcome needs its own.
// Without backpressure, busy callers would record outcomes faster than they can ever be delivered.
func (d *Dispatcher) Throttle(ctx context.Context, events []store.Event) {
	if d == nil || !hasOutcome(events) {
		return
	}

	select {
	case d.lag <- struct{}{}:
	case <-time.After(backoff.Affordable(ctx, maxThrottle)):
	case <-ctx.Done():
	}
}

// reduceLag lets up to n more callers pass Throttle.
func (d *Dispatcher) reduceLag(n int) {
	for range n {
		select {
		case <-d.lag:
		default:
			return
		}
	}
}

// wakeUp makes one goroutine look for undelivered outcomes now.
func (d *Dispatcher) wakeUp() {
	select {
	case d.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Close delivers what is due, so that a short-lived process leaves nothing behind. After
// closeTimeout it abandons the calls that are still running; their outcomes stay in the log.
// It does nothing if d is nil.
func (d *Dispatcher) Close() {
	if d == nil {
		return
	}
	defer d.cancel()

	timer := time.AfterFunc(closeTimeout, d.cancel)
	defer timer.Stop()

	close(d.closing)
	d.running.Wait()
}
