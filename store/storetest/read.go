package storetest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

// many is more than the page size or the LIMIT that a store is likely to have.
const many = 1100

var readCases = []testCase{
	{"load/unknown_job", "Load of a job without events returns a History with only Job and Now. Deleted is zero if no job was ever deleted.", func(l *log) {
		l.load(l.st, "none")
		loads := []func(context.Context, string) (store.History, error){l.st.Load}
		if st := l.workerStore(); st != nil {
			loads = append(loads, st.View)
		}
		for range 2 {
			for _, load := range loads {
				if h := get(load(l.ctx, "none")); h.Head != (store.Head{}) || len(h.Records) != 0 || !h.Deleted.IsZero() {
					l.fail("a job without events has the history %+v", h)
				}
			}
			l.put("other", 1, ended)
		}
	}},
	{"load/other_process", "Load returns every event that any process has appended before the call.", func(l *log) {
		for i := range 30 {
			err := l.try(l.ctx, l.handle(i), l.batch("job", l.last("job").end(), 1+i%2, active, false))
			if errors.Is(err, store.ErrConflict) && l.last("job").after.Events > 0 {
				l.put("job", 1, active) // an earlier append in doubt was stored late
			}
			l.load(l.handle(i+1), "job")
		}
	}},
	{"load/failure", "A Load or Scan that fails returns an error, never an empty or shorter result.", func(l *log) {
		b := l.put("job", 3, active)
		canceled, cancel := context.WithCancel(l.ctx)
		cancel()
		expired, cancel := context.WithTimeout(l.ctx, 0)
		defer cancel()

		for _, ctx := range []context.Context{canceled, expired} {
			if h, err := l.st.Load(ctx, "job"); err == nil {
				l.checkHistory(&h, "job", b)
			}

			var end store.Head
			err := l.st.Scan(ctx, false, func(h store.History) error {
				end = h.Head
				return nil
			})
			if err == nil && end != b.end() {
				l.fail("with a context that has ended, Scan returned neither the job nor an error")
			}
		}
	}},
	{"load/current_time", "History.Now is the time of the Load or the Scan, by the clock that gives the commit times.", func(l *log) {
		const wait = 100 * time.Millisecond
		l.put("job", 1, active)
		for method, read := range map[string]func() store.History{
			"Load":                   func() store.History { return l.load(l.st, "job") },
			"Load of an unknown job": func() store.History { return l.load(l.st, "none") },
			"Scan":                   func() store.History { return l.scan(false)["job"] },
		} {
			before := l.put("job", 1, active).now
			time.Sleep(wait)
			now := read().Now
			after := l.put("job", 1, active).now
			if now.Before(before.Add(wait/2)) || now.After(after.Add(time.Second)) {
				l.fail("%s returned the time %v, but it ran %v after %v, and before %v", method, now, wait, before, after)
			}
		}
	}},
	{"load/long_history", "Load and Scan return every event of a job, however many there are.", func(l *log) {
		for l.last("job").end().Events < many {
			l.put("job", store.MaxEvents, active)
		}
	}},
	{"scan/every_state", "A job is open unless the state of its last append is Ended, even if it has ended before.", func(l *log) {
		for _, state := range []store.State{store.Active, store.Held, store.Waiting, store.Pending} {
			for _, wait := range []time.Duration{0, store.Never} {
				index := store.Index{State: state, Wait: wait}
				l.put(fmt.Sprint(state, "-", int64(wait)), 1, index)
				l.put("reopened", 1, ended)
				l.put("reopened", 1, index)
				l.scan(false)
			}
		}
	}},
	{"scan/many_jobs", "Scan visits every job, however many there are.", func(l *log) {
		eachOfMany(many, func(i int) { l.put(fmt.Sprint("job-", i), 1+i%3, active) })
	}},
	{"scan/open_or_all", "Scan calls fn with the history of each open job, or of every job if all is true.", func(l *log) {
		for i := range 24 {
			l.put(fmt.Sprint("job-", i%9), 1+i%4, []store.Index{active, ended, never, soon}[i%4])
			l.scan(i%2 == 0)
		}
	}},
	{"scan/snapshot", "Scan returns a consistent snapshot, taken after the call started.", func(l *log) {
		const jobs = 6 // appended to in turn, so that their numbers of events differ by at most one
		readDuringWrites(25, func() {
			for k := range jobs {
				l.put(fmt.Sprint("job-", k), 1, active)
			}
		}, func() {
			seen := l.scan(true)
			first := seen["job-0"].Events
			before := seen["job-0"].Events
			for k := range jobs {
				n := seen[fmt.Sprint("job-", k)].Events
				if n > before || n < first-1 {
					l.fail("Scan returned job-%d with %d events and job-0 with %d, which is not a consistent snapshot", k, n, first)
				}
				before = n
			}
		})
	}},
	{"scan/stopped_early", "If fn returns an error, Scan stops and returns it unchanged. Scan returns nil only after the last job.", func(l *log) {
		const jobs = 5
		for i := range jobs {
			l.put(fmt.Sprint("job-", i), 2, active)
		}
		for stop := 1; stop <= jobs; stop++ {
			ctx, cancel := context.WithCancel(l.ctx)
			defer cancel()
			for _, mine := range []error{errors.New("stop here"), nil} {
				n := 0
				err := l.st.Scan(ctx, true, func(store.History) error {
					n++
					if n < stop {
						return nil
					}
					if mine == nil {
						cancel()
					}
					return mine
				})
				ignoredStop := mine != nil && (err != mine || n != stop)
				if endedEarly := err == nil && n != jobs; ignoredStop || endedEarly {
					l.fail("Scan, stopped at job %d of %d, continued to job %d and returned %v", stop, jobs, n, err)
				}
			}
		}
	}},
}

var viewCases = []testCase{
	{"view/other_process", "View returns complete appends, and soon those of other processes.", func(l *log) {
		view := func(st store.Store, known *batch) store.Head {
			h := get(st.(store.WorkerStore).View(l.ctx, "job"))
			l.checkHistory(&h, "job", known)
			return h.Head
		}
		for range 5 {
			b := l.put("job", 3, active)
			view(l.st, b)
			l.await("View returns the events in another process", func() bool { return view(l.handle(1), nil) == b.end() })
		}
	}},
}
