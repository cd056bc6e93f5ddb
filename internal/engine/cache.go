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
}

const (
	cacheJobs  = 256
	cacheBytes = 32 << 20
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
		k.bytes -= c.job.Size
	}
	return c
}

// put adds a job to the cache, unless it is empty or too large.
func (k *cache) put(j *history.Job, known clock) {
	if j.Events == 0 || j.Size > cacheBytes/2 {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()

	if k.jobs == nil {
		k.jobs = map[string]cached{}
	}
	k.remove(j.ID)
	for id := range k.jobs { // Evict random entries until there is room.
		if len(k.jobs) < cacheJobs && k.bytes+j.Size <= cacheBytes {
			break
		}

		k.remove(id)
	}
	k.jobs[j.ID] = cached{j, known, time.Now()}
	k.bytes += j.Size
}
