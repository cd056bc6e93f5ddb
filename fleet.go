package intentlog

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/intentlog/intentlog/store"
)

// The workers of a log share each target's limits. Every heartbeat carries a note with the
// targets that the worker uses, and how long each is paused. Each worker takes an equal
// share of a limit, and all workers observe a pause. A wrong note can delay requests or
// exceed a limit; it never causes duplicates.

// fleetNote is the note of a heartbeat: the remaining pause of each target, in milliseconds.
type fleetNote map[string]int64

const (
	maxNoteTargets = 100             // targets in a note
	inUse          = 2 * time.Minute // how long a target counts as used after a request
)

// usage is how the other workers use a target.
type usage struct {
	workers int       // number of workers that use it
	until   time.Time // end of the longest pause
}

// note returns this worker's note.
func (all *services) note() string {
	all.mu.Lock()
	defer all.mu.Unlock()
	note := fleetNote{}
	for name, p := range all.limiters {
		if left, used := p.remainingPause(); used {
			note[name] = left.Milliseconds()
		}
	}
	if len(note) == 0 {
		return ""
	}
	longest := slices.SortedFunc(maps.Keys(note), func(a, b string) int {
		return cmp.Or(cmp.Compare(note[b], note[a]), cmp.Compare(a, b))
	})
	for _, name := range longest[min(len(longest), maxNoteTargets):] {
		delete(note, name)
	}
	text, _ := json.Marshal(note) // strings and numbers always encode
	return string(text)
}

// applyNotes applies the notes of the other running workers.
func (all *services) applyNotes(others []store.Incarnation) {
	fleet := map[string]usage{}
	for _, other := range others {
		var note fleetNote
		if other.Note == "" || json.Unmarshal([]byte(other.Note), &note) != nil {
			continue // a later version may use another format
		}
		for name, left := range note {
			u := fleet[name]
			u.workers++
			if until := time.Now().Add(time.Duration(left)*time.Millisecond - other.Silent); left > 0 && until.After(u.until) {
				u.until = until
			}
			fleet[name] = u
		}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.fleet = fleet
	for name, p := range all.limiters {
		p.share(fleet[name])
	}
}

// pausedTargets returns the targets that are paused for more than a second.
func (all *services) pausedTargets() (names []string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, p := range all.limiters {
		if left, _ := p.remainingPause(); left > time.Second && len(names) < 1000 {
			names = append(names, name)
		}
	}
	return names
}

// remainingPause returns the target's remaining pause, and whether to publish it in the note.
func (p *limiter) remainingPause() (left time.Duration, used bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.throttled || p.failed >= failuresToPause {
		left = max(0, time.Until(p.until))
	}
	bounded := p.of.parallel > 0 || p.rate != nil
	return left, left > 0 || bounded && !p.used.IsZero() && time.Since(p.used) < inUse
}

// share reduces the limits to this worker's share, and applies pauses of other workers.
func (p *limiter) share(u usage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Until(u.until) > 0 && u.until.After(p.until) {
		p.throttled, p.until = true, u.until
		p.pauses.Add(1)
	}
	workers := u.workers + 1
	if p.rate != nil {
		p.rate.SetLimit(rate.Limit(p.of.perSecond / float64(workers)))
		p.rate.SetBurst(max(1, int(p.of.perSecond)/workers))
	}
	if p.of.parallel == 0 {
		return
	}
	p.reserve = p.of.parallel - max(1, p.of.parallel/workers)
	for p.reserved < p.reserve && p.slots.TryAcquire(1) {
		p.reserved++
	}
	if p.reserved > p.reserve {
		p.slots.Release(int64(p.reserved - p.reserve))
		p.reserved = p.reserve
	}
}
