package storetest

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// audit compares the complete log with the ledger, using every read method.
func (l *log) audit() {
	l.mu.Lock()
	names := slices.Sorted(maps.Keys(l.jobs))
	l.mu.Unlock()
	eachOfMany(len(names), func(i int) {
		l.load(l.st, names[i])
		l.resolveInDoubt(names[i])
	})
	l.scan(false)
	l.auditViewAll(l.scan(true))
	l.auditIndex()
}

// resolveInDoubt makes sure that no earlier append to the job can still be stored. If one is in
// doubt, it appends another event in its place.
func (l *log) resolveInDoubt(name string) {
	l.mu.Lock()
	j := l.jobs[name]
	doubt := false
	index := ended
	for _, b := range j.batches {
		mayStillLand := b.doubt && b.outcome == pending && b.after == j.last.end()
		doubt = doubt || mayStillLand
	}
	if j.last != nil {
		index = j.last.index
	}

	l.mu.Unlock()
	if doubt {
		l.put(name, 1, index)
	}
}

// scan compares the results of Scan with the ledger.
func (l *log) scan(all bool) map[string]store.History {
	l.mu.Lock()
	known := map[string]*batch{}
	seen := map[string]store.History{}
	for name, j := range l.jobs {
		if j.last != nil {
			known[name] = j.last
		}
	}

	l.mu.Unlock()
	must(l.st.Scan(l.ctx, all, func(h store.History) error {
		return catch(func() {
			if _, twice := seen[h.Job]; twice || h.Events == 0 {
				l.fail("Scan returned %s twice, or without events", h.Job)
			}
			seen[h.Job] = h
			l.checkHistory(&h, h.Job, known[h.Job])
			if x, err := indexOf(&h); !all && (err != nil || x.State == store.Ended) {
				l.fail("Scan of open jobs returned %s, which has ended", h.Job)
			}
		})
	}))
	for name, b := range known {
		isStillOpen := b.index.State != store.Ended && l.last(name) == b
		if _, there := seen[name]; !there && (all || isStillOpen) {
			l.fail("Scan (all=%t) did not return %s", all, name)
		}
	}
	return seen
}

// auditViewAll compares the results of a [storeadmin.Extras] with those of Scan.
func (l *log) auditViewAll(scanned map[string]store.History) {
	b := storeadmin.Of(l.st)
	if b.ViewAll == nil {
		return
	}

	names := slices.AppendSeq([]string{"no-such-job"}, maps.Keys(scanned))
	names = append(names, names[len(names)-1])
	if !slices.EqualFunc(get(b.ViewAll(l.ctx, names)), names, func(h store.History, name string) bool {
		return h.Job == name && h.Head == scanned[name].Head && slices.Equal(h.Records, scanned[name].Records)
	}) {
		l.fail("ViewAll and Scan returned different histories")
	}
}

// auditIndex compares List and Count with the ledger, if the store has them.
func (l *log) auditIndex() {
	if l.workerStore() == nil {
		return
	}
	entries := l.list(store.Filter{})
	l.checkEntries(entries, l.expected(all))
	l.checkCount(store.Filter{}, entries)
}

// checkCount compares the result of Count with the entries that match f.
func (l *log) checkCount(f store.Filter, entries []store.Entry) {
	groups := map[store.Group]store.Group{}
	for _, e := range entries {
		key := store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()}
		g, known := groups[key]
		g.Jobs++
		if !known {
			g.Oldest = e.Since
		}
		groups[key] = g
	}

	for _, got := range get(l.workerStore().Count(l.ctx, f)) {
		key := got
		key.Jobs = 0
		key.Oldest = time.Time{}
		if want := groups[key]; want.Jobs != got.Jobs || !want.Oldest.Equal(got.Oldest) {
			l.fail("Count returned the group %+v, but List has %d jobs since %v", got, want.Jobs, want.Oldest)
		}
		delete(groups, key)
	}
	if len(groups) > 0 {
		l.fail("Count did not return the groups %+v", groups)
	}
}

// list returns all pages of List.
func (l *log) list(f store.Filter) (all []store.Entry) {
	limit := cmp.Or(f.Limit, 100)
	for full := true; len(all) < 10_000; f.After = all[len(all)-1] {
		page := get(l.workerStore().List(l.ctx, f))
		if len(page) > limit || (len(page) > 0 && !full) {
			l.fail("List returned a page of %d entries, limit %d, or a page after an incomplete one", len(page), limit)
		}
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
		full = len(page) == limit
	}
	l.fail("List did not return an empty last page")
	return nil
}

func all(store.Entry) bool { return true }

// expected returns the matching entries that List must return, in order.
func (l *log) expected(choose func(store.Entry) bool) (want []store.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, j := range l.jobs {
		if j.last == nil || j.last.index.State == store.Ended {
			continue
		}

		e := store.Entry{Job: name, Events: j.last.end().Events, Index: j.last.index, Due: j.last.now.Add(j.last.index.Wait)}
		if e.Since.IsZero() {
			e.Since = j.last.now
		}
		if e.Wait == store.Never {
			e.Due = time.Time{}
		}
		if choose(e) {
			want = append(want, e)
		}
	}

	slices.SortFunc(want, func(a, b store.Entry) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
	})
	return want
}

// checkEntries compares entries of the index with the expected ones. It ignores the values of Due
// and Wait, which change, except whether they mean [store.Never].
func (l *log) checkEntries(got, want []store.Entry) {
	if len(got) != len(want) {
		l.fail("the index has %d jobs, want %d", len(got), len(want))
	}
	for i, g := range got {
		w := want[i]
		never := want[i].Wait == store.Never
		ok := g.Since.Equal(w.Since) && g.Due.IsZero() == never && (g.Wait == store.Never) == never
		w.Since = g.Since
		w.Due = g.Due
		w.Wait = g.Wait
		if !ok || g != w {
			l.fail("the index has %+v, want %+v (never due: %t)", g, want[i], never)
		}
	}
}
