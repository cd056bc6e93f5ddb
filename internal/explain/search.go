package explain

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Search finds jobs in the whole log, including those that have ended. The zero Search matches
// every job.
type Search struct {
	Text     string         // case-insensitive; matched against IDs, requests, responses and decisions
	Hide     bool           // don't search requests and responses
	OpenOnly bool           // skip jobs that have ended
	Rejected receipt.Reason // if set, find actions that were rejected for this reason
	Decided  time.Time      // if set, find holds that operators have resolved since this time
}

// hit is a match in a job's raw events. Building a [Timeline] is comparatively slow, so it is put
// off until a hit is known to be displayed.
type hit struct {
	job      string
	action   string // empty if the job ID matched
	exact    bool   // the match is a specific event of that action
	decision *Decision
	ms       int64 // time of that event, or of the job's last request
	held     bool
}

// focus makes the hit the subject of its job's timeline.
func (h *hit) focus(t *Timeline) *Timeline {
	t.decision = h.decision.withHold(t.Records)

	// The text may match any action, but if one needs attention, the operator should see that one.
	isSettled := t.Job.Open() == nil && t.Job.Urgent() == nil
	if h.exact || isSettled {
		t.subject = t.Job.Action(h.action)
	}
	return t
}

// Each calls fn for every result, without keeping them in memory.
func (s Search) Each(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	beats := ReadHeartbeats(ctx, log)
	return s.scan(ctx, log, func(h store.History) error {
		for _, hit := range s.hits(&h) {
			if err := fn(hit.focus(beats.Timeline(h))); err != nil {
				return err
			}
		}
		return nil
	})
}

// maxSearchTime limits [Search.Run], because a log can contain millions of jobs.
const maxSearchTime = time.Minute

// Run returns up to limit results, holds first and then the most recent. While it runs, it calls
// progress with the number of jobs searched so far, and with any of the first few results that it
// hasn't reported yet. If it fails, it returns what it has found along with the error.
func (s Search) Run(ctx context.Context, log store.WorkerStore, limit int, progress func(searched int, first []*Timeline)) (*Found, error) {
	const maxEarly = 20
	f := &Found{search: s, limit: limit, bulk: map[[3]string]*Bulk{}}
	begun := time.Now()

	var early []*Timeline
	add := func(hits ...hit) error {
		if time.Since(begun) > maxSearchTime {
			return errEnough
		}
		f.add(hits)
		if f.Searched%progressEvery == 0 {
			progress(f.Searched, early)
			early = nil
		}
		return nil
	}

	var err error
	if browser, ok := s.decisionIndex(log); ok && s.Text == "" { // The index alone has the answer.
		err = s.scanDecisions(ctx, browser, func(job string, d *Decision) error {
			return add(hit{job: job, action: d.action, exact: true, decision: d, ms: d.At.UnixMilli()})
		})
	} else {
		beats := ReadHeartbeats(ctx, log)
		err = s.scan(ctx, log, func(h store.History) error {
			hits := s.hits(&h)
			if len(hits) > 0 && f.Matches < maxEarly {
				early = append(early, hits[0].focus(beats.Timeline(h)))
			}
			return add(hits...)
		})
	}

	f.Complete = err == nil
	if errors.Is(err, errEnough) {
		err = nil
	}
	f.finish(ctx, log)
	return f, err
}

// decisionIndex returns the log's index of decisions, if it has one and the search can use it.
func (s Search) decisionIndex(log store.WorkerStore) (storeadmin.Extras, bool) {
	browser := storeadmin.Of(log)
	return browser, browser.ScanResolved != nil && !s.OpenOnly && !s.Decided.IsZero()
}

func (s Search) scanDecisions(ctx context.Context, log storeadmin.Extras, fn func(job string, d *Decision) error) error {
	return log.ScanResolved(ctx, s.Decided, func(r store.Record) error {
		if d := decisionOf(&r); d != nil {
			return fn(strings.Clone(r.JobID), d) // it may share memory with its event
		}
		return nil
	})
}

// scan calls fn for each job that may match.
func (s Search) scan(ctx context.Context, log store.WorkerStore, fn func(store.History) error) error {
	browser, ok := s.decisionIndex(log)
	if !ok {
		return viewEach(ctx, log, !s.OpenOnly, fn)
	}

	var jobs []string
	readErr := s.scanDecisions(ctx, browser, func(job string, _ *Decision) error {
		jobs = append(jobs, job)
		return nil
	})
	slices.Sort(jobs)

	for batch := range slices.Chunk(slices.Compact(jobs), batchSize) {
		for _, t := range ReadAll(ctx, log, batch...) {
			if len(t.Records) == 0 && !errors.Is(t.Err, ErrNoJob) {
				readErr = t.Err
			} else if err := fn(store.History{Job: t.ID, Records: t.Records, Now: t.Now}); err != nil {
				return err
			}
		}
	}
	return readErr
}

// hits returns the results in one job.
func (s Search) hits(h *store.History) (hits []hit) {
	inJobID := s.isIn(h.Job)
	var actions []string // those that contain the text
	summary := hit{job: h.Job}
	for i := range h.Records {
		r := &h.Records[i]
		if !inJobID && (s.isIn(r.ActionID) || s.isInEvent(&r.Event)) {
			actions = append(actions, r.ActionID)
		}
		if r.Type == store.ActionRequested {
			summary.ms = r.EmittedAtMS
		} else if r.ActionID != "" {
			summary.held = r.Type == store.HoldUnknown
		}
	}

	switch {
	case len(h.Records) == 0, !inJobID && len(actions) == 0:
		return nil
	case s.Decided.IsZero() && s.Rejected == "":
		summary.action = cmp.Or(actions...)
		return []hit{summary}
	}

	// A search for decisions or rejections has one hit for each matching event.
	for i := range h.Records {
		r := &h.Records[i]
		if !inJobID && !slices.Contains(actions, r.ActionID) {
			continue
		}
		if d := decisionOf(r); d != nil && !s.Decided.IsZero() && !d.At.Before(s.Decided) {
			hits = append(hits, hit{job: h.Job, action: r.ActionID, exact: true, decision: d, ms: r.CommitMS})
		} else if s.isRejection(r) {
			hits = append(hits, hit{job: h.Job, action: r.ActionID, exact: true, ms: r.CommitMS})
		}
	}
	return hits
}

func (s Search) isRejection(r *store.Record) bool {
	if s.Rejected == "" || r.Type != store.ActionRejected {
		return false
	}
	var rejection history.Hold
	return history.Decode(r.Detail, &rejection) == nil && rejection.Reason == s.Rejected
}

// isInEvent reports whether an event contains the search text. It skips the log's own IDs and
// digests, in which a text such as "ada" or "1799" can occur by chance.
func (s Search) isInEvent(e *store.Event) bool {
	switch {
	case e.Type == store.HoldResolved:
		var r history.Resolution
		return history.Decode(e.Detail, &r) == nil && s.isIn(r.By+"\n"+r.Reason+"\n"+r.Reference)
	case s.Hide || e.Type == store.Started:
		return false
	case e.Type == store.ActionRequested:
		route, _, _ := strings.Cut(e.Detail, "\n")
		req, _ := history.ParseRequest(e.ActionID, e.Detail) // a damaged request has no body
		return s.isIn(route) || s.isIn(headers.Redact(string(req.Payload)))
	}
	return s.isIn(headers.Redact(strings.Replace(e.Detail, e.PayloadDigest, "", 1)))
}

// escapes matches the escape sequences of JSON, URL-encoded forms and XML.
var escapes = regexp.MustCompile(`(\\u[[:xdigit:]]{4}|\\["/\\])+|%[[:xdigit:]]{2}|&#?\w+;`)

// isIn reports whether text contains the search text, either literally or after unescaping.
func (s Search) isIn(text string) bool {
	want := strings.ToLower(s.Text)
	if strings.Contains(strings.ToLower(text), want) {
		return true
	}
	if !strings.ContainsAny(text, `\%&+`) {
		return false
	}

	text = escapes.ReplaceAllStringFunc(text, func(escape string) (plain string) {
		switch escape[0] { // the pattern matches only valid escapes
		case '%':
			plain, _ = url.PathUnescape(escape)
		case '&':
			plain = html.UnescapeString(escape)
		default:
			_ = json.Unmarshal([]byte(`"`+escape+`"`), &plain)
		}
		return plain
	})
	return strings.Contains(strings.ReplaceAll(strings.ToLower(text), "+", " "), strings.ReplaceAll(want, "+", " "))
}

// Found is the result of a search.
type Found struct {
	Jobs     []*Timeline // holds first, then the latest
	Bulk     []*Bulk     // bulk decisions, of which Jobs lists only a few requests each
	Matches  int         // including those beyond the limit
	Searched int         // number of jobs
	Complete bool

	search Search
	limit  int
	hits   []hit
	bulk   map[[3]string]*Bulk
}

// Bulk summarizes one decision that was applied to many requests.
type Bulk struct {
	*Decision
	N int
}

// add records the hits in one job.
func (f *Found) add(hits []hit) {
	f.Searched++
	f.Matches += len(hits)
	for _, h := range hits {
		if !f.fold(h.decision) {
			f.hits = append(f.hits, h)
		}
	}
	if len(f.hits) > 4*f.limit {
		f.trim()
	}
}

// fold counts d toward its [Bulk], and reports whether it should be left out of the list, so that
// one bulk decision doesn't crowd out all the others. A search for a text lists every request.
func (f *Found) fold(d *Decision) bool {
	const shown = 3
	if d == nil || f.search.Text != "" {
		return false
	}

	key := [3]string{d.By, d.Decision, d.Reason}
	b := f.bulk[key]
	if b == nil {
		b = &Bulk{Decision: d}
		f.bulk[key] = b
	}
	b.N++
	if b.N == shown+1 {
		f.Bulk = append(f.Bulk, b)
	}
	if d.At.After(b.At) {
		b.Decision = d
	}
	return b.N > shown
}

// trim sorts the hits, and drops those beyond the limit.
func (f *Found) trim() {
	slices.SortFunc(f.hits, func(a, b hit) int {
		switch {
		case a.held == b.held:
			return cmp.Or(cmp.Compare(b.ms, a.ms), cmp.Compare(a.job, b.job))
		case a.held:
			return -1
		}
		return 1
	})
	f.hits = f.hits[:min(len(f.hits), f.limit)]
}

// finish reads the jobs of the hits that remain.
func (f *Found) finish(ctx context.Context, log store.WorkerStore) {
	f.trim()
	var jobs []string
	for _, h := range f.hits {
		jobs = append(jobs, h.job)
	}
	for i, t := range ReadAll(ctx, log, jobs...) {
		f.Jobs = append(f.Jobs, f.hits[i].focus(t))
	}
	slices.SortFunc(f.Bulk, func(a, b *Bulk) int { return b.At.Compare(a.At) })
}

// Summary says how many results there are, and how much of the log was searched.
func (f *Found) Summary() string {
	s := f.search
	text := Count(f.Matches, "job", "jobs")
	if !s.Decided.IsZero() {
		text = Count(f.Matches, "decision", "decisions")
	} else if s.Rejected != "" {
		text = Count(f.Matches, string(s.Rejected)+" request", string(s.Rejected)+" requests")
	}
	text += " found"
	if len(f.Jobs) < f.Matches {
		text += ", " + Number(len(f.Jobs)) + " shown"
	}

	switch {
	case !f.Complete:
		return text + ". The search stopped after " + Count(f.Searched, "job", "jobs") + ", so there may be more."
	case s.OpenOnly:
		return text + ". The search covered only open jobs."
	case s.Hide && s.Text != "":
		return text + ". The search covered all jobs, but no bodies."
	case !s.Decided.IsZero():
		return "Since " + Clock(s.Decided, time.Now()) + ": " + text + "."
	}
	return text + ". The search covered the whole log."
}
