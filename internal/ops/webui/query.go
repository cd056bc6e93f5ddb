package webui

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// query parses the filter of a list, and counts the open jobs. known has the page's parameters.
func (srv *server) query(r *http.Request, known []string) (backlog.Query, *backlog.Overview, error) {
	if err := checkParameters(r, known); err != nil {
		return backlog.Query{}, nil, err
	}
	q, err := queryOf(r)
	if err != nil {
		return q, nil, err
	}
	o, err := backlog.ReadOverview(r.Context(), srv.log)
	if err != nil {
		return q, nil, err
	}

	q, err = o.Complete(r.Context(), srv.log, q)
	if r.Method != http.MethodGet && filters.IsMisspelled(err) { // An error page would discard the input of a form.
		err = nil
	}
	return q, o, err
}

// filterError is a mistake in a filter. A page that has the filter's form shows it there.
type filterError string

func (e filterError) Error() string { return string(e) }

// badFilter returns the error for the mistakes in a filter.
func badFilter(err error) error { return filterError(strings.ReplaceAll(err.Error(), "\n", "; ")) }

// typoIn returns a message and a status if an error is a mistake in a filter, and otherwise "".
func typoIn(err error) (text string, status int) {
	if _, isInvalid := errors.AsType[filterError](err); isInvalid {
		status = http.StatusBadRequest
	} else if filters.IsMisspelled(err) {
		status = http.StatusNotFound
	} else {
		return "", 0
	}
	return "The filter has a mistake: " + display.Line(err.Error(), 1000) + ".", status
}

// The parameters of the pages that have a filter.
var (
	filterParameters = []string{"state", "target", "reason", "failure", "auto", "job", "action", "since", "older", "order"}
	listParameters   = append(slices.Clip(filterParameters), "after")
	exportParameters = append(slices.Clip(filterParameters), "as")
	findParameters   = []string{"text", "target", "job", "action", "state", "since", "until", "where", "decided", "bulk", "as"}
)

// checkParameters returns an error unless the page will use all of its URL. The result would
// otherwise look filtered.
func checkParameters(r *http.Request, known []string) error {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return filterError("the address can't be read: " + err.Error())
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch value := values.Get(name); {
		case !slices.Contains(known, name):
			return filterError(fmt.Sprintf("unknown parameter %.40q: this page has %s", name, strings.Join(known, ", ")))
		case len(values[name]) > 1:
			return filterError("the parameter " + name + " takes one value")
		case name == "order" && value != "" && value != "amount":
			return filterError("the parameter order must be amount, or empty")
		case name == "as" && value != "" && value != "csv" && value != "json":
			return filterError("the parameter as must be csv or json")
		}
	}
	return nil
}

// queryOf parses a query from the URL or a form.
func queryOf(r *http.Request) (q backlog.Query, err error) {
	text := func(name string) string { return display.Trim(r.FormValue(name)) }
	q = backlog.Query{State: jobs.State(text("state")), Target: text("target"), Reason: text("reason"), Failure: text("failure"), Job: text("job"), Action: text("action")}
	if auto, err := strconv.ParseBool(text("auto")); err == nil {
		q.Auto = &auto
	} else if text("auto") != "" {
		return q, filterError("the parameter auto must be true or false")
	}
	q, err = q.Clean()
	if err != nil {
		return q, badFilter(err)
	}

	q.Filter, err = q.Within(filters.Period{Since: text("since"), Older: text("older")}, time.Now().Truncate(time.Millisecond))
	if err != nil {
		return q, badFilter(err)
	}

	q.After, err = backlog.ParseCursor(text("after"))
	if err != nil {
		return q, filterError("the parameter after is invalid: check that the address is complete")
	}
	return q, nil
}

// valuesOf is the inverse of queryOf, but omits the position in the list. An age becomes a time.
func valuesOf(q backlog.Query) url.Values {
	v := url.Values{}
	period := q.Period()
	for name, value := range map[string]string{
		"target": q.Target, "reason": q.Reason, "failure": q.Failure, "job": q.Job, "action": q.Action,
		"since": period.Since, "older": period.Older,
	} {
		if value != "" {
			v.Set(name, value)
		}
	}
	if indexed, isOpen := q.State.Indexed(); isOpen {
		v.Set("state", indexed.String())
	}
	if q.Auto != nil {
		v.Set("auto", strconv.FormatBool(*q.Auto))
	}
	return v
}
