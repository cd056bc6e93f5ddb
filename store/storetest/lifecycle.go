package storetest

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/store"
)

var heartbeatCases = []testCase{
	{"heartbeat/other_incarnations", "Heartbeat returns the other processes that have not ended.", func(l *log) {
		open := map[string]store.Incarnation{}
		lastSeen := map[string]time.Time{}
		for _, id := range []string{"1", "2", "1", "3", "-2", "1", "3", "-1", "3", "-4", "3"} {
			me := store.Incarnation{Worker: "worker", ID: "incarnation" + id} // the same worker ID, by mistake
			if id[0] == '-' {
				me.ID = "incarnation" + id[1:]
				me.Closed = true
			}
			asked := time.Now()
			others := get(l.workerStore().Heartbeat(l.ctx, me))
			delete(open, me.ID)
			for _, o := range others {
				silent := o.Silent
				o.Silent = 0
				o.Locked = false // only some stores can tell
				if off := silent - asked.Sub(lastSeen[o.ID]); o != open[o.ID] || off < -clockTick || off > maxDelay {
					l.fail("Heartbeat of %s returned %+v, silent for %v (off by %v), want one of %+v", me.ID, o, silent, off, open)
				}
			}
			if len(others) != len(open) {
				l.fail("Heartbeat of %s returned %+v, want %+v", me.ID, others, open)
			}
			if !me.Closed {
				open[me.ID] = me
				lastSeen[me.ID] = time.Now()
			}
			time.Sleep(15 * time.Millisecond)
		}
	}},
}

var lifecycleCases = []testCase{
	{"close/later_calls", "Every call after Close returns ErrClosed.", func(l *log) {
		end := l.put("job", 3, active).end()
		l.close()
		second := func(_ any, err error) error { return err }
		results := map[string]error{
			"Load":            second(l.st.Load(l.ctx, "job")),
			"Append":          l.try(l.ctx, l.st, l.batch("job", end, 1, active, false)),
			"an empty Append": second(l.st.Append(l.ctx, "job", end, nil, active)),
			"Scan":            l.st.Scan(l.ctx, true, func(store.History) error { return nil }),
		}
		if st := l.workerStore(); st != nil {
			maps.Copy(results, map[string]error{
				"View":      second(st.View(l.ctx, "job")),
				"Due":       second(st.Due(l.ctx, store.Enqueued, 1, time.Hour, nil)),
				"Postpone":  st.Postpone(l.ctx, "job", 3, time.Hour),
				"List":      second(st.List(l.ctx, store.Filter{})),
				"Count":     second(st.Count(l.ctx, store.Filter{})),
				"Delete":    st.Delete(l.ctx, "job"),
				"Expire":    second(st.Expire(l.ctx, time.Hour)),
				"Heartbeat": second(st.Heartbeat(l.ctx, store.Incarnation{Worker: "w", ID: "i"})),
			})
		}
		for name, err := range results {
			if !errors.Is(err, store.ErrClosed) && !errors.Is(err, errors.ErrUnsupported) {
				l.fail("after Close, %s returned %v", name, err)
			}
		}
		if err := l.st.Close(); err != nil && !errors.Is(err, store.ErrClosed) {
			l.fail("a second Close returned %v", err)
		}
		l.reopen()
	}},
	{"close/during_appends", "If Close interrupts an Append, either all of its events are stored or none.", func(l *log) {
		const writers = 8
		enough := make(chan struct{})
		begun := sync.OnceFunc(func() { close(enough) })
		var closed atomic.Bool
		each(writers+1, func(i int) {
			if i == writers {
				<-enough
				l.close()
				closed.Store(true)
				return
			}
			defer begun()
			_ = catch(func() { // Close may interrupt a Load
				name := fmt.Sprint("job-", i)
				for n, last := 0, false; !last; n++ {
					if n == 4 {
						begun()
					}
					last = closed.Load()
					if err := l.try(l.ctx, l.st, l.batch(name, l.last(name).end(), 3, active, false)); last && !errors.Is(err, store.ErrClosed) {
						l.fail("an append after Close returned %v", err)
					}
					runtime.Gosched()
				}
			})
		})
		l.reopen()
	}},
	{"reopen/events_and_index", "Acknowledged events and their index entries are still there after the log is reopened.", func(l *log) {
		for round := range 3 {
			for i, index := range []store.Index{soon, active, ended, never, soon} {
				l.put(fmt.Sprint("job-", i), 1+i%3, index)
			}
			l.put(fmt.Sprint("old-", round), 2, ended)
			l.close()
			l.reopen()
			if l.closed {
				return
			}
			l.audit()
			if l.workerStore() != nil {
				l.due(9, dueNow)
			}
		}
	}},
}
