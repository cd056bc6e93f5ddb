package backlog

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// maxReleaseCount is how long a count may delay a resume.
const maxReleaseCount = 10 * time.Second

// Release counts the requests that workers will send once a pause has ended.
type Release struct {
	requests  int
	wrapped   int        // further ones, which only their programs send
	names     jobs.Names // only the most frequent ones
	isPartial bool       // not all jobs could be read
	isUnknown bool       // the count was made by another process
}

// CountRelease counts the requests that wait for the pause with a pattern, and for no other. Call it
// before the resume, because workers begin to send at once. A failure only makes the count partial.
func CountRelease(ctx context.Context, log store.WorkerStore, lasting history.Pauses, pattern string) (r Release) {
	ending := lasting.Named(pattern)
	if ending == nil {
		return r
	}
	others := slices.DeleteFunc(slices.Clone(lasting), func(p history.Pause) bool { return p.ID == ending.ID })

	ctx, cancel := context.WithTimeout(ctx, maxReleaseCount)
	defer cancel()
	err := Query{State: AnyState}.EachJob(ctx, log, func(l jobs.Listed) error {
		r.add(l.Timeline, ending, others)
		return nil
	})
	r.isPartial = err != nil

	shown := r.names.Shown()
	maps.DeleteFunc(r.names, func(name string, _ int) bool { return !slices.Contains(shown, name) })
	return r
}

// add counts a job's requests from the first that the pause covers. The later ones wait behind it,
// whatever their targets are.
func (r *Release) add(t *jobs.Timeline, ending *history.Pause, others history.Pauses) {
	if t.Err != nil || t.Job.Blocker() != nil {
		return
	}

	isBehindPause := false
	for _, a := range t.Actions() {
		if !a.Status.Open() || a.Status == history.Pending {
			continue
		}
		if a.AwaitsCall() && ending.Covers(a.Target()) {
			r.wrapped++
		}
		if !a.WillBeSent() || others.Of(a.Target()) != nil {
			return
		}

		isBehindPause = isBehindPause || ending.Covers(a.Target())
		if isBehindPause {
			r.requests++
			r.names.Add(a.ID)
		}
	}
}

// Text says whose pause a resume has ended, and what that releases.
func (r Release) Text(ended *history.Pause) string {
	text := explain.WithVerb(ended.Target, "is", "are") + " resumed. " + display.Sentence(explain.Signed("The pause was set", "", ended.Owners)) + " " + r.released()
	if r.wrapped > 0 {
		text += " " + explain.AwaitCalls(r.wrapped)
	}
	return text
}

// released counts the requests that workers will send.
func (r Release) released() string {
	text := "This releases "
	switch {
	case r.isUnknown:
		return "It had already been resumed, so this page can't count what that released."
	case r.isPartial:
		text += "at least " + display.Requests(r.requests) + ", but not all could be counted."
	case r.requests == 0:
		return text + "no request."
	default:
		text += display.Requests(r.requests) + "."
	}
	if len(r.names) == 0 {
		return text
	}

	text += " By action: " + r.names.String()
	rest := r.requests
	for _, n := range r.names {
		rest -= n
	}
	if rest > 0 {
		text += ", and " + display.Number(rest) + " with other names"
	}
	return text + "."
}

// Values encodes the release for the URL of the page that follows a resume.
func (r Release) Values() url.Values {
	v := url.Values{"released": {strconv.Itoa(r.requests)}}
	for _, name := range r.names.Shown() {
		v.Add("action", name)
		v.Add("count", strconv.Itoa(r.names[name]))
	}
	if r.wrapped > 0 {
		v.Set("wrapped", strconv.Itoa(r.wrapped))
	}
	if r.isPartial {
		v.Set("partial", "1")
	}
	return v
}

// ParseRelease decodes the result of [Release.Values], and ignores what that can't have written.
func ParseRelease(v url.Values) Release {
	r := Release{names: jobs.Names{}, isPartial: v.Has("partial"), isUnknown: !v.Has("released")}
	r.requests, _ = strconv.Atoi(v.Get("released"))
	r.wrapped, _ = strconv.Atoi(v.Get("wrapped"))
	for i := range min(len(v["action"]), len(v["count"]), jobs.MaxNames) {
		if n, err := strconv.Atoi(v["count"][i]); err == nil && ids.CheckName(v["action"][i]) == nil {
			r.names[v["action"][i]] = n
		}
	}
	return r
}
