package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// rng decides which faults occur. None occur once calm is set.
type rng struct {
	mu   sync.Mutex
	rand *rand.Rand
	calm bool
}

// intN returns a number in [0, limit).
func (r *rng) intN(limit int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rand.IntN(limit)
}

// chance returns true with probability 1/in.
func (r *rng) chance(in int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.calm && r.rand.IntN(in) == 0
}

// upTo returns a duration in (0, d].
func (r *rng) upTo(d time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Duration(1 + r.rand.Int64N(int64(d)))
}

// sleep waits for a random time, rarely up to limit. It always sleeps, so that each
// step of a process has its own timestamp.
func (r *rng) sleep(limit time.Duration) {
	if !r.chance(4) {
		limit = time.Millisecond
	}
	time.Sleep(r.upTo(limit))
}

func (r *rng) stopFaults() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calm = true
}

// log is the store that all processes share. It keeps track of retries and stops.
type log struct {
	*rng
	truth *memstore.Store
	// partial lets a part of a late append be stored. That happens in stores such as
	// Fluss, which accept every append and validate each event when it is read.
	partial bool

	mu      sync.Mutex
	allowed map[string]int  // requests beyond the first, by action
	stops   map[string]bool // the actions that were stopped, and whether that still holds
}

// append stores events as they arrive.
func (l *log) append(job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, err := l.truth.Append(context.Background(), job, after, events, x)
	if err != nil {
		return now, err
	}
	for i := range events {
		var r history.Resolution
		if events[i].Type == store.HoldResolved && json.Unmarshal([]byte(events[i].Detail), &r) == nil {
			l.noteDecision(events[i].ActionID, r)
		}
	}
	return now, nil
}

func (l *log) noteDecision(action string, r history.Resolution) {
	if r.Decision == history.Retry && r.By != history.ByLookup {
		l.allowed[action]++
	}

	switch {
	case r.Decision == history.Stop:
		l.stops[action] = true
	case r.Decision == history.Retry && r.By == "ada" && l.stops[action]:
		l.stops[action] = false
	}
}

// stopOf reports whether an action is stopped, and whether it ever was.
func (l *log) stopOf(action string) (isStopped, wasEver bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isStopped, wasEver = l.stops[action]
	return isStopped, wasEver
}

// retries returns the number of retries that were allowed for an action.
func (l *log) retries(action string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.allowed[action]
}

// appendLate stores the events of a late append that are still valid.
func (l *log) appendLate(job string, after store.Head, events []store.Event, x store.Index) {
	if _, err := l.append(job, after, events, x); err == nil || !l.partial {
		return
	}
	claim := func(e *store.Event) string { return e.EventID[:strings.LastIndexByte(e.EventID, '/')] }
	for i := range events {
		h, err := l.truth.Load(context.Background(), job)
		if n := len(h.Records); err == nil && n > 0 && (events[i].Type == store.Started || claim(&events[i]) == claim(&h.Records[n-1].Event)) {
			_, _ = l.append(job, h.Head, events[i:i+1], x)
		}
	}
}

var errNoResponse = errors.New("no response from the log")

// handle is one process's connection to the log.
type handle struct {
	store.WorkerStore
	log   *log
	over  chan struct{} // closed when the run ends
	dies  bool          // the process crashes at a random step
	mu    sync.Mutex
	dead  bool
	views map[string]jobView
	slow  time.Time // when the last slow answer arrived
}

// jobView is a process's latest complete view of a job.
type jobView struct {
	head  store.Head
	at    time.Time
	shown int32 // the most events that the process has seen

	// When the process last stored events that may grant a request, by the log's clock and by its own.
	wrote, wroteAt time.Time
}

func newHandle(l *log, over chan struct{}, dies bool) *handle {
	return &handle{WorkerStore: l.truth.Reopen(), log: l, over: over, dies: dies, views: map[string]jobView{}}
}

// step may freeze the process, for a while or forever.
func (h *handle) step() error {
	h.log.sleep(20 * time.Second)
	h.mu.Lock()
	h.dead = h.dead || (h.dies && h.log.chance(40))
	dead := h.dead
	h.mu.Unlock()
	if dead {
		<-h.over
		return store.ErrClosed
	}
	return nil
}

// noteAnswer notes the end of a call that began at the given time.
func (h *handle) noteAnswer(begun time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(begun) > time.Second/2 {
		h.slow = time.Now()
	}
}

func (h *handle) wasSlowSince(t time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.slow.After(t)
}

func (h *handle) noteWrite(job string, committed time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.views[job]
	l.wrote = committed
	l.wroteAt = time.Now()
	h.views[job] = l
}

// kill makes the process stop at its next step.
func (h *handle) kill() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dead = true
}

func (h *handle) saw(job string, head store.Head, complete bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.views[job]
	l.shown = max(l.shown, head.Events)
	if complete {
		l.head = head
		l.at = time.Now()
	}
	h.views[job] = l
}

func (h *handle) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (now time.Time, err error) {
	defer h.noteAnswer(time.Now())
	if err := h.step(); err != nil {
		return now, err
	}
	events = slices.Clone(events)
	switch {
	case len(events) == 0:
	case h.log.chance(12):
		return now, errNoResponse
	case h.log.chance(12):
		late := h.log.upTo(store.MaxAppendDelay / 2)
		go func() {
			time.Sleep(late)
			h.log.appendLate(job, after, events, x)
		}()
		return now, errNoResponse
	}
	now, err = h.log.append(job, after, events, x)
	if err == nil && len(events) > 0 && events[0].Type != store.ActionRequested { // An Enqueue claims nothing.
		h.noteWrite(job, now)
	}
	if again := h.step(); again != nil || h.log.chance(12) {
		return time.Time{}, errors.Join(again, errNoResponse)
	}
	if err == nil {
		if n := len(events); n > 0 {
			after = store.Head{Events: events[n-1].Step, Last: events[n-1].EventID}
		}
		h.saw(job, after, true)
	}
	return now, err
}

func (h *handle) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	if err := h.step(); err != nil {
		return err
	}
	return errors.Join(h.WorkerStore.Scan(ctx, all, fn), h.step())
}

func (h *handle) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	if err := h.step(); err != nil {
		return nil, err
	}
	return h.WorkerStore.Due(ctx, queue, limit, lease, room)
}

// Heartbeat takes no time, since workers hold a lock meanwhile.
func (h *handle) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	h.mu.Lock()
	dead := h.dead
	h.mu.Unlock()
	if dead || h.log.chance(4) {
		return nil, errNoResponse
	}
	return h.WorkerStore.Heartbeat(ctx, me)
}

func (h *handle) Load(ctx context.Context, job string) (store.History, error) {
	return h.read(ctx, job, true)
}

// View may miss what others have appended, but never what the process has seen before.
func (h *handle) View(ctx context.Context, job string) (store.History, error) {
	return h.read(ctx, job, false)
}

func (h *handle) read(ctx context.Context, job string, complete bool) (got store.History, err error) {
	defer h.noteAnswer(time.Now())
	if err := h.step(); err != nil {
		return got, err
	}
	if h.log.chance(20) {
		return got, errNoResponse
	}
	got, err = h.WorkerStore.Load(ctx, job)
	if err != nil {
		return got, err
	}
	h.mu.Lock()
	shown := h.views[job].shown
	h.mu.Unlock()
	if !complete && got.Events > shown && h.log.chance(2) {
		got.Events = shown + int32(h.log.intN(int(got.Events-shown)))
		got.Records = got.Records[:got.Events]
		got.Last = ""
		if got.Events > 0 {
			got.Last = got.Records[got.Events-1].EventID
		}
	}
	if err := h.step(); err != nil {
		return got, err
	}
	h.saw(job, got.Head, complete)
	return got, nil
}

func (r *rng) isCalm() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calm
}
