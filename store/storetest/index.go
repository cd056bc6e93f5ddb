package storetest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

var indexCases = []testCase{
	{"index/after_append", "Append sets the job's entry in the index, or removes it if the job has ended.", func(l *log) {
		since := time.UnixMilli(1_700_000_000_123)
		for i, index := range []store.Index{
			{},
			{State: store.Held, Worker: "w/1", Target: "bank", Reason: "no lookup", Since: since, Wait: store.Never},
			{State: store.Waiting, Wait: 90 * time.Second},
			{State: store.Pending, Target: "bank", Since: since, Wait: time.Hour},
			ended, ended,
			{Target: "late", Since: since, Wait: time.Minute},
			{State: store.Held, Reason: "'quoted' \"é\"", Wait: 24 * time.Hour},
			ended,
		} {
			l.put("job", 1+i%2, index)
			l.put(fmt.Sprint("job-", i), 1+i%2, index)
			got := l.list(store.Filter{})
			want := l.expected(all)
			l.checkEntries(got, want)
			for k := range got {
				if got[k].Due.Sub(want[k].Due).Abs() > maxDelay {
					l.fail("%s is due at %v, want %v", got[k].Job, got[k].Due, want[k].Due)
				}
			}
		}
	}},
	{"index/remaining_wait", "List and Due return the Wait that is left, which is zero for a job that is due.", func(l *log) {
		l.put("long", 1, store.Index{Wait: time.Hour})
		l.put("short", 1, store.Index{State: store.Pending, Wait: 50 * time.Millisecond})
		listed := func(job string) []store.Entry { return l.list(store.Filter{Contains: job}) }

		// The tolerance is wide, so that a slow machine can't fail the test.
		aboutAnHour := func(e store.Entry) bool { return e.Wait.Round(time.Hour) == time.Hour }

		l.await("List returns a Wait of zero for the job that is due", func() bool {
			return slices.ContainsFunc(listed("short"), dueNow)
		})
		l.await("List returns a shorter Wait for the job that is not due yet", func() bool {
			return slices.ContainsFunc(listed("long"), func(e store.Entry) bool { return aboutAnHour(e) && e.Wait < time.Hour })
		})
		l.await("Due returns the job with its lease as the Wait", func() bool {
			return slices.ContainsFunc(get(l.workerStore().Due(l.ctx, store.Polls, 9, time.Hour, nil)), aboutAnHour)
		})
		l.await("List returns the rest of the lease as the Wait", func() bool {
			return slices.ContainsFunc(listed("short"), aboutAnHour)
		})
	}},
	{"list/pages", "List returns the open jobs after After, ordered by Since and then by job ID.", func(l *log) {
		const jobs = 130
		each(jobs, func(i int) {
			index := active
			index.Since = time.UnixMilli(1_700_000_000_000 + int64(i%3))
			l.put(fmt.Sprintf("x%c%d", "aB_c.D-/:9"[i%10], i), 1, index)
		})
		for _, limit := range []int{0, 1, 7, jobs, 1000} {
			if n, want := len(get(l.workerStore().List(l.ctx, store.Filter{Limit: limit}))), min(jobs, cmp.Or(limit, 100)); n != want {
				l.fail("the first page has %d jobs, want %d", n, want)
			}
			l.checkEntries(l.list(store.Filter{Limit: limit}), l.expected(all))
		}
	}},
	{"list/filters", "List and Count select the entries that match all fields of Filter that are not zero.", func(l *log) {
		names := []string{"a_b", "axb", "A_B", "team/a_b", "a.b", "a-b"}
		states := []store.State{store.Active, store.Held, store.Waiting, store.Held, store.Pending, store.Active, store.Pending, store.Held, store.Waiting}
		each(48, func(i int) {
			index := store.Index{State: states[i%len(states)], Worker: fmt.Sprint("w", i%4), Target: fmt.Sprint("t", i%5), Reason: fmt.Sprint("r", i%7)}
			index.Wait = time.Hour
			if i%8 < 3 {
				index.Wait = store.Never
			}
			l.put(fmt.Sprint(names[i%len(names)], i), 1, index)
		})
		for _, f := range []store.Filter{
			{States: []store.State{store.Active}},
			{States: []store.State{store.Held, store.Waiting}, Limit: 4},
			{States: []store.State{store.Pending}},
			{States: []store.State{store.Ended}},
			{Target: "t1", Limit: 2},
			{Reason: "r6"},
			{Worker: "w3", Limit: 1},
			{Manual: true, Limit: 3},
			{Contains: "a_b"},
			{Contains: "%"},
			{Contains: "b4"},
			{Until: l.expected(all)[20].Since},
			{Until: l.expected(all)[0].Since.Add(-time.Millisecond)},
			{States: []store.State{store.Held}, Target: "t0", Reason: "r4", Worker: "w1", Manual: true, Contains: "a"},
		} {
			l.checkEntries(l.list(f), l.expected(func(e store.Entry) bool {
				return (f.States == nil || slices.Contains(f.States, e.State)) &&
					(f.Target == "" || f.Target == e.Target) &&
					(f.Reason == "" || f.Reason == e.Reason) &&
					(f.Worker == "" || f.Worker == e.Worker) &&
					(!f.Manual || e.Wait == store.Never) &&
					strings.Contains(e.Job, f.Contains) &&
					(f.Until.IsZero() || !e.Since.After(f.Until))
			}))
			l.checkCount(f, l.list(f))
		}
	}},
}
