package webui

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
)

// query parses the filter of a list, and counts the open jobs.
func (srv *server) query(r *http.Request) (explain.Query, *explain.Overview, error) {
	q, err := queryOf(r)
	if err != nil {
		return q, nil, err
	}
	o, err := explain.ReadOverview(r.Context(), srv.log)
	if err != nil {
		return q, nil, err
	}

	q, err = o.Complete(r.Context(), srv.log, q)
	if r.Method != http.MethodGet && explain.IsMisspelled(err) { // An error page would discard the input of a form.
		err = nil
	}
	return q, o, err
}

// badFilter returns the problem for the mistakes in a filter.
func badFilter(err error) error {
	return badAddress(explain.Plain(strings.ReplaceAll(err.Error(), "\n", "; ")))
}

// checkNone returns an error if the URL has one of the parameters, which only another page knows.
// The result would otherwise look filtered.
func checkNone(r *http.Request, page string, names ...string) error {
	for _, name := range names {
		if r.URL.Query().Get(name) != "" {
			return badAddress("The parameter " + name + " only works with " + page + ".")
		}
	}
	return nil
}

// queryOf parses a query from the URL or a form.
func queryOf(r *http.Request) (q explain.Query, err error) {
	if err := checkNone(r, "find", "text", "until", "decided", "where"); err != nil {
		return q, err
	}

	text := func(name string) string { return explain.Trim(r.FormValue(name)) }
	q = explain.Query{State: text("state"), Target: text("target"), Reason: text("reason"), Failure: text("failure"), Job: text("job"), Action: text("action")}
	if auto, err := strconv.ParseBool(text("auto")); err == nil {
		q.Auto = &auto
	} else if text("auto") != "" {
		return q, badAddress("The parameter auto must be true or false.")
	}
	q, err = q.Clean()
	if err != nil {
		return q, badAddress(err.Error())
	}

	// A rendered page turns "since" and "older" into fixed times, "from" and "before", so that its
	// form and links keep referring to the same requests.
	unlessFixed := func(typed, fixed string) string {
		if text(fixed) != "" {
			return ""
		}
		return text(typed)
	}
	q, err = q.Within(explain.Period{Since: unlessFixed("since", "from"), Older: unlessFixed("older", "before")}, time.Now().Truncate(time.Millisecond))
	if err != nil {
		return q, badFilter(err)
	}

	for name, at := range map[string]*time.Time{"from": &q.Since, "before": &q.Before} {
		if ms, err := strconv.ParseInt(text(name), 10, 64); err == nil {
			*at = time.UnixMilli(ms)
		} else if text(name) != "" {
			return q, badAddress("The parameter " + name + " is invalid. Check that the address is complete.")
		}
	}

	q.After, err = explain.ParseCursor(text("after"))
	if err != nil {
		return q, badAddress("The parameter after is invalid. Check that the address is complete.")
	}
	return q, nil
}

// valuesOf is the inverse of queryOf, but omits the position in the list.
func valuesOf(q explain.Query) url.Values {
	v := url.Values{}
	for name, value := range map[string]string{"state": q.State, "target": q.Target, "reason": q.Reason, "failure": q.Failure, "job": q.Job, "action": q.Action} {
		if value != "" {
			v.Set(name, value)
		}
	}
	for name, at := range map[string]time.Time{"from": q.Since, "before": q.Before} {
		if !at.IsZero() {
			v.Set(name, strconv.FormatInt(at.UnixMilli(), 10))
		}
	}
	if q.Auto != nil {
		v.Set("auto", strconv.FormatBool(*q.Auto))
	}
	return v
}
