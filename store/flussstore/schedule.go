package flussstore

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree/v2"

	"github.com/intentlog/intentlog/store"
)

// A schedule keeps one queue of a bucket's jobs sorted, so that Due doesn't have to scan them.
//
// A job that is missing from its schedule is never recovered. So a schedule is only a cache of the
// jobs' entries: [jobs.firstDue] builds it when it is missing, [jobs.setEntry] keeps it up to date,
// and a checkpoint drops it together with the jobs.
type schedule struct {
	order dueOrder

	waiting *slots            // the jobs that weren't due at the last call of Due
	due     map[string]*slots // the others, by target
	heads   *slots            // the first of each target in due
}

// A slot is a job's position in a schedule.
type slot struct {
	at  time.Time
	job *job
}

func (a slot) compare(b slot) int {
	if order := a.at.Compare(b.at); order != 0 {
		return order
	}
	return strings.Compare(a.job.entry.Job, b.job.entry.Job)
}

type slots = btree.Table[slot] // Store.mu guards it.

func newSlots() *slots {
	return btree.NewTableOptions(btree.TableOptions[slot]{Compare: slot.compare})
}

// waitingSlot returns a job's position among the waiting jobs. One that needs a lease comes first,
// because only the next call of Due knows how long it really has to wait.
func waitingSlot(j *job) slot {
	if j.needsLease {
		return slot{job: j}
	}
	return slot{j.entry.Due, j}
}

// A dueOrder is the order in which Due picks jobs. The zero dueOrder picks those that have been due
// longest.
//
// If all workers did that, they would prepare the same requests, including a health check for each,
// and all but one would then lose the claim. So beside other workers, each store delays each job by
// its own random amount.
type dueOrder struct {
	shuffles bool
	seed     maphash.Seed
}

// slotOf returns a job's position among the due jobs.
func (o dueOrder) slotOf(j *job) slot {
	const maxShift = 5 * time.Second
	if !o.shuffles {
		return slot{j.entry.Due, j}
	}

	shift := time.Duration(maphash.String(o.seed, j.entry.Job) % uint64(maxShift))
	return slot{j.entry.Due.Add(shift), j}
}

// setEntry replaces an open job's entry. Nothing else may write entry or needsLease, because they
// determine where the job is in its schedule.
func (m *jobs) setEntry(j *job, e store.Entry, needsLease bool) {
	if s := m.scheduleOf(j); s != nil {
		s.remove(j)
	}

	j.entry = e
	j.needsLease = needsLease
	if s := m.scheduleOf(j); s != nil {
		s.waiting.Set(waitingSlot(j))
	}
}

// setWait makes a job due when wait has passed since start.
func (m *jobs) setWait(j *job, start time.Time, wait time.Duration) {
	e := j.entry
	e.Wait = wait
	e.Due = dueAfter(start, wait)
	m.setEntry(j, e, false)
}

// scheduleOf returns the schedule that a job belongs in. It returns nil if the job will never be
// due, or if that schedule hasn't been built.
func (m *jobs) scheduleOf(j *job) *schedule {
	if j.entry.Due.IsZero() {
		return nil
	}
	return m.schedules[j.entry.Queue()]
}

// A dueQuery is one call of Due.
type dueQuery struct {
	queue store.Queue
	limit int
	lease time.Duration
	room  map[string]int
	now   time.Time
	order dueOrder
}

// roomFor returns how many jobs of a target the call may return.
func (q dueQuery) roomFor(target string) int {
	if most, isLimited := q.room[target]; isLimited {
		return most
	}
	return q.limit
}

// firstDue returns the jobs that Due would pick if this bucket were the only one.
func (m *jobs) firstDue(q dueQuery) []slot {
	s := m.schedules[q.queue]
	if s == nil || s.order != q.order {
		s = m.buildSchedule(q.queue, q.order)
	}

	for {
		next, ok := s.waiting.Front()
		if !ok || next.at.After(q.now) {
			return s.first(q)
		}

		switch j := next.job; {
		case j.needsLease && j.entry.Wait > q.lease:
			m.setWait(j, time.UnixMilli(j.lastMS), q.lease)
		case j.needsLease:
			m.setEntry(j, j.entry, false)
		default:
			s.waiting.PopFront()
			s.changeDue(j.entry.Target, func(due *slots) { due.Set(s.order.slotOf(j)) })
		}
	}
}

func (m *jobs) buildSchedule(queue store.Queue, order dueOrder) *schedule {
	s := &schedule{order: order, waiting: newSlots(), due: map[string]*slots{}, heads: newSlots()}
	m.schedules[queue] = s
	for _, j := range m.open {
		if m.scheduleOf(j) == s {
			s.waiting.Set(waitingSlot(j))
		}
	}
	return s
}

func (s *schedule) remove(j *job) {
	_, wasWaiting := s.waiting.Delete(waitingSlot(j))
	if !wasWaiting {
		s.changeDue(j.entry.Target, func(due *slots) { due.Delete(s.order.slotOf(j)) })
	}
}

// changeDue changes the due jobs of a target, and updates its head.
func (s *schedule) changeDue(target string, change func(*slots)) {
	due := s.due[target]
	if due == nil {
		due = newSlots()
		s.due[target] = due
	}
	if head, ok := due.Front(); ok {
		s.heads.Delete(head)
	}

	change(due)

	if head, ok := due.Front(); ok {
		s.heads.Set(head)
	} else {
		delete(s.due, target)
	}
}

// first returns the first due jobs for which the query has room. It doesn't look at the backlog of
// a target that has none.
func (s *schedule) first(q dueQuery) (page []slot) {
	fits := func(next slot) bool {
		return len(page) < q.limit || (len(page) > 0 && next.compare(page[len(page)-1]) < 0)
	}

	for head := range s.heads.All() {
		if !fits(head) {
			break
		}

		target := head.job.entry.Target
		room := q.roomFor(target)
		for next := range s.due[target].All() {
			if room <= 0 || !fits(next) {
				break
			}
			i, _ := slices.BinarySearchFunc(page, next, slot.compare)
			page = slices.Insert(page, i, next)
			page = page[:min(len(page), q.limit)]
			room--
		}
	}
	return page
}
