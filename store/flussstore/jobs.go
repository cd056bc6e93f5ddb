package flussstore

import (
	"crypto/sha256"
	"hash/fnv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// key is a hash of a job's ID.
type key [16]byte

func keyOf(name string) key {
	sum := sha256.Sum256([]byte(name))
	return key(sum[:16])
}

// jobs holds the events of a bucket's open jobs and a summary of each ended job. A job appears in
// at most one of open, ended and runs.
type jobs struct {
	open  map[key]*job
	ended map[key]summary
	runs  []*run // the summaries that are not in memory

	schedules map[store.Queue]*schedule // only those that Due has needed

	openEvents int // the number of events of the jobs in open

	deletedMS int64 // no event of a deleted job was committed later
	// An ended job that took longer than maxSpanMS stays in open, because the TTL could remove its
	// first events before its retention is over. Zero means no limit.
	maxSpanMS int64
	// Close must replace a checkpoint that ends before this offset; see [jobs.continuesOldSummary].
	minCheckpoint int64

	stale      []*job // jobs whose index entry must be derived
	staleSize  int    // the approximate size of their new events, in bytes
	parsedSize int    // the approximate size of the open jobs' histories that were last parsed or restored
}

// sizeOf returns about how many bytes some events take in memory.
func sizeOf(records ...store.Record) (size int) {
	for i := range records {
		size += 512 + len(records[i].Detail)
	}
	return size
}

func newJobs(retention time.Duration) jobs {
	return jobs{
		open:      map[key]*job{},
		ended:     map[key]summary{},
		schedules: map[store.Queue]*schedule{},
		maxSpanMS: retention.Milliseconds(),
	}
}

// job is the state of a job.
type job struct {
	store.Head
	claim           uint64         // the hash of the attempt and call of the last STARTED
	firstMS, lastMS int64          // commit times
	offsets         []int64        // the offsets of all of its events
	records         []store.Record // the latest events; earlier ones are only in the log

	// Only [jobs.setEntry] may write these two.
	entry      store.Entry // its Job is empty until it is derived, and for an ended job
	needsLease bool        // entry is due after a default time, not after this worker's lease

	stale   bool  // entry doesn't reflect the last event
	lingers bool  // the job has ended, but stays in memory: see [jobs.setIndex]
	inSQL   int32 // the last step that this store has queued for the SQL tables
}

func (j *job) name() string { return j.records[0].JobID }

// isSummary reports whether j was restored from the summary of an ended job, and so lacks Last and
// its records.
func (j *job) isSummary() bool { return j.Events > 0 && len(j.records) == 0 }

func (j *job) hasEnded() bool { return j.lingers || j.isSummary() }

// lastOffset returns the offset of the job's last event, or -1 if it has none.
func (j job) lastOffset() int64 {
	if len(j.offsets) == 0 {
		return -1
	}
	return j.offsets[len(j.offsets)-1]
}

// counts reports whether an event becomes part of the job's history. It must have the next step
// number, and either claim the job or belong to the current claim.
//
// The second condition protects against a late append. If a worker that has lost the job appends
// steps 3 and 4 after its successor has written step 3, its step 4 must not count.
func (j *job) counts(e *store.Event) bool {
	ofCurrentClaim := j.Events > 0 && claimOf(e.EventID) == j.claim
	return e.Step == j.Events+1 && (e.Type == store.Started || ofCurrentClaim)
}

// claimOf hashes the JOB/ATTEMPT.CALL part of an event ID, leaving out the step. FNV-1a is strong
// enough, because only claims of the same job are compared and calls have random IDs.
func claimOf(eventID string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(eventID[:strings.LastIndexByte(eventID, '/')+1]))
	return h.Sum64()
}

// find returns the state of a job. The caller must have locked it with [Store.lockJobs].
func (m *jobs) find(k key) job {
	if j := m.open[k]; j != nil {
		return *j
	}
	return m.ended[k].job()
}

// add applies the next event of the log to its job. It returns the job, or nil if the event is
// void.
func (m *jobs) add(k key, r *logRecord) *job {
	j := m.open[k]
	if j == nil {
		j = new(m.ended[k].job())
	}
	if !j.counts(&r.Event) {
		return nil
	}

	if m.continuesOldSummary(j, r) {
		m.minCheckpoint = r.offset + 1
	}

	detach(&r.Event)
	j.lastMS = max(j.lastMS, r.CommitMS) // the clock of a new leader may be behind
	if j.Events == 0 {
		j.firstMS = j.lastMS
	}

	if m.open[k] == nil { // the job is new, or had ended
		m.addOpen(k, j)
		delete(m.ended, k)
	}

	j.Events = r.Step
	j.Last = r.EventID
	j.claim = claimOf(r.EventID)
	j.lingers = false
	j.offsets = append(j.offsets, r.offset)
	j.records = append(j.records, store.Record{CommitMS: j.lastMS, Event: r.Event})
	m.openEvents++
	m.markStale(j)
	m.staleSize += sizeOf(r.Record)
	return j
}

// continuesOldSummary reports whether r continues a job that began more than half the retention
// ago, and of which a checkpoint may have only a summary.
//
// A summary leaves the job's events in the log, where they outlast its retention. But a new action
// starts that period over, so the next checkpoint must copy them before the TTL removes them. The
// job needn't be a summary in this store, because another process may have written the checkpoint.
//
// A younger job is safe. Half a retention, the eighth for which Close keeps a checkpoint, and the
// longest downtime of two retentions add up to less than the TTL of three.
func (m *jobs) continuesOldSummary(j *job, r *logRecord) bool {
	return j.Events > 0 && !m.isTooLongForSummary(j) && r.CommitMS-j.firstMS > m.maxSpanMS/2
}

func (m *jobs) isTooLongForSummary(j *job) bool {
	return m.maxSpanMS > 0 && j.lastMS-j.firstMS > m.maxSpanMS
}

// addOpen adds a job to the open jobs, which must not contain it yet.
func (m *jobs) addOpen(k key, j *job) {
	m.open[k] = j
	m.openEvents += len(j.offsets)
}

// removeOpen removes a job from the open jobs, if it is one of them.
func (m *jobs) removeOpen(k key) {
	if j := m.open[k]; j != nil {
		m.setEntry(j, store.Entry{}, false)
		m.openEvents -= len(j.offsets)
		delete(m.open, k)
	}
}

func (m *jobs) markStale(j *job) {
	if !j.stale {
		j.stale = true
		m.stale = append(m.stale, j)
	}
}

// detach copies the strings of an event, so that they don't keep their batch in memory.
func detach(e *store.Event) {
	texts := [...]*string{&e.JobID, &e.EventID, &e.Type, &e.ActionID, &e.PayloadDigest, &e.Detail}
	var b strings.Builder
	b.Grow(len(e.JobID) + len(e.EventID) + len(e.Type) + len(e.ActionID) + len(e.PayloadDigest) + len(e.Detail))
	for _, s := range texts {
		b.WriteString(*s)
		*s = b.String()[b.Len()-len(*s):]
	}
}

// setIndex sets a job's index entry, counting its wait from waitStart. If the job has ended,
// setIndex replaces it with its summary.
func (m *jobs) setIndex(k key, j *job, x store.Index, waitStart time.Time) {
	j.stale = false
	switch {
	case x.State != store.Ended:
		if x.Since.IsZero() {
			x.Since = time.UnixMilli(j.lastMS)
		}
		m.setEntry(j, store.Entry{Job: j.name(), Events: j.Events, Index: x, Due: dueAfter(waitStart, x.Wait)}, false)
	case m.isTooLongForSummary(j), k == pausesKey: // The pauses are read all the time.
		j.lingers = true
		m.setEntry(j, store.Entry{}, false)
	default:
		m.ended[k] = j.summary()
		m.removeOpen(k)
	}
}

// dueAfter returns the end of a wait, or zero for store.Never.
func dueAfter(start time.Time, wait time.Duration) time.Time {
	if wait == store.Never {
		return time.Time{}
	}
	return start.Add(wait)
}
