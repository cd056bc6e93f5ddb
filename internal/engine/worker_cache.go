package engine

import (
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
)

// cache keeps recently used jobs, so that the next call for a job can start without reading it. A
// stale entry is harmless: [transact] finds out, and reads the job.
type cache struct {
	mu    sync.Mutex
	jobs  map[string]cached
	bytes int
}

type cached struct {
	job   *history.Job
	clock clock
	at    time.Time
	bytes int // the job's share of cache.bytes
}

const (
	cacheJobs  = 256
	cacheBytes = 32 << 20
	largeJob   = 1 << 20
	cacheTime  = 5 * time.Second // short, because the job may be deleted in the meantime
)

// take removes a job from the cache and returns it. If the job isn't cached, take returns an empty
// one.
func (k *cache) take(id string) (*history.Job, clock) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c := k.remove(id); time.Since(c.at) < cacheTime {
		return c.job, c.clock
	}
	return &history.Job{ID: id}, clock{}
}

func (k *cache) remove(id string) cached {
	c, ok := k.jobs[id]
	if ok {
		delete(k.jobs, id)
		k.bytes -= c.bytes
	}
	return c
}

// takeFor is like take, but returns nil if the call is about an action whose bodies were shed, so
// that the job must be read.
func (k *cache) takeFor(id, action string) (*history.Job, clock) {
	j, known := k.take(id)
	if a := j.Action(action); a != nil && a.IsShed {
		return nil, known
	}
	return j, known
}

// put adds a job to the cache, unless it is empty.
//
// A large job that doesn't fit loses its bodies, which a call for a new action doesn't need. But if
// the call was a repeat, the next one probably is too, as when an agent starts over after a crash.
// The job then stays whole however large it is, because each call would otherwise read all of it.
func (k *cache) put(j *history.Job, known clock, wasRepeat bool) {
	if j.Events == 0 {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()

	if k.jobs == nil {
		k.jobs = map[string]cached{}
	}
	k.remove(j.ID)
	if !wasRepeat && j.Size > largeJob && k.bytes+j.Size > cacheBytes {
		j.Shed()
	}

	// At most two jobs exceed their share, and a timer keeps an idle process from holding on to them.
	share := min(j.Size, cacheBytes/2)
	if j.Size > share {
		time.AfterFunc(cacheTime, k.removeExpired)
	}

	for id := range k.jobs { // Evict random entries until there is room.
		if len(k.jobs) < cacheJobs && k.bytes+share <= cacheBytes {
			break
		}

		k.remove(id)
	}
	k.jobs[j.ID] = cached{j, known, time.Now(), share}
	k.bytes += share
}

func (k *cache) removeExpired() {
	k.mu.Lock()
	defer k.mu.Unlock()

	for id, c := range k.jobs {
		if time.Since(c.at) >= cacheTime {
			k.remove(id)
		}
	}
}
