package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Heartbeat reports to the log that a worker is alive, and tracks the other workers. Workers use
// it only to choose which jobs to take over. An error delays a recovery; it never causes a
// duplicate. Set the exported fields before the first call.
type Heartbeat struct {
	Log      store.Store
	Me       store.Incarnation
	Named    bool          // the ID was configured, so no other running worker should have it
	Expiry   time.Duration // time without a heartbeat after which a worker counts as dead
	Logger   *slog.Logger
	Note     func() string             // returns the note for the other workers
	OnOthers func([]store.Incarnation) // receives the other running workers
	Soon     <-chan struct{}           // requests a heartbeat, to publish a new note

	mu        sync.Mutex
	others    map[string]store.Incarnation // by incarnation ID, from the last heartbeat
	removed   map[string]bool              // incarnations that the log no longer had
	sent      time.Time                    // start of the last successful heartbeat
	steady    time.Time                    // start of the current run of successful heartbeats
	opened    time.Time                    // end of the first successful heartbeat
	tried     time.Time                    // start of the last heartbeat, by the wall clock, which runs on while the machine is suspended
	duplicate bool                         // a duplicate worker ID was logged
	beating   sync.Mutex                   // serializes heartbeats
}

// Beat records that this worker is alive, or that it has closed.
func (b *Heartbeat) Beat(ctx context.Context, closed bool) error {
	b.beating.Lock()
	defer b.beating.Unlock()
	me, sent := b.Me, time.Now()
	me.Closed = closed
	me.Note = b.Note()
	b.mu.Lock()
	b.tried = sent.Round(0)
	b.mu.Unlock()
	all, err := b.Log.Heartbeat(ctx, me)
	b.mu.Lock()
	defer b.mu.Unlock()
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	if err != nil {
		b.steady = time.Time{}
		return err
	}
	if b.steady.IsZero() || sent.Sub(b.sent) > b.Expiry/2 {
		b.steady = sent
	}
	if b.opened.IsZero() {
		b.opened, b.removed = time.Now(), map[string]bool{}
	}
	b.OnOthers(slices.DeleteFunc(slices.Clone(all), func(other store.Incarnation) bool { return other.ID == b.Me.ID || other.Silent > b.Expiry }))
	b.others, b.sent = make(map[string]store.Incarnation, len(all)), sent
	for _, other := range all {
		if other.ID == b.Me.ID {
			continue
		}
		b.others[other.ID] = other
		if b.hasOwnID(other.Worker) && b.overlaps(other) && !b.duplicate {
			b.duplicate = true
			b.Logger.ErrorContext(ctx, "duplicate worker ID", "worker", b.Me.Worker, "hint", "set POD_NAME or Options.WorkerID")
		}
	}
	return nil
}

// hasOwnID reports whether a worker ID is this worker's, and no other running worker should have it.
func (b *Heartbeat) hasOwnID(worker string) bool { return b.Named && worker == b.Me.Worker }

// mayBeRunning reports whether another worker's last heartbeat is recent. The caller holds mu.
func (b *Heartbeat) mayBeRunning(other store.Incarnation) bool {
	return other.Silent+time.Since(b.sent) <= b.Expiry
}

// overlaps reports whether another incarnation sent a heartbeat after this one was
// opened. If it has the same worker ID, it is a duplicate and not the previous process.
func (b *Heartbeat) overlaps(other store.Incarnation) bool {
	return b.sent.Add(-other.Silent).After(b.opened.Add(2 * time.Second))
}

// Run sends heartbeats until stop is closed. It calls onSuccess after each successful one.
func (b *Heartbeat) Run(ctx context.Context, stop <-chan struct{}, onSuccess func(context.Context)) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(b.Expiry / 4):
		case <-b.Soon:
			time.Sleep(min(time.Second, b.Expiry/8)) // collect more changes
		}
		if b.try(ctx) {
			ctx, cancel := context.WithTimeout(ctx, b.Expiry/8)
			onSuccess(ctx)
			cancel()
		}
	}
}

// try sends a heartbeat, and reports whether the log took it.
func (b *Heartbeat) try(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(b.Expiry/4+time.Second, 10*time.Second))
	defer cancel()
	err := b.Beat(ctx, false)
	if err != nil && !errors.Is(err, store.ErrClosed) {
		b.Logger.WarnContext(ctx, "heartbeat failed", "error", err)
	}
	return err == nil
}

// Wake sends a heartbeat before a call if the last one is old, as after a serverless function
// was suspended between calls.
func (b *Heartbeat) Wake(ctx context.Context) {
	b.mu.Lock()
	silent := time.Now().Round(0).Sub(b.tried) > b.Expiry/2
	b.mu.Unlock()
	if silent {
		b.try(ctx)
	}
}

// Ended reports whether the worker process that made a claim has ended.
func (b *Heartbeat) Ended(claim history.Claim) bool {
	if claim.Incarnation == b.Me.ID {
		return false
	}
	begun := time.Now()
	b.mu.Lock()
	other, known := b.others[claim.Incarnation]
	opened := !known && !b.removed[claim.Incarnation]
	expired := known && other.Silent <= b.Expiry && other.Silent+time.Since(b.sent) > b.Expiry
	b.mu.Unlock()
	if opened || expired { // perhaps, since the last heartbeat
		b.try(context.Background())
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	other, known = b.others[claim.Incarnation]
	if !known && !b.sent.Before(begun) {
		b.removed[claim.Incarnation] = true
	}
	switch {
	case !known:
		return b.removed[claim.Incarnation]
	case b.hasOwnID(other.Worker) && !b.overlaps(other):
		return true // this worker's previous process
	}
	// After an outage of the log, every worker's heartbeat is old: wait for new ones.
	return other.Silent > b.Expiry && !b.steady.IsZero() && b.sent.Sub(b.steady) >= b.Expiry/2
}

// Alive reports whether another process with the given worker ID may be running.
func (b *Heartbeat) Alive(worker string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, other := range b.others {
		if other.Worker == worker && b.mayBeRunning(other) && !b.hasOwnID(worker) {
			return true
		}
	}
	return false
}

// Running returns the IDs of the other workers that may be running.
func (b *Heartbeat) Running() map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[string]bool{}
	for _, other := range b.others {
		if b.mayBeRunning(other) {
			all[other.Worker] = true
		}
	}
	return all
}
