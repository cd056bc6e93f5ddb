package engine

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Heartbeat reports to the log that a worker is alive, and tracks the other workers. Workers use
// it only to choose which jobs to take over, never to decide whether a request is safe to send.
//
// Set the exported fields before calling any method. The methods are safe for concurrent use.
type Heartbeat struct {
	Log      store.WorkerStore
	Me       store.Incarnation
	Named    bool          // the worker ID was configured, rather than taken from the host name
	Expiry   time.Duration // a worker counts as dead after this long without a heartbeat
	Logger   *slog.Logger
	Note     func() string             // returns the note to publish to the other workers
	OnOthers func([]store.Incarnation) // receives the other running workers after each heartbeat
	Soon     <-chan struct{}           // requests an early heartbeat, to publish a new note

	beating sync.Mutex // serializes heartbeats

	mu              sync.Mutex
	others          map[string]store.Incarnation // by incarnation ID, as of the last heartbeat
	removed         map[string]bool              // incarnations that were found missing from the log
	openedAt        time.Time                    // when the first successful heartbeat returned
	sentAt          time.Time                    // when the last successful heartbeat began
	steadySince     time.Time                    // start of the current run of successful heartbeats
	loggedDuplicate bool

	// triedAt is when the last heartbeat began, successful or not. It has no monotonic reading,
	// because the monotonic clock may stop while the machine is suspended.
	triedAt time.Time
}

// Beat records that this worker is alive, or that it has closed.
func (b *Heartbeat) Beat(ctx context.Context, closed bool) error {
	b.beating.Lock()
	defer b.beating.Unlock()

	me := b.Me
	me.Closed = closed
	me.Note = b.Note()

	sentAt := time.Now()
	b.mu.Lock()
	b.triedAt = sentAt.Round(0)
	b.mu.Unlock()

	all, err := b.Log.Heartbeat(ctx, me)

	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		b.steadySince = time.Time{}
		return err
	}

	if b.steadySince.IsZero() || sentAt.Sub(b.sentAt) > b.Expiry/2 {
		b.steadySince = sentAt
	}
	if b.openedAt.IsZero() {
		b.openedAt = time.Now()
		b.removed = map[string]bool{}
	}
	b.sentAt = sentAt

	b.setOthers(ctx, all)
	return nil
}

// setOthers stores the result of a heartbeat. The caller holds mu.
func (b *Heartbeat) setOthers(ctx context.Context, all []store.Incarnation) {
	var running []store.Incarnation
	b.others = make(map[string]store.Incarnation, len(all))
	for _, other := range all {
		if other.ID == b.Me.ID {
			continue
		}

		b.others[other.ID] = other
		if other.Silent <= b.Expiry {
			running = append(running, other)
		}

		// Sharing an ID is harmless where locks tell the processes apart.
		isDuplicate := b.hasMyID(other) && b.overlaps(other) && !other.Locked
		if isDuplicate && !b.loggedDuplicate {
			b.loggedDuplicate = true
			b.Logger.ErrorContext(ctx, "duplicate worker ID", "worker", b.Me.Worker, "hint", "give each process its own POD_NAME or Options.WorkerID")
		}
	}
	b.OnOthers(running)
}

// hasMyID reports whether another incarnation was configured with this worker's ID.
func (b *Heartbeat) hasMyID(other store.Incarnation) bool {
	return b.Named && other.Worker == b.Me.Worker
}

// overlaps reports whether another incarnation has sent a heartbeat since this one was opened.
// The caller holds mu.
func (b *Heartbeat) overlaps(other store.Incarnation) bool {
	const tolerance = 2 * time.Second // for a heartbeat that was in flight
	return b.sentAt.Add(-other.Silent).After(b.openedAt.Add(tolerance))
}

// isPredecessor reports whether another incarnation is this worker's previous process, whose jobs
// can be recovered without waiting for its heartbeat to expire. The caller holds mu.
//
// The worker ID only suggests that, so any sign of life outranks it. For example, two processes
// in one pod both take their ID from POD_NAME, and the first may still be sending a request when
// the second starts.
func (b *Heartbeat) isPredecessor(other store.Incarnation) bool {
	return b.hasMyID(other) && !other.Locked && !b.overlaps(other)
}

// mayBeRunning reports whether another worker's last heartbeat is recent. The caller holds mu.
func (b *Heartbeat) mayBeRunning(other store.Incarnation) bool {
	return other.Silent+time.Since(b.sentAt) <= b.Expiry
}

// Run sends heartbeats until stop is closed. It calls onSuccess after each successful one.
func (b *Heartbeat) Run(ctx context.Context, stop <-chan struct{}, onSuccess func(context.Context)) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(b.Expiry / 4):
		case <-b.Soon:
			select {
			case <-stop:
				return
			case <-time.After(min(time.Second, b.Expiry/8)): // More changes may follow.
			}
		}

		if err := b.try(context.WithoutCancel(ctx)); err == nil {
			ctx, cancel := context.WithTimeout(ctx, b.Expiry/8)
			onSuccess(ctx)
			cancel()
		}
	}
}

// try sends a heartbeat with a timeout of its own.
func (b *Heartbeat) try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, min(b.Expiry/4+time.Second, 10*time.Second))
	defer cancel()

	return b.Beat(ctx, false)
}

// Refresh sends a heartbeat now, which publishes the note and updates [Heartbeat.Others].
func (b *Heartbeat) Refresh(ctx context.Context) {
	_ = b.try(ctx) // After an error, the last result still applies.
}

// Wake sends a heartbeat if the last one is overdue. Calls use it before they claim a job, because
// the process may have been suspended, as a serverless function is between invocations.
func (b *Heartbeat) Wake(ctx context.Context) {
	b.mu.Lock()
	overdue := time.Now().Round(0).Sub(b.triedAt) > b.Expiry/2
	b.mu.Unlock()

	if overdue {
		b.Refresh(context.WithoutCancel(ctx))
	}
}

// Ended reports whether the worker process that made a claim has ended. A process whose heartbeat
// has expired counts as ended even if it holds its lock, or a frozen one would keep its jobs forever.
func (b *Heartbeat) Ended(claim history.Claim) bool {
	if claim.Incarnation == b.Me.ID {
		return false
	}

	askedAt := time.Now()
	if b.isOutdated(claim.Incarnation) {
		b.Refresh(context.Background())
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	other, known := b.others[claim.Incarnation]
	if !known {
		// A process sends a heartbeat before its first claim. So if a heartbeat that began after
		// we saw the claim doesn't list the process, it has ended.
		if !b.sentAt.Before(askedAt) {
			b.removed[claim.Incarnation] = true
		}
		return b.removed[claim.Incarnation]
	}
	if b.isPredecessor(other) {
		return true
	}

	// After an outage of the log, every worker's heartbeat is old. Give the others time to send
	// a new one.
	isSteady := !b.steadySince.IsZero() && b.sentAt.Sub(b.steadySince) >= b.Expiry/2
	return other.Silent > b.Expiry && isSteady
}

// isOutdated reports whether an incarnation may have started or expired since the last heartbeat.
func (b *Heartbeat) isOutdated(incarnation string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	other, known := b.others[incarnation]
	if !known {
		return !b.removed[incarnation]
	}
	return other.Silent <= b.Expiry && !b.mayBeRunning(other)
}

// Alive reports whether another process made a claim, and may still be running. Unlike [Heartbeat.Ended],
// it doesn't wait to be sure of a silent process, because a worker that has just started must be able to
// list the unfinished jobs.
func (b *Heartbeat) Alive(claim history.Claim) bool {
	if claim.Incarnation == b.Me.ID || b.Ended(claim) {
		return false
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	other, known := b.others[claim.Incarnation]
	return !known || b.mayBeRunning(other)
}

// Others returns the other processes that may be running, as of the last heartbeat.
func (b *Heartbeat) Others() (running []store.Incarnation) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, other := range b.others {
		if b.mayBeRunning(other) && !b.isPredecessor(other) {
			running = append(running, other)
		}
	}
	return running
}
