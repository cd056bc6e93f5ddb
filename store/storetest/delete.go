package storetest

import (
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

var deleteCases = []testCase{
	{"delete/ended_and_open_jobs", "Delete removes all events of the given jobs. It keeps open jobs and returns ErrJobOpen for them.", func(l *log) {
		for i := range 9 {
			l.put(fmt.Sprint("job-", i), 3, []store.Index{ended, active, never}[i%3])
		}
		must(l.workerStore().Delete(l.ctx, "job-0", "none"))
		l.checkDeleted("job-0")
		if err := l.workerStore().Delete(l.ctx, "job-1", "job-3", "none", "job-2"); !errors.Is(err, store.ErrJobOpen) {
			l.fail("Delete of open jobs returned %v", err)
		}
		l.checkDeleted("job-3")
	}},
	{"delete/job_ID_reused", "After Delete the history is empty, so that a new one starts with step 1.", func(l *log) {
		for range 3 {
			ends := []store.Head{l.put("job", 2, ended).end(), l.put("job", 2, ended).end()}
			must(l.workerStore().Delete(l.ctx, "job"))
			l.checkDeleted("job")
			l.checkConflicts("job", ends...)
			l.put("job", 2, ended)
			l.checkConflicts("job", ends...)
		}
	}},
	{"delete/concurrent_append", "Of a concurrent Delete and Append, only one succeeds.", func(l *log) {
		for i := range 30 {
			name := fmt.Sprint("job-", i)
			end := l.put(name, 2, ended).end()
			l.markDeleted(name, stored) // from here on the job may or may not exist
			var deleteErr error
			each(2, func(k int) {
				if k == i%2 {
					deleteErr = l.workerStore().Delete(l.ctx, name)
				} else {
					_ = l.try(l.ctx, l.st, l.batch(name, end, 1, active, false))
				}
			})
			if errors.Is(deleteErr, errors.ErrUnsupported) {
				must(deleteErr)
			}
			n := l.load(l.st, name).Events
			goneThoughRefused := n == 0 && errors.Is(deleteErr, store.ErrJobOpen)
			keptWrongly := n > 0 && (deleteErr == nil || n < end.Events)
			if goneThoughRefused || keptWrongly {
				l.fail("%s has %d events, want 0, 2 or 3, and Delete returned %v", name, n, deleteErr)
			}
			if n == 0 {
				l.markDeleted(name, deleted)
			}
		}
	}},
	{"delete/purge", "Purge removes a job even if it is open, and no other job.", func(l *log) {
		purger, ok := store.As[store.Purger](l.st)
		if !ok {
			must(errors.ErrUnsupported)
		}
		l.put("other", 2, active)
		for _, index := range []store.Index{active, never, ended} {
			end := l.put("job", 3, index).end()
			must(purger.Purge(l.ctx, "job"))
			l.checkDeleted("job")
			l.checkConflicts("job", end)
			l.auditIndex()
		}
		must(purger.Purge(l.ctx, "none"))
	}},
	{"delete/expire", "Expire deletes the jobs that ended more than age ago, and returns their number, or 0 if none are left.", func(l *log) {
		for i := range 12 {
			l.put(fmt.Sprint("job-", i), 2, []store.Index{ended, active, never, ended}[i%4])
		}
		const age = 10 * time.Millisecond
		time.Sleep(age + clockTick)
		early := get(l.workerStore().Expire(l.ctx, time.Hour))
		sum := 0
		for n := -1; n != 0; sum += n {
			n = get(l.workerStore().Expire(l.ctx, age))
		}
		if early != 0 || sum != 6 {
			l.fail("Expire deleted %d and then %d jobs, want 0 and 6", early, sum)
		}
		for i := 0; i < 12; i += 4 {
			l.checkDeleted(fmt.Sprint("job-", i))
			l.checkDeleted(fmt.Sprint("job-", i+3))
		}
	}},
}

// checkDeleted checks that a deleted job has no events, and that History.Deleted covers it.
func (l *log) checkDeleted(name string) {
	last := l.last(name).now
	l.markDeleted(name, deleted)
	for _, name := range []string{name, "never-seen"} {
		if h := l.load(l.st, name); h.Events != 0 || h.Deleted.Before(last) || h.Deleted.After(h.Now.Add(time.Minute)) {
			l.fail("after Delete, %s has %d events and Deleted %v, but its last event was at %v", name, h.Events, h.Deleted, last)
		}
	}
}

// markDeleted records in the ledger that a job was deleted, or, if now is stored, that it may have
// been.
func (l *log) markDeleted(name string, now outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := l.jobs[name]
	j.last = nil
	j.next = map[store.Head]*batch{}
	for _, b := range j.batches {
		if b.outcome == stored {
			b.outcome = now
		}
	}
}
