package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Search finds actions in the whole log, including those of jobs that have ended. The zero Search
// matches all of them.
type Search struct {
	Text     string // matched against IDs, requests, responses and decisions; see [match]
	Hide     bool   // search only what is shown where payloads are hidden
	OpenOnly bool   // skip jobs that have ended

	Target, Job, Action string    // as in a [Query]
	State               State     // of the action or, if only jobs can have that state, of its job
	Since, Until        time.Time // of the request; Until is excluded

	Decided time.Time // if set, find the operators' decisions since this time, instead of actions
}

// Filters holds the texts that an operator can type to narrow a [Search].
type Filters struct{ Text, Target, Job, Action, State, Since, Until, Decided string }

// Search returns the search for the filters. Pass it through [Search.Complete].
func (f Filters) Search(now time.Time) (s Search, err error) {
	s = Search{Text: Trim(f.Text), Target: Trim(f.Target), Job: Trim(f.Job), Action: Trim(f.Action)}
	var errs [4]error
	s.State, errs[0] = ParseState(f.State)
	s.Since, errs[1] = parseSince(f.Since, now)
	s.Until, errs[2] = parseMoment("until", f.Until, now, 24*time.Hour)
	s.Decided, errs[3] = parseMoment("decided", f.Decided, now, 0)
	if !s.Until.IsZero() && !s.Since.Before(s.Until) {
		return s, errors.New("since is later than until, so nothing would match: swap them")
	}
	return s, errors.Join(errs[:]...)
}

// hit is one result of a search.
type hit struct {
	job      string
	action   string // empty if the result is the job itself
	decision string // the ID of its event
	match    match
	state    State
	ms       int64 // time of the decision, or else of the request
}

// row returns the hit as a row of its job.
func (h *hit) row(t *Timeline) *Timeline {
	row := t.For(t.Job.Action(h.action))
	row.decision = t.DecisionByID(h.decision)
	return row
}

// Each calls fn for every result, without keeping them in memory.
func (s Search) Each(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	return s.scan(ctx, log, func(t *Timeline, hits []hit) error {
		for _, h := range hits {
			if err := fn(h.row(t)); err != nil {
				return err
			}
		}
		return nil
	})
}

// scan calls fn for each job that it reads. The timeline is nil if there are no hits.
func (s Search) scan(ctx context.Context, log store.WorkerStore, fn func(*Timeline, []hit) error) error {
	beats := ReadHeartbeats(ctx, log)
	m := newMatcher(s.Text)
	visit := func(h store.History) error {
		// Building a timeline is comparatively slow, so the text is looked for in the raw events.
		matches := s.matchesIn(m, &h)
		if len(matches) == 0 {
			return fn(nil, nil)
		}
		t := beats.Timeline(h)
		return fn(t, s.hits(t, matches))
	}

	if s.Decided.IsZero() || s.OpenOnly {
		return ViewEach(ctx, log, !s.OpenOnly, visit)
	}
	return eachDecided(ctx, log, s.Decided, visit)
}

// eachDecided calls fn for each job that may have had a decision since a time.
func eachDecided(ctx context.Context, log store.WorkerStore, since time.Time, fn func(store.History) error) error {
	index := storeadmin.Of(log).ScanResolved
	if index == nil {
		return ViewEach(ctx, log, true, func(h store.History) error {
			if n := len(h.Records); n == 0 || h.Records[n-1].CommitMS < since.UnixMilli() {
				return nil
			}
			return fn(h)
		})
	}

	var jobs []string
	readErr := index(ctx, since, func(r store.Record) error {
		if decisionOf(&r) != nil {
			jobs = append(jobs, strings.Clone(r.JobID)) // it may share memory with its event
		}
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

// matchesIn returns how well the text matches each action of a job, by its ID. The entry for "" is
// for the job itself, and applies to all of its actions.
func (s Search) matchesIn(m *matcher, h *store.History) map[string]match {
	if len(h.Records) == 0 || !strings.Contains(h.Job, s.Job) || !(actionFilter{s.Action, s.Since}).mayMatch(h.Records) {
		return nil
	}

	var matches map[string]match
	note := func(action string, found match) {
		if found > matches[action] {
			if matches == nil {
				matches = map[string]match{}
			}
			matches[action] = found
		}
	}

	inID := m.inID(h.Job)
	note("", inID)
	inResults := noMatch
	for i := 0; i < len(h.Records) && inID != exactMatch; i++ {
		if e := &h.Records[i].Event; e.ActionID == "" {
			inResults = max(inResults, s.matchEvent(m, e))
		} else if matches[e.ActionID] != exactMatch {
			note(e.ActionID, s.matchEvent(m, e))
		}
	}

	// A job's results often quote one of its requests, which doesn't make the others match.
	if len(matches) == 0 {
		note("", inResults)
	}
	return matches
}

// matchEvent looks for the text in an event. It skips the log's own IDs and digests, in which a text
// such as "ada" or "1799" can occur by chance.
func (s Search) matchEvent(m *matcher, e *store.Event) match {
	switch {
	case e.Type == store.Started:
		return noMatch
	case e.Type == store.ActionRequested:
		inID := m.inID(e.ActionID)
		if m.compare(e.Detail, false) == noMatch && !strings.Contains(e.Detail, "body: base64\n") {
			return inID
		}
		return max(inID, m.in(s.shownOfRequest(e)))
	case m.compare(e.Detail, false) == noMatch:
		return noMatch
	case e.Type != store.HoldResolved && !s.Hide:
		return m.in(strings.Replace(e.Detail, e.PayloadDigest, "", 1))
	}

	var shown struct{ Reference string }
	_ = history.Decode(e.Detail, &shown) // A damaged event has none.
	text := shown.Reference
	if d := decisionOf(&store.Record{Event: *e}); d != nil {
		text += "\n" + d.By + "\n" + oneLine(d.Why)
	}
	return m.in(text)
}

// shownOfRequest returns the parts of a recorded request that operators see.
func (s Search) shownOfRequest(e *store.Event) string {
	req, _ := history.ParseRequest(e.ActionID, e.Detail) // A damaged request is empty.
	lines := []string{req.Target, req.Method + " " + req.Path}
	for name, values := range req.Header {
		lines = append(lines, name+": "+strings.Join(values, ", "))
	}
	if !s.Hide {
		lines = append(lines, string(req.Payload))
	}
	return strings.Join(lines, "\n")
}

// hits returns the results in a job whose text matches.
func (s Search) hits(t *Timeline, matches map[string]match) (hits []hit) {
	if s.Decided.IsZero() {
		for _, row := range t.Actions() {
			if h := s.hitOf(row, matches); h.match != noMatch {
				hits = append(hits, h)
			}
		}
		return hits
	}

	for _, d := range t.decided {
		h := s.hitOf(t.For(t.Job.Action(d.Action)), matches)
		if h.match != noMatch && !d.At.Before(s.Decided.Truncate(time.Millisecond)) {
			h.decision = d.ID
			h.ms = d.At.UnixMilli()
			hits = append(hits, h)
		}
	}
	return hits
}

// hitOf returns the hit for a row. Its match is noMatch if the search doesn't select the row.
func (s Search) hitOf(row *Timeline, matches map[string]match) hit {
	h := hit{job: row.ID, state: row.State(), ms: row.Job.FirstMS, match: matches[""]}
	if a := row.subject; a != nil {
		h.action = a.ID
		h.ms = a.Recorded().UnixMilli()
		h.match = max(h.match, matches[a.ID])
	} else {
		for _, found := range matches {
			h.match = max(h.match, found)
		}
	}

	var target string
	if a := row.Subject(); a != nil {
		target = a.Target()
	}
	at := time.UnixMilli(h.ms)
	hasState := s.State == "" || s.State == h.state || (isStateOfJobs(s.State) && s.State == row.JobState())
	isInPeriod := !at.Before(s.Since) && (s.Until.IsZero() || at.Before(s.Until))
	if !hasState || !isInPeriod || !ids.MatchesTarget(s.Target, target) || !matchesName(s.Action, h.action) {
		h.match = noMatch
	}
	return h
}
