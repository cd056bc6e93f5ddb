package engine

import (
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
)

// cache has recently used jobs, so that the next call for a job can start without a read. If the
// job has changed since, the call's append fails with a conflict.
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
	cacheTime  = 5 * time.Second // the job may have been deleted since
)

// take removes a job from the cache and returns it. It returns an empty job if there is none.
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
	for id := range k.jobs { // in random order
		if len(k.jobs) < cacheJobs && k.bytes+j.Size <= cacheBytes {
			break
		}
		k.remove(id)
	}
	k.jobs[j.ID] = cached{j, known, time.Now()}
	k.bytes += j.Size
}
