package flussstore

import (
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// jobs is the state of a bucket: the events of open jobs, and a summary of each ended job.
// A job is in at most one of open, ended and runs.
type jobs struct {
	open  map[string]*job
	ended map[key]summary
	runs  []*run // the summaries that are not in memory

	deleted int64 // latest commit time of an event of a deleted job, in Unix ms
	span    int64 // an ended job that took longer stays in open, in ms; 0 means no limit

	stale []*job // jobs whose index entry must be derived
	size  int    // approximate size of their new events, in bytes

	hashed    string // the last argument of keyOf
	hashedKey key
}

// keyOf is like the function keyOf. It remembers its last result, because an append asks for
// the same key several times.
func (m *jobs) keyOf(name string) key {
	if name != m.hashed || name == "" {
		m.hashed, m.hashedKey = name, keyOf(name)
	}
	return m.hashedKey
}

// job is the state of a job.
type job struct {
	store.Head
	claim   uint64         // hash of the attempt and call of the last STARTED
	firstMS int64          // commit time of the first event
	lastMS  int64          // commit time of the last event
	at      []int64        // offsets of all events
	records []store.Record // the latest events; earlier ones are only in the log
	entry   store.Entry    // its Job is empty until it is derived
	stale   bool
	over    bool // the job has ended, but stays in memory: see jobs.span
}

// claimOf hashes an event ID, JOB/ATTEMPT.CALL/STEP, without its step. FNV-1a is enough,
// because only claims of one job are compared, and calls have random IDs.
func claimOf(event string) uint64 {
	h := uint64(14695981039346656037)
	for i := range strings.LastIndexByte(event, '/') + 1 {
		h = (h ^ uint64(event[i])) * 1099511628211
	}
	return h
}

func newJobs() jobs { return jobs{open: map[string]*job{}, ended: map[key]summary{}} }

// find returns the state of a job. That of an ended job lacks Last and the records. The caller
// must have locked the job with [Store.lock].
func (m *jobs) find(name string) job {
	if j := m.open[name]; j != nil {
		return *j
	}
	return m.ended[m.keyOf(name)].job()
}

// counts reports whether an event becomes part of the job's history. Its step must be the next
// one, and it must claim the job or belong to the current claim. Without the second condition,
// a part of a late append could count.
func (j *job) counts(e *store.Event) bool {
	return e.Step == j.Events+1 && (e.Type == store.Started || j.Events > 0 && claimOf(e.EventID) == j.claim)
}

// add applies the next event of the log. It returns the job, or nil if the event is void.
func (m *jobs) add(r *record) *job {
	j := m.open[r.JobID]
	if j == nil {
		ended := m.find(r.JobID)
		j = &ended
	}
	if !j.counts(&r.Event) {
		return nil
	}
	detach(&r.Event)
	r.CommitMS = max(r.CommitMS, j.lastMS) // the clock of a new leader may be behind
	if j.over = false; j.Events == 0 {
		j.firstMS = r.CommitMS
	}
	j.Events, j.Last, j.claim, j.lastMS = r.Step, r.EventID, claimOf(r.EventID), r.CommitMS
	j.at, j.records = append(j.at, r.offset), append(j.records, r.Record)
	if len(j.records) == 1 {
		m.open[r.JobID] = j
	}
	if len(j.records) == 1 && len(j.at) > 1 { // it had ended
		delete(m.ended, m.keyOf(r.JobID))
	}
	m.invalidate(j)
	m.size += 512 + len(r.Detail)
	return j
}

// invalidate marks a job's index entry as stale.
func (m *jobs) invalidate(j *job) {
	if !j.stale {
		j.stale, m.stale = true, append(m.stale, j)
	}
}

// detach copies the strings of an event, so that they don't keep their batch in memory.
func detach(e *store.Event) {
	all := e.JobID + e.EventID + e.Type + e.ActionID + e.PayloadDigest + e.Detail
	for _, s := range [...]*string{&e.JobID, &e.EventID, &e.Type, &e.ActionID, &e.PayloadDigest, &e.Detail} {
		*s, all = all[:len(*s)], all[len(*s):]
	}
}

// list sets a job's index entry, or replaces an ended job by its summary.
func (m *jobs) list(j *job, x store.Index) {
	name, now := j.records[0].JobID, time.UnixMilli(j.lastMS)
	if j.stale = false; x.State == store.Ended && m.span > 0 && j.lastMS-j.firstMS > m.span {
		j.over, j.entry = true, store.Entry{} // the log may lose its first events too soon
		return
	}
	if x.State == store.Ended {
		m.ended[m.keyOf(name)] = j.summary()
		delete(m.open, name)
		return
	}
	if x.Since.IsZero() {
		x.Since = now
	}
	j.entry = store.Entry{Job: name, Events: j.Events, Index: x, Due: due(now, x.Wait)}
}

// hasEnded reports whether the job is known to have ended.
func (j *job) hasEnded() bool { return j.over || j.Events > 0 && len(j.records) == 0 }

// lastOffset returns the offset of the job's last event, or -1 if it has none.
func (j *job) lastOffset() int64 {
	if len(j.at) == 0 {
		return -1
	}
	return j.at[len(j.at)-1]
}
