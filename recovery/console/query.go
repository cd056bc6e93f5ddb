package console

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

// queryOf parses a query from the URL or a form.
func queryOf(r *http.Request) (q explain.Query, err error) {
	q = explain.Query{Target: r.FormValue("target"), Reason: r.FormValue("reason"), Job: strings.TrimSpace(r.FormValue("job"))}
	if auto := r.FormValue("auto"); auto == "0" || auto == "1" {
		q.Auto = new(auto == "1")
	} else if auto != "" {
		return q, badAddress("The parameter auto must be 0 or 1.")
	}
	before, older := r.FormValue("before"), r.FormValue("older")
	if ms, err := strconv.ParseInt(before, 10, 64); err == nil { // the cutoff at the time the page was rendered
		q.Before = time.UnixMilli(ms)
	} else if age, err := time.ParseDuration(older); err == nil {
		q.Before = time.Now().Add(-age)
	} else if older != "" || before != "" {
		return q, badAddress("An age is written like 24h.")
	}
	if since, job, ok := strings.Cut(r.FormValue("after"), "/"); ok {
		ms, err := strconv.ParseInt(since, 10, 64)
		if err != nil {
			return q, badAddress("It may be cut off.")
		}
		q.After.Job, q.After.Since = job, time.UnixMilli(ms)
	}
	return q, nil
}

// valuesOf is the inverse of queryOf, but omits the position in the list.
func valuesOf(q explain.Query) url.Values {
	v := url.Values{}
	for name, value := range map[string]string{"target": q.Target, "reason": q.Reason, "job": q.Job} {
		if value != "" {
			v.Set(name, value)
		}
	}
	if !q.Before.IsZero() {
		v.Set("before", strconv.FormatInt(q.Before.UnixMilli(), 10))
	}
	if q.Auto != nil {
		v.Set("auto", map[bool]string{true: "1", false: "0"}[*q.Auto])
	}
	return v
}

// look reads the query of a list, and the groups of the log. It returns false if it
// has shown an error instead. A target or a reason without open jobs is an error,
// because a misspelled name would otherwise appear to have no holds.
func (p *page) look(w http.ResponseWriter, r *http.Request) (q explain.Query, o *explain.Overview, ok bool) {
	q, err := queryOf(r)
	if err == nil {
		o, err = explain.Look(r.Context(), p.log)
	}
	switch {
	case err != nil:
		p.failed(w, r, err)
	case r.Method == http.MethodPost || len(q.Groups(o)) > 0:
		return q, o, true
	case q.Reason != "" && !slices.Contains(explain.Reasons(), q.Reason):
		p.failed(w, r, badAddress(fmt.Sprintf("There is no reason %.80q%s.", q.Reason, explain.Nearest(q.Reason, explain.Reasons()))))
	case q.Target != "" && !slices.Contains(o.Targets, q.Target):
		p.sorry(w, r, http.StatusNotFound, "This service is not among the open jobs", fmt.Sprintf("No open job has the target %.80q%s. In the whole log, %s on hold.",
			q.Target, explain.Nearest(q.Target, o.Targets), explain.Count(o.Needing+o.Resolving, "request is", "requests are")))
	default:
		return q, o, true
	}
	return q, nil, false
}

func (p *page) export(w http.ResponseWriter, r *http.Request) {
	if q, _, ok := p.look(w, r); ok {
		p.download(w, r, "on-hold", q.Each)
	}
}

// download sends jobs as a file, in the format that the parameter "as" names.
func (p *page) download(w http.ResponseWriter, r *http.Request, name string, each func(context.Context, store.Store, func(*explain.Timeline) error) error) {
	format, kind := "csv", "text/csv; charset=utf-8"
	if r.FormValue("as") == "json" {
		format, kind = "json", "application/json"
	}
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+"."+format+`"`)
	defer p.acquire(r.Context())()
	rows := 0
	err := explain.Export(w, format == "json", p.HidePayloads, func(write func(*explain.Timeline) error) error {
		return each(r.Context(), p.log, func(s *explain.Timeline) error {
			if rows++; rows%1000 == 1 {
				flush(w)
			}
			return write(s)
		})
	})
	if err != nil {
		p.Logger.WarnContext(r.Context(), "export cut off", "error", err)
		panic(http.ErrAbortHandler) // a truncated file must not look complete
	}
}
