package storetest

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/intentlog/intentlog/store"
)

var dueCases = []testCase{
	{"due/due_jobs", "Due returns the open jobs that are due, and postpones each of them by lease.", func(l *log) {
		held := store.Index{State: store.Held, Target: "bank", Reason: "r", Worker: "w"}
		for i := range 35 {
			l.put(fmt.Sprint("job-", i), 1, []store.Index{soon, held, active, never, ended}[i%5])
		}
		l.due(3, dueNow)
	}},
	{"due/wait_and_lease", "A job is due after its Wait, and again after each lease.", func(l *log) {
		const wait = 150 * time.Millisecond
		begun := time.Now() // the wait starts after this time
		l.put("job", 1, store.Index{Wait: wait})
		for range 3 {
			var asked time.Time
			l.await("the job is due", func() bool {
				asked = time.Now()
				return len(get(l.workerStore().Due(l.ctx, store.Enqueued, 9, wait, nil))) > 0
			})
			if elapsed := time.Since(begun); elapsed < wait-clockTick {
				l.fail("a job was due after %v, want %v", elapsed, wait)
			}
			begun = asked
		}
	}},
	{"due/concurrent_workers", "Due usually returns a job to one worker only, and never loses one.", func(l *log) {
		const jobs = 60
		each(jobs, func(i int) { l.put(fmt.Sprint("job-", i), 1, soon) })
		var mu sync.Mutex
		seen := map[string]bool{}
		times := 0
		each(8, func(int) {
			l.await("Due has returned all jobs", func() bool {
				page := get(l.workerStore().Due(l.ctx, store.Enqueued, 5, time.Hour, nil))
				mu.Lock()
				defer mu.Unlock()
				for _, e := range page {
					seen[e.Job] = true
					times++
				}
				return len(seen) == jobs
			})
		})
		if times > jobs*3/2 {
			l.fail("Due returned %d jobs %d times", jobs, times)
		}
	}},
	{"due/other_process", "Due returns jobs that another process has appended to.", func(l *log) {
		for i := range 5 {
			end := l.put("job", 1+i%2, soon).end()
			l.await("Due returns the job in another process", func() bool {
				jobs := get(l.handle(1).(store.WorkerStore).Due(l.ctx, store.Enqueued, 9, time.Hour, nil))
				return len(jobs) == 1 && jobs[0].Events == end.Events && jobs[0].Target == soon.Target
			})
		}
	}},
	{"due/oldest_first", "Due returns the jobs that have been due longest first, or nearly so.", func(l *log) {
		for i := range 60 {
			l.put(fmt.Sprintf("job-%02d", 99-i), 1, soon)
			if i < 10 {
				time.Sleep(2 * time.Millisecond)
				continue
			}
			if got := get(l.workerStore().Due(l.ctx, store.Enqueued, 1, time.Hour, nil)); len(got) == 1 && got[0].Job == "job-99" {
				return
			}
		}
		l.fail("50 calls of Due did not return the job that had been due longest")
	}},
	{"due/queues", "Due returns only the jobs of the queue that it is asked for.", func(l *log) {
		for i, index := range []store.Index{
			{}, {Worker: "w"}, {Reason: "r"}, {State: store.Held}, {State: store.Held, Worker: "w", Reason: "r"}, {State: store.Waiting}, {State: store.Pending},
		} {
			l.put(fmt.Sprint("job-", i), 1, index)
			index.Target = "bank"
			l.put(fmt.Sprint("bank-", i), 1, index)
		}
		l.due(3, func(e store.Entry) bool { return e.Target == "" }, "bank")
		l.due(3, func(e store.Entry) bool { return e.Target == "bank" })
	}},
	{"due/no_room", "Due leaves out jobs whose target has no room.", func(l *log) {
		for i := range 12 {
			l.put(fmt.Sprint("job-", i), 1, store.Index{Target: fmt.Sprint("t", i%4)})
		}
		l.put("later", 1, store.Index{Target: "t0", Wait: time.Hour})
		l.due(2, func(e store.Entry) bool { return dueNow(e) && (e.Target == "t0" || e.Target == "t2") }, "t1", "t3", "t9")
		l.due(100, func(e store.Entry) bool { return e.Target == "t1" || e.Target == "t3" })
	}},
	{"due/some_room", "Due returns no more jobs of a target than it has room for, and fills the page with others.", func(l *log) {
		for i := range 20 {
			l.put(fmt.Sprint("job-", i), 1, store.Index{Target: fmt.Sprint("t", i/5)})
		}

		room := map[string]int{"t0": 1, "t1": 0, "t2": 2}
		l.await("Due returns all that there is room for", func() bool {
			got := map[string]int{"t1": 0}
			for _, e := range get(l.workerStore().Due(l.ctx, store.Enqueued, 9, 0, room)) {
				got[e.Target]++
			}
			return maps.Equal(got, map[string]int{"t0": 1, "t1": 0, "t2": 2, "t3": 5})
		})
	}},
	{"due/after_append", "Append sets when the job is due.", func(l *log) {
		for _, index := range []store.Index{soon, soon, never, soon, active, ended, soon, ended} {
			l.put("job", 1, index)
			l.due(9, dueNow)
		}
	}},
	{"postpone/event_count", "Postpone changes an open job only if it still has the given number of events.", func(l *log) {
		for i, index := range []store.Index{soon, soon, active, active, ended, never} {
			l.put(fmt.Sprint("job-", i), 2, index)
		}
		for _, p := range []struct {
			job    string
			events int32
			wait   time.Duration
		}{
			{"job-0", 2, time.Hour},
			{"job-1", 1, time.Hour},
			{"job-1", 3, time.Hour},
			{"job-2", 2, 0},
			{"job-3", 1, 0},
			{"job-3", 3, 0},
			{"job-4", 2, 0},
			{"none", 0, 0},
		} {
			must(l.workerStore().Postpone(l.ctx, p.job, p.events, p.wait))
		}
		l.due(9, func(e store.Entry) bool { return e.Job == "job-1" || e.Job == "job-2" })
	}},
	{"postpone/negative_wait", "A negative wait puts a job ahead of those that have fallen due since.", func(l *log) {
		for i := range 5 {
			l.put(fmt.Sprint("job-", i), 1, soon)
		}
		must(l.workerStore().Postpone(l.ctx, "job-3", 1, -time.Minute))
		must(l.workerStore().Postpone(l.ctx, "job-4", 1, -time.Millisecond))

		if got := get(l.workerStore().Due(l.ctx, store.Enqueued, 1, time.Hour, nil)); len(got) != 1 || got[0].Job != "job-3" {
			l.fail("Due returned %+v, want job-3", got)
		}
		l.due(9, func(e store.Entry) bool { return e.Job != "job-3" })
	}},
}

// dueNow matches jobs that are due immediately.
func dueNow(e store.Entry) bool { return e.Wait == 0 }

// due calls Due until it has returned exactly the matching jobs, each of them once and from its own
// queue. The targets in skip have no room.
func (l *log) due(limit int, choose func(store.Entry) bool, skip ...string) {
	room := map[string]int{}
	for _, target := range skip {
		room[target] = 0
	}

	for _, queue := range []store.Queue{store.Enqueued, store.Retries, store.Polls} {
		want := map[string]store.Entry{}
		for _, e := range l.expected(func(e store.Entry) bool { return e.Queue() == queue && choose(e) }) {
			want[e.Job] = e
		}

		l.await("Due has returned all jobs that are due", func() bool {
			got := get(l.workerStore().Due(l.ctx, queue, limit, time.Hour, room))
			if len(got) > limit {
				l.fail("Due returned %d jobs, limit %d", len(got), limit)
			}

			for _, e := range got {
				w, due := want[e.Job]
				if !due {
					l.fail("Due returned %+v from queue %d, but it is not due there, or was returned before", e, queue)
				}
				l.checkEntries([]store.Entry{e}, []store.Entry{w})
				delete(want, e.Job)
			}
			return len(got)+len(want) == 0
		})
	}
}
