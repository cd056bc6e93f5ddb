package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

var (
	// ErrNoJob reports that a job isn't recorded in the log.
	ErrNoJob = errors.New("job not found")

	// errEnough ends a scan early.
	errEnough = errors.New("scan ended early")
)

// Timeline is a job's events together with the state derived from them.
type Timeline struct {
	ID      string
	Records []store.Record
	Now     time.Time    // time of the read, by the store's clock
	Job     *history.Job // derived from the valid events
	Err     error        // why the remaining events can't be read

	// HideMessages makes [CaseOf] and [StepsOf] omit values from bodies, and the messages of
	// services. Those count as payload, because a service often quotes the part of a request that it refuses.
	HideMessages bool

	unread     bool            // Err is from the store, and says nothing about the job
	entry      store.Entry     // from the index; zero if unknown
	noSchedule bool            // entry.Due may not be the time of the next check; see [HasSchedule]
	sent       []sentRequest   // of all actions, in order
	heartbeats Heartbeats      // nil if they are unknown
	decided    []*Decision     // by operators, in order
	subject    *history.Action // the action for which this is a row; nil for the whole job
	decision   *Decision       // the decision that a search has found
	finding    *finding        // how the row matches a search; nil if it isn't the result of one
}

// NewTimeline derives a job's state from its history.
func NewTimeline(h store.History) *Timeline {
	t := &Timeline{ID: h.Job, Records: h.Records, Now: h.Now, Job: &history.Job{ID: h.Job}}
	for i := 0; i < len(h.Records) && t.Err == nil; i++ {
		t.Err = t.apply(&h.Records[i])
	}
	t.decided = t.decisions()
	return t
}

// apply applies the job's next event, and notes if it ends a request that may have arrived.
func (t *Timeline) apply(r *store.Record) error {
	open := t.Job.Open()
	if open == nil {
		return t.Job.Apply(r)
	}

	action := open.ID
	sentBefore := open.Sent
	err := t.Job.Apply(r)
	if err == nil && t.Job.Action(action).Sent > sentBefore {
		t.sent = append(t.sent, sentRequest{action, r})
	}
	return err
}

// timelineOf builds a timeline from the results of a read.
func timelineOf(job string, h store.History, err error) *Timeline {
	if err == nil && h.Events == 0 {
		err = fmt.Errorf("%w: %.300q", ErrNoJob, job)
	}
	if err != nil {
		return &Timeline{ID: job, Job: &history.Job{ID: job}, Err: err, unread: !errors.Is(err, store.ErrCorrupt)}
	}
	return NewTimeline(h)
}

// read reads one job. It accepts IDs that a worker would refuse, because a damaged job may have
// one.
func read(ctx context.Context, log store.WorkerStore, job string) *Timeline {
	if job == "" || !utf8.ValidString(job) || strings.Contains(job, "\x00") { // No store accepts such an ID.
		return timelineOf(job, store.History{}, nil)
	}
	h, err := log.View(ctx, job)
	return timelineOf(job, h, err)
}

// ViewEach is like Store.Scan, but is meant for display, and works for a user who may only read. It
// leaves out the job of the pauses, unless that is damaged.
func ViewEach(ctx context.Context, log store.WorkerStore, all bool, fn func(store.History) error) error {
	scan := log.Scan
	if browser := storeadmin.Of(log); browser.ViewEach != nil {
		scan = browser.ViewEach
	}
	return scan(ctx, all, func(h store.History) error {
		if h.Job == ids.Pauses && NewTimeline(h).IsPauses() {
			return nil
		}
		return fn(h)
	})
}

// batchSize is the number of jobs to read at a time.
const batchSize = 200

// ReadAll reads jobs by ID, and returns their timelines in the same order. If a job can't be read,
// its timeline's Err is set.
func ReadAll(ctx context.Context, log store.WorkerStore, jobs ...string) []*Timeline {
	return readAll(ctx, log, actionFilter{}, jobs)
}

// readAll is like ReadAll, but may treat a job as missing if it doesn't pass the filter.
func readAll(ctx context.Context, log store.WorkerStore, only actionFilter, jobs []string) []*Timeline {
	all := make([]*Timeline, len(jobs))
	var histories []store.History
	if browser := storeadmin.Of(log); browser.ViewAll != nil && len(jobs) > 1 {
		// If the batch fails, fall back to single reads, which show which job is the problem.
		if viewed, err := browser.ViewAll(ctx, jobs); err == nil {
			histories = viewed
		}
	}

	// In an outage, each read waits for the store's timeout. If the others were still tried after
	// the first, a page of jobs would take many minutes to fail.
	readers, untilTimeout := errgroup.WithContext(ctx)
	readers.SetLimit(8) // about the size of a store's connection pool
	for i, job := range jobs {
		if histories != nil && !only.mayMatch(histories[i].Records) {
			all[i] = &Timeline{ID: job, Job: &history.Job{ID: job}, Err: ErrNoJob, unread: true}
			continue
		}

		readers.Go(func() error {
			switch {
			case histories != nil:
				all[i] = timelineOf(job, histories[i], nil)
			case untilTimeout.Err() != nil:
				all[i] = timelineOf(job, store.History{}, context.Cause(untilTimeout))
			default:
				all[i] = read(ctx, log, job)
			}

			if errors.Is(all[i].Err, context.DeadlineExceeded) {
				return all[i].Err
			}
			return nil
		})
	}
	_ = readers.Wait() // The errors are in the timelines.

	addHeartbeats(ctx, log, all...)
	return all
}

// ReadError returns the first error from the store among the timelines. Such an error says nothing
// about the job itself, so callers must not treat that job as changed or deleted.
func ReadError(timelines []*Timeline) error {
	for _, t := range timelines {
		if t.unread && !errors.Is(t.Err, ErrNoJob) {
			return t.Err
		}
	}
	return nil
}

// Find reads a job by its ID, by an action ID as shown in log messages and alerts, or by the text
// from which [intent.ID] made its ID. It returns [ErrNoJob] if there is no such job. For a damaged
// job, it returns a timeline whose Err is set.
func Find(ctx context.Context, log store.WorkerStore, id string) (*Timeline, error) {
	t := read(ctx, log, id)
	if job, _ := ids.Split(id); errors.Is(t.Err, ErrNoJob) {
		parent := read(ctx, log, job)
		failed := parent.Err != nil && !errors.Is(parent.Err, ErrNoJob)
		if failed || parent.Job.Action(id) != nil {
			t = parent
		}
	}
	if derived := intent.ID(id); errors.Is(t.Err, ErrNoJob) && derived != id {
		if other := read(ctx, log, derived); !errors.Is(other.Err, ErrNoJob) {
			t = other
		}
	}
	addHeartbeats(ctx, log, t)

	switch t.State() {
	case Unread:
		return nil, t.Err
	case Pending:
		// A poll that finds nothing new writes no event, so only the index knows when the next is
		// due.
		t.noSchedule = !HasSchedule(log)
		return t, Query{State: store.Pending.String(), Job: t.ID}.eachBatch(ctx, log, func(entries []store.Entry) error {
			if i := slices.IndexFunc(entries, func(e store.Entry) bool { return e.Job == t.ID }); i >= 0 {
				t.entry = entries[i]
				return errEnough
			}
			return nil
		})
	}
	return t, nil
}

// Subject returns the action to show for the job. In order of preference, that is the one for
// which this is a row, one with contradictory evidence, the open one, or the last one. It returns nil
// if the job has no actions.
func (t *Timeline) Subject() *history.Action {
	switch j := t.Job; {
	case t.subject != nil:
		return t.subject
	case j.Urgent() != nil:
		return j.Urgent()
	case j.Open() != nil || len(j.Actions) == 0:
		return j.Open()
	case j.Action(j.End.Action) != nil:
		return j.Action(j.End.Action)
	default:
		return &j.Actions[len(j.Actions)-1]
	}
}

// For returns the job as the row for one of its actions, or for itself if a is nil.
func (t *Timeline) For(a *history.Action) *Timeline {
	row := *t
	row.subject = a
	return &row
}

// Actions returns a row for each action. A job that has none, or is damaged, is a row itself.
func (t *Timeline) Actions() (rows []*Timeline) {
	if t.Err != nil || len(t.Job.Actions) == 0 {
		return []*Timeline{t.For(nil)}
	}
	for i := range t.Job.Actions {
		rows = append(rows, t.For(&t.Job.Actions[i]))
	}
	return rows
}

// Holds returns a row for each hold that an operator can decide now. A job can have several, because
// an earlier action can be contradicted while a later one is held.
func (t *Timeline) Holds() []*Timeline {
	return slices.DeleteFunc(t.Actions(), func(row *Timeline) bool { return row.subject == nil || t.Job.HeldBy(row.subject.HoldID) != row.subject })
}

// Name returns the name of the subject within its job. It is empty if the job has no actions.
func (t *Timeline) Name() string {
	if t.Subject() == nil {
		return ""
	}
	_, name := ids.Split(t.Subject().ID)
	return name
}

// facts returns the input for package decide, as far as the log alone provides it.
func (t *Timeline) facts(a *history.Action) decide.Facts {
	f := decide.Facts{Action: a, Expires: RequestOf(a).Expires, Terms: a.KnownTerms(), CanJudge: true, Now: t.Now}
	if t.Job.SetBack(t.Now) {
		f.Now = time.UnixMilli(t.Job.LastMS)
		f.LocalNow = time.Now()
	}
	return f
}

// RequestOf returns the recorded request of an action.
func RequestOf(a *history.Action) history.Request {
	req, _ := a.Request() // validated when the history was read
	return req
}

// GiveUpEffect says what happens when an operator gives up a job.
const GiveUpEffect = "Its code won't run again, and the job can be deleted. Anything it has already done stays in effect."

// CanGiveUp reports whether to offer giving up the job: it has no open action, but its code
// hasn't finished.
func (t *Timeline) CanGiveUp() bool {
	return t.Err == nil && t.Job.Open() == nil && !t.Job.Over() && !t.IsPauses()
}

// Summary explains the state of a request that is pending or was rejected, or of a job that is
// waiting or was given up. It returns an empty string for other states.
func (t *Timeline) Summary() string {
	a := t.Subject()
	state := t.State()
	if t.IsPauses() {
		return "The log keeps its pauses in this job, which is open while one lasts."
	}
	if len(t.Job.Actions) > 1 && slices.Contains([]State{Canceled, Expired, Refused}, state) && t.subject == nil {
		return "None of the job's requests took effect."
	}

	switch state {
	case Pending:
		return withService("# has accepted the request and will report the result later. It won't be sent again, and needs no decision.", a.Target())
	case Canceled, Expired:
		if a.Stop != nil {
			return withService(disprovedStop, a.Target())
		}
		return withService(rejections[a.Hold.Reason].text, a.Target())
	case Refused:
		return withService(rejections[receipt.ReasonRejected].text, a.Target())
	case PartlyDone:
		return "Some of the job's requests took effect, and others didn't."
	case Waiting:
		return "The job's code has not finished. It continues when the program runs the job again."
	case GivenUp:
		return "The job was ended before its code had finished. Anything it had already done stays in effect."
	}
	return ""
}

// Schedule returns the times that matter for the subject. For a pending action, these are when it
// was accepted, is next checked and becomes overdue, along with its reference. The expiry is only
// included if the request may still be sent, or was rejected because it expired.
func (t *Timeline) Schedule() (fields []Field) {
	a := t.Subject()
	if a == nil || t.Err != nil {
		return nil
	}
	add := func(name string, at time.Time) {
		if !at.IsZero() {
			fields = append(fields, Field{name, Clock(at, t.Now)})
		}
	}

	if a.Status.Open() && a.Accepted != "" {
		if a.Reference != "" {
			fields = append(fields, Field{"Reference", Line(a.Reference, 100)})
		}
		add("Pending since", time.UnixMilli(a.AcceptedMS))
		switch due := t.entry.Due; {
		case due.IsZero():
		case t.noSchedule:
			fields = append(fields, Field{"Next check", "not recorded on Fluss"})
		case due.Before(t.Now):
			fields = append(fields, Field{"Next check", "due since " + Clock(due, t.Now)})
		default:
			add("Next check", due)
		}
		add("Overdue", a.Overdue())
	}

	mayBeSent := a.Status.Open() && a.Accepted == ""
	switch f := t.facts(a); {
	case StateOf(a) == Expired, mayBeSent && f.IsPastExpires():
		add("Expired", f.Expires)
	case mayBeSent:
		add("Expires", f.Expires)
	}
	return fields
}
