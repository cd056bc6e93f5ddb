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
}

// job is what is known of a job.
type job struct {
	store.Head
	claim   uint64         // a hash of the attempt and call that have the job
	firstMS int64          // when its first event came
	lastMS  int64          // and the last one
	at      []int64        // the offsets of all its events
	records []store.Record // the last of them; those before are only in the log
	entry   store.Entry    // the index; its Job is empty before it is known
	stale   bool
	over    bool // it has ended, and stays in memory
}

// claimOf hashes what stands before the step in an event ID, JOB/ATTEMPT.CALL/STEP, by
// FNV-1a: claims of one job only are compared, and their calls have random IDs.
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
	return m.ended[keyOf(name)].job()
}

// counts is the rule that makes histories out of a log that refuses nothing: an
// event counts if its step is the next one of its job, and it claims the job or
// belongs to the claim in force. All others are void. Without the second half, a
// part of an append could count that came too late.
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
		delete(m.ended, keyOf(r.JobID))
	}
	m.invalidate(j)
	m.size += 512 + len(r.Detail)
	return j
}

// invalidate has the index of a job derived anew.
func (m *jobs) invalidate(j *job) {
	if !j.stale {
		j.stale, m.stale = true, append(m.stale, j)
	}
}

// detach parts the texts of an event from the batch that they came in.
func detach(e *store.Event) {
	all := e.JobID + e.EventID + e.Type + e.ActionID + e.PayloadDigest + e.Detail
	for _, s := range [...]*string{&e.JobID, &e.EventID, &e.Type, &e.ActionID, &e.PayloadDigest, &e.Detail} {
		*s, all = all[:len(*s)], all[len(*s):]
	}
}

// list makes the index list a job as x says, or forgets most of a job that has
// ended.
func (m *jobs) list(j *job, x store.Index) {
	name, now := j.records[0].JobID, time.UnixMilli(j.lastMS)
	if j.stale = false; x.State == store.Ended && m.span > 0 && j.lastMS-j.firstMS > m.span {
		j.over, j.entry = true, store.Entry{} // the log may lose its first events too soon
		return
	}
	if x.State == store.Ended {
		m.ended[keyOf(name)] = j.summary()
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
