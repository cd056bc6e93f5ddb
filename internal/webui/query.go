package webui

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/intentlog/intentlog/internal/duration"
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
	if r.Method != http.MethodGet && errors.Is(err, explain.ErrUnknownTarget) { // An error page would discard the input of a form.
		err = nil
	}
	return q, o, err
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
	if err := checkNone(r, "find", "text", "since", "until", "decided", "where"); err != nil {
		return q, err
	}

	text := func(name string) string { return explain.Trim(r.FormValue(name)) }
	q = explain.Query{State: text("state"), Target: text("target"), Reason: text("reason"), Failure: text("failure"), Job: text("job")}
	if auto, err := strconv.ParseBool(text("auto")); err == nil {
		q.Auto = &auto
	} else if text("auto") != "" {
		return q, badAddress("The parameter auto must be true or false.")
	}
	q, err = q.Clean()
	if err != nil {
		return q, badAddress(err.Error())
	}

	// A rendered page turns "older" into a fixed time, "before", so that its form and links keep
	// referring to the same requests.
	if ms, err := strconv.ParseInt(text("before"), 10, 64); err == nil {
		q.Before = time.UnixMilli(ms)
	} else if age, err := duration.Parse(text("older")); err == nil {
		q.Before = time.Now().Add(-age)
	} else if text("older") != "" || text("before") != "" {
		return q, badAddress("The parameter older must be a duration, such as 24h or 7d.")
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
	for name, value := range map[string]string{"state": q.State, "target": q.Target, "reason": q.Reason, "failure": q.Failure, "job": q.Job} {
		if value != "" {
			v.Set(name, value)
		}
	}
	if !q.Before.IsZero() {
		v.Set("before", strconv.FormatInt(q.Before.UnixMilli(), 10))
	}
	if q.Auto != nil {
		v.Set("auto", strconv.FormatBool(*q.Auto))
	}
	return v
}
