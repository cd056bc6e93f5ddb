package storetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/store"
)

// The index entries of most cases.
var (
	active = store.Index{Worker: "worker-1", Target: "bank", Wait: time.Hour}
	soon   = store.Index{Target: "bank"}
	never  = store.Index{State: store.Waiting, Wait: store.Never}
	ended  = store.Index{State: store.Ended}
)

// The ledger checks each append and each history, so most cases have no checks of their own.
var appendCases = []testCase{
	{"append/acknowledged", "When Append returns, the events are visible to every later Load, with the returned commit time.", func(l *log) {
		for i := range 12 {
			b := l.put(fmt.Sprint("job-", i%3), 1+i%5, active)
			if h := l.load(l.st, b.job); h.Now.Sub(b.now).Abs() > time.Minute {
				l.fail("an event committed at %v was read at %v", b.now, h.Now)
			}
		}
	}},
	{"append/stale_head", "Append returns ErrConflict if the history ends elsewhere. The events are never stored.", func(l *log) {
		ends := []store.Head{{Events: 1, Last: "job/1.00000000-0000-4000-8000-000000000000/1"}}
		l.checkConflicts("job", ends...)
		ends = append(ends, store.Head{})
		for _, index := range []store.Index{active, ended, active} {
			b := l.put("job", 2, index)
			l.checkConflicts("job", ends...)
			ends = append(ends, b.end(), store.Head{Events: b.after.Events + 1, Last: b.events[0].EventID})
		}
	}},
	{"append/wrong_last_event", "Append compares the ID of the last event, not only the number of events.", func(l *log) {
		for _, index := range []store.Index{active, ended} {
			end := l.put("job", 2, index).end()
			l.checkConflicts("job", store.Head{Events: end.Events, Last: end.Last + "1"}, store.Head{Events: end.Events}, store.Head{Events: end.Events + 1, Last: end.Last})
		}
	}},
	{"append/concurrent_writers", "Append accepts events only if the history has not changed since the writer read it.", func(l *log) {
		for round := range 15 {
			end := l.last("job").end()
			each(8, func(i int) { // the first writer continues its call, the others claim the job
				_ = l.try(l.ctx, l.handle(i), l.batch("job", end, 1+(i+round)%3, active, i == 0))
			})
			l.put("job", 1, active)
		}
	}},
	{"append/concurrent_first_writers", "Of several appends that would start the same job, only one is stored.", func(l *log) {
		for round := range 10 {
			each(4, func(i int) {
				_ = l.try(l.ctx, l.handle(i), l.batch(fmt.Sprint("job-", round), store.Head{}, 1+i%2, active, false))
			})
		}
	}},
	{"append/job_IDs", "Job IDs have up to 200 bytes, and are equal only if all their bytes are.", func(l *log) {
		long := strings.Repeat("x", 199)
		for range 2 {
			for _, name := range []string{"a_b", "A_B", "a-b", "a_b/c", "1", "01", long + "a", long + "b"} {
				l.put(name, 2, active)
			}
		}
	}},
	{"append/commit_time", "CommitMS is the store's time at the commit, in Unix milliseconds.", func(l *log) {
		const wait = 20 * time.Millisecond
		before := l.put("job", 1, active)
		for range 3 {
			time.Sleep(wait)
			b := l.put("job", 1, active)
			switch {
			case time.Since(b.now).Abs() > 10*time.Minute:
				l.fail("an append at %v has the commit time %v: check the unit and the time zone", time.Now(), b.now)
			case b.now.Sub(before.now) < wait/4:
				l.fail("two appends that were %v apart have the commit times %v and %v", wait, before.now, b.now)
			}
			before = b
		}
	}},
	{"append/atomic", "Append stores either all of the events or none. Readers never see a part of them.", func(l *log) {
		readDuringWrites(20, func() { l.put("job", 7, active) }, func() { l.load(l.st, "job") })
	}},
	{"append/conflict_on_other_job", "A conflict on one job doesn't fail appends to other jobs, even if the store groups appends.", func(l *log) {
		l.put("busy", 1, active)
		var failed atomic.Int32
		each(16, func(i int) {
			name := fmt.Sprint("job-", i)
			for range 8 {
				if i%4 == 0 {
					l.checkConflicts("busy", store.Head{})
				} else if l.try(l.ctx, l.st, l.batch(name, l.last(name).end(), 2, active, false)) != nil {
					failed.Add(1)
					l.put(name, 1, active)
				}
			}
		})
		if failed.Load() > 48 {
			l.fail("%d of 96 appends failed during conflicts on another job", failed.Load())
		}
	}},
	{"append/no_events", "Without events, Append only reports whether the history ends at after, and returns the time.", func(l *log) {
		held := store.Index{State: store.Held, Target: "other", Reason: "why", Wait: store.Never}
		for _, index := range []store.Index{active, ended} {
			l.put("job", 1, index)
			for _, name := range []string{"none", "job"} {
				end := l.last(name).end()
				if now := get(l.st.Append(l.ctx, name, end, nil, held)); now.IsZero() {
					l.fail("an empty append to %s returned no time", name)
				}
				end.Events++
				if _, err := l.st.Append(l.ctx, name, end, nil, held); !errors.Is(err, store.ErrConflict) {
					l.fail("an empty append to %s, which does not end at %v, returned %v", name, end, err)
				}
			}
			l.scan(false)
			l.auditIndex()
		}
	}},
	{"append/canceled", "After any error except ErrConflict, either all of the events may be stored or none. Load shows which.", func(l *log) {
		each(8, func(i int) {
			name := fmt.Sprint("job-", i)
			for k := range 10 {
				ctx, cancel := context.WithCancel(l.ctx)
				if k%4 == 0 {
					cancel()
				}
				go cancel()
				b := l.batch(name, l.last(name).end(), 1+k%3, active, false)
				if l.try(ctx, l.st, b) == nil {
					continue
				}
				l.load(l.st, name)
				there := l.last(name) == b
				if err := l.try(l.ctx, l.st, b); there && err == nil {
					l.fail("events of %s were stored twice", name)
				}
				l.put(name, 1, active)
			}
		})
	}},
	{"append/round_trip", "Load returns events unchanged, with up to MaxDetail bytes of detail.", func(l *log) {
		l.put("many", store.MaxEvents, active)
		for _, detail := range []string{
			"", " ", "\x00 a NUL \x00", "a\r\nb\n", `{"é":"日本語 🧾","q":"'\"\\"}`, "\ufeff\u2028\ufffd", `\x00 \N NULL`,
			strings.Repeat("0123456789abcdef", store.MaxDetail/16),
		} {
			for try, err := 0, store.ErrTooLarge; err != nil; try++ {
				b := l.batch("job", l.last("job").end(), 3, active, false)
				e := &b.events[1]
				e.Type = store.ActionRequested
				e.ActionID = strings.Repeat("j", 200) + "/" + strings.Repeat("act:1_.-Az", 10) // as long as possible
				e.PayloadDigest = strings.Repeat("0f", 32)
				e.Detail = detail
				e.EmittedAtMS = math.MaxInt64
				b.events[2].EmittedAtMS = math.MinInt64
				err = l.try(l.ctx, l.st, b)
				if try > 20 {
					l.fail("a detail of %d bytes, %.20q: %w", len(detail), detail, err)
				}
				l.load(l.st, "job")
			}
		}
	}},
	{"append/invalid_events", "Append rejects the events that CheckAppend rejects.", func(l *log) {
		l.put("job", 2, active)
		for what, corrupt := range map[string]func(b *batch){
			"a gap":               func(b *batch) { b.events[1].Step++ },
			"another job's event": func(b *batch) { b.events[1].JobID = "other" },
			"too large a detail":  func(b *batch) { b.events[1].Detail = strings.Repeat("x", store.MaxDetail+1) },
			"too many events":     func(b *batch) { *b = *l.batch("job", b.after, store.MaxEvents+1, active, false) },
		} {
			b := l.batch("job", l.last("job").end(), 2, active, false)
			corrupt(b)
			if _, err := l.st.Append(l.ctx, "job", b.after, b.events, active); err == nil {
				l.fail("an append with %s was stored", what)
			}
		}
	}},
}

// checkConflicts appends at ends that the job's history does not have, and expects conflicts.
func (l *log) checkConflicts(name string, ends ...store.Head) {
	for _, end := range ends {
		for try, err := 0, error(nil); !errors.Is(err, store.ErrConflict); try++ {
			err = l.try(l.ctx, l.st, l.batch(name, end, 2, active, false))
			if err == nil || try > 20 {
				l.fail("an append to %s after %v returned %v, but the history ends at %v", name, end, err, l.last(name).end())
			}
		}
	}
}
