package engine

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// longOutage is how much longer than Expiry a process must have been silent before one that has
// only just started takes over its jobs. See [Heartbeat.hasExpired].
const longOutage = 10 * time.Minute

// Heartbeat reports to the log that a worker is alive, and tracks the other workers. Workers use
// it to choose which jobs to take over and to share limits, never to decide whether a request is
// safe to send.
//
// Set the exported fields, and then call Open. The other methods are safe for concurrent use.
type Heartbeat struct {
	Log      store.WorkerStore
	Me       store.Incarnation
	Named    bool          // the worker ID was configured, rather than taken from the host name
	Expiry   time.Duration // a worker counts as dead after this long without a heartbeat
	Logger   *slog.Logger
	Note     func() string             // returns the note to publish to the other workers
	OnOthers func([]store.Incarnation) // receives the other running workers after each heartbeat
	Soon     <-chan struct{}           // requests an early heartbeat, to publish a new note

	beating *semaphore.Weighted // serializes heartbeats
	begun   atomic.Int64        // the number of heartbeats that have begun
	closed  atomic.Bool

	mu              sync.Mutex
	others          map[string]store.Incarnation // by incarnation ID, as of the last heartbeat
	removed         map[string]bool              // incarnations that were found missing from the log
	openedAt        time.Time                    // when the first successful heartbeat returned
	sentAt          time.Time                    // when the last successful heartbeat began
	steadySince     time.Time                    // start of the current run of successful heartbeats
	triedAt         time.Time                    // when the last finished heartbeat began, successful or not
	failedAt        time.Time                    // when the last failed heartbeat returned
	loggedDuplicate bool
}

// Open sends the first heartbeat.
func (b *Heartbeat) Open(ctx context.Context) error {
	b.beating = semaphore.NewWeighted(1)
	return b.beat(ctx)
}

// Close records that this worker has ended. No heartbeat follows, because that would bring it back
// to life.
func (b *Heartbeat) Close(ctx context.Context) error {
	b.closed.Store(true)
	if err := b.beating.Acquire(ctx, 1); err != nil {
		return err
	}
	defer b.beating.Release(1)

	me := b.Me
	me.Closed = true
	_, err := b.Log.Heartbeat(ctx, me)
	return err
}

// beat records that this worker is alive. After Open, the caller holds beating.
func (b *Heartbeat) beat(ctx context.Context) error {
	b.begun.Add(1)
	me := b.Me
	me.Note = b.Note()

	sentAt := time.Now()
	all, err := b.Log.Heartbeat(ctx, me)

	b.mu.Lock()
	defer b.mu.Unlock()
	b.triedAt = sentAt
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		b.steadySince = time.Time{}
		b.failedAt = time.Now()
		return err
	}

	if b.steadySince.IsZero() || between(b.sentAt, sentAt) > b.Expiry/2 {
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
//
// A new note is published at once. A second heartbeat follows shortly, because other workers may
// have had the same news at about the same time, as when they all start on a batch.
func (b *Heartbeat) Run(ctx context.Context, stop <-chan struct{}, onSuccess func(context.Context)) {
	interval := b.Expiry / 4
	followUp := min(2*time.Second, interval)

	var announced time.Time
	for wait := interval; ; {
		select {
		case <-stop:
			return
		case <-time.After(wait):
			wait = interval
		case <-b.Soon:
			select {
			case <-stop:
				return
			case <-time.After(time.Until(announced.Add(followUp / 2))): // A stream of changes shares its heartbeats.
			}
			announced = time.Now()
			wait = followUp
		}

		if b.Refresh(context.WithoutCancel(ctx)) {
			ctx, cancel := context.WithTimeout(ctx, b.Expiry/8)
			onSuccess(ctx)
			cancel()
		}
	}
}

// Refresh sends a heartbeat now, which publishes the note and updates [Heartbeat.Others]. It
// reports whether that has succeeded. If not, the last result still applies.
func (b *Heartbeat) Refresh(ctx context.Context) bool {
	b.refreshIf(ctx, func() bool { return true })

	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.steadySince.IsZero()
}

// refreshIf sends a heartbeat if one is needed, and waits for it. It calls isNeeded with mu held.
//
// Concurrent callers share a heartbeat. One that is in flight may meet their need, and one that
// begins while they wait is as good as their own, even if it fails.
func (b *Heartbeat) refreshIf(ctx context.Context, isNeeded func() bool) {
	begun := b.begun.Load()
	mustSend := func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return !b.closed.Load() && isNeeded()
	}
	if !mustSend() || b.beating.Acquire(ctx, 1) != nil {
		return
	}
	defer b.beating.Release(1)

	if b.begun.Load() == begun && mustSend() {
		ctx, cancel := context.WithTimeout(ctx, b.timeout())
		defer cancel()
		_ = b.beat(ctx)
	}
}

func (b *Heartbeat) timeout() time.Duration { return min(b.Expiry/4+time.Second, 10*time.Second) }

// Wake sends a heartbeat if the last one is overdue. Calls use it before they claim a job, because
// the process may have been suspended, as a serverless function is between invocations.
func (b *Heartbeat) Wake(ctx context.Context) {
	b.refreshIf(context.WithoutCancel(ctx), func() bool {
		interval := b.Expiry / 2
		if b.steadySince.IsZero() {
			interval += b.timeout() // Heartbeats that hang are further apart, and calls shouldn't wait for them.
		}
		return elapsed(b.triedAt) > interval
	})
}

// Ended reports whether the worker process that made a claim has ended. A process whose heartbeat
// has expired counts as ended even if it holds its lock, or a frozen one would keep its jobs
// forever.
//
// activeAt is the time of the last event that the claim's own call has written, and lastEvent that
// of the job's last event. Both are upper bounds, by the local clock. A silence that was seen
// before lastEvent doesn't count: the process may be a function that has since thawed.
func (b *Heartbeat) Ended(claim history.Claim, activeAt, lastEvent time.Time) bool {
	id := claim.Incarnation
	if id == b.Me.ID {
		return false
	}

	askedAt := time.Now()
	b.refreshIf(context.Background(), func() bool {
		return b.isOutdated(id) || (b.wasSilent(id, activeAt) && !isAfter(b.sentAt, lastEvent))
	})

	b.mu.Lock()
	defer b.mu.Unlock()

	other, known := b.others[id]
	if known && b.isPredecessor(other) {
		return true
	}

	// A process sends a heartbeat before its first claim. So if a heartbeat that began after
	// we saw the claim doesn't list the process, it has ended.
	isRefreshed := !b.sentAt.Before(askedAt)
	if !known && isRefreshed {
		b.removed[id] = true
	}
	return b.wasSilent(id, activeAt) && (isRefreshed || isAfter(b.sentAt, lastEvent))
}

// wasSilent reports whether the last heartbeat found an incarnation expired or removed. The caller
// holds mu.
func (b *Heartbeat) wasSilent(incarnation string, activeAt time.Time) bool {
	if other, known := b.others[incarnation]; known {
		return b.hasExpired(other, activeAt)
	}
	return b.removed[incarnation]
}

// hasExpired reports whether another process has been silent for too long. The caller holds mu.
//
// After an outage of the log, every worker's heartbeat is old, so this process first watches the
// log work for long enough that the others can send a new one. But a cron job or a function may
// never run for that long. Unless it has seen the log fail, it accepts a silence that few outages
// would explain. A recent event of the claimant outweighs that silence, because the first heartbeat
// of a thawed function can fail on a stale connection.
func (b *Heartbeat) hasExpired(other store.Incarnation, activeAt time.Time) bool {
	switch {
	case b.steadySince.IsZero():
		return false
	case b.sentAt.Sub(b.steadySince) >= b.Expiry/2:
		return other.Silent > b.Expiry
	}

	followsFailure := between(b.failedAt, b.steadySince) <= b.Expiry/2
	return other.Silent-longOutage > b.Expiry && !followsFailure && time.Since(activeAt) > b.Expiry
}

// isOutdated reports whether an incarnation may have started or expired since the last heartbeat.
// The caller holds mu.
func (b *Heartbeat) isOutdated(incarnation string) bool {
	other, known := b.others[incarnation]
	if !known {
		return !b.removed[incarnation]
	}
	return other.Silent <= b.Expiry && !b.mayBeRunning(other)
}

// Alive reports whether another process made a claim, and may still be running. Unlike
// [Heartbeat.Ended], it doesn't wait to be sure of a silent process, because a worker that has just
// started must be able to list the unfinished jobs. A listing takes nothing over, so it also
// accepts a silence that was seen earlier.
func (b *Heartbeat) Alive(claim history.Claim) bool {
	if claim.Incarnation == b.Me.ID || b.Ended(claim, time.Time{}, time.Time{}) {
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
