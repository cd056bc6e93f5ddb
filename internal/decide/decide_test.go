package decide

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
)

var update = flag.Bool("update", false, "rewrite testdata/decide.golden")

// column is one aspect of the facts, with all its values.
type column struct {
	name   string
	values []value
}

type value struct {
	name string
	set  func(*Facts, *history.Action)
}

// The requests of these tests were sent an hour ago, unless a column says otherwise.
var now = time.UnixMilli(1e12)

func sent(a *history.Action, n int) {
	a.Sent = n
	a.FirstSendMS = now.Add(-time.Hour).UnixMilli()
	a.LastSendMS = now.Add(-time.Hour).UnixMilli()
}

func held(a *history.Action, reason receipt.Reason) {
	a.Status = history.Held
	a.Hold.Reason = reason
}

func accepted(a *history.Action) {
	sent(a, 1)
	a.Status = history.Pending
	a.Accepted = "{}"
	a.AcceptedMS = now.Add(time.Hour).UnixMilli()
	a.Reference = "po_1"
}

// result returns what a function that returns err proves about the object po_1.
func result(err error) *Result {
	r := &Result{Proof: proofOf(err), Reason: reasonOf(err), Err: err, Stored: true}
	if slices.Contains([]Proof{Confirmed, Pending, Rejected}, r.Proof) {
		r.Receipt = &receipt.Receipt{Reference: "po_1"}
	}
	return r
}

var errReset = errors.New("connection reset")

func lookup(name string, err error) value {
	return value{name, func(f *Facts, _ *history.Action) {
		f.HasLookup = true
		f.Lookup = result(err)
	}}
}

func response(name string, err error) value {
	return value{name, func(f *Facts, a *history.Action) {
		a.Grant = 9
		a.FirstSendMS = cmp.Or(a.FirstSendMS, now.UnixMilli())
		f.Response = result(err)
		f.Unused = errors.Is(err, receipt.ErrUnprocessed)
	}}
}

// durations returns a column whose values are named after durations.
func durations(name string, set func(*Facts, *history.Action, time.Duration), all ...time.Duration) column {
	c := column{name: name}
	for _, d := range all {
		c.values = append(c.values, value{d.String(), func(f *Facts, a *history.Action) { set(f, a, d) }})
	}
	return c
}

func terms(name string, t history.Terms) value {
	return value{name, func(f *Facts, _ *history.Action) { f.Terms = t }}
}

var (
	unsent  = value{"unsent", func(*Facts, *history.Action) {}}
	once    = value{"sent", func(_ *Facts, a *history.Action) { sent(a, 1) }}
	retried = value{"retried", func(_ *Facts, a *history.Action) { sent(a, 2) }}
	forced  = value{"forced", func(_ *Facts, a *history.Action) { sent(a, 2); a.Forced = 1 }}
	pending = value{"pending", func(_ *Facts, a *history.Action) { accepted(a) }}
	refused = value{"refused", func(_ *Facts, a *history.Action) { sent(a, 1); held(a, receipt.ReasonUnclearRefusal) }}

	forbidden  = value{"403", func(_ *Facts, a *history.Action) { sent(a, 1); held(a, receipt.ReasonForbidden) }}
	redirected = value{"302", func(_ *Facts, a *history.Action) { sent(a, 1); held(a, receipt.ReasonUnexpectedResponse) }}

	resendRedirected = value{"302 to a retry", func(_ *Facts, a *history.Action) { sent(a, 2); held(a, receipt.ReasonUnexpectedResponse) }}

	throttledRetry = value{"429", func(_ *Facts, a *history.Action) {
		sent(a, 1)
		held(a, receipt.ReasonThrottled)
		a.Throttled = true
		a.Hold.Unsent = true
	}}
	allowedUnderKey = value{"allowed", func(_ *Facts, a *history.Action) {
		sent(a, 1)
		a.Allowed = true
		a.AllowedUnderKey = true
		a.Forced = 1
	}}
	stopped = value{"stopped", func(_ *Facts, a *history.Action) {
		sent(a, 1)
		held(a, receipt.ReasonCanceled)
		a.Stop = &history.Resolution{Decision: history.Stop}
	}}
	inReview = value{"in review", func(_ *Facts, a *history.Action) { sent(a, 1); held(a, receipt.ReasonUnsafeRetry) }}
	notAsked = value{"not asked", func(f *Facts, _ *history.Action) { f.HasLookup = true }}

	logs = column{"log", []value{
		unsent, once, retried, forced,
		{"sending", func(_ *Facts, a *history.Action) { sent(a, 0); a.Grant = 2 }},
		{"allowed", func(_ *Facts, a *history.Action) {
			sent(a, 1)
			a.Allowed = true
			a.Forced = 1
		}},
		refused,
		{"conflict", func(_ *Facts, a *history.Action) { sent(a, 1); held(a, receipt.ReasonConflict); a.Hold.Manual = true }},
		pending,
		{"overdue", func(_ *Facts, a *history.Action) { accepted(a); a.AcceptedMS = now.UnixMilli() }},
	}}
	lookups = column{"lookup", []value{
		{"none", func(*Facts, *history.Action) {}},
		notAsked,
		lookup("found", nil), lookup("pending", receipt.ErrPending), lookup("failed", receipt.ErrRejected), lookup("absent", receipt.ErrAbsent),
		lookup("in flight", receipt.ErrInFlight), lookup("conflict", receipt.ErrConflict), lookup("can't", receipt.ReasonNoLookup), lookup("error", errReset),
	}}
	contracts = column{"contract", []value{
		terms("none", history.Terms{}),
		terms("keys", history.Terms{KeyTTL: 2 * time.Hour}),
		terms("replays", history.Terms{KeyTTL: 2 * time.Hour, Replays: true}),
		terms("old keys", history.Terms{KeyTTL: time.Hour, Replays: true}),
		terms("repeatable", history.Terms{Repeatable: true}),
		terms("settled", history.Terms{Settles: time.Minute}),
		terms("unsettled", history.Terms{Settles: 2 * time.Hour}),
	}}
	expiries = column{"expired", []value{
		{"no", func(f *Facts, _ *history.Action) { f.Expires = now.Add(time.Millisecond) }},
		{"yes", func(f *Facts, _ *history.Action) { f.Expires = now }},
	}}
	responses = column{"response", []value{
		response("receipt", nil), response("pending", receipt.ErrPending), response("rejected", receipt.ErrRejected),
		{"rejected, not stored", func(f *Facts, a *history.Action) {
			response("", receipt.ErrRejected).set(f, a)
			f.Response.Stored = false
		}},
		response("unprocessed", receipt.ErrUnprocessed), response("conflict", receipt.ErrConflict), response("refusal", receipt.ReasonUnclearRefusal),
		response("403", receipt.ReasonAuth), response("lost", errReset),
	}}
	settings = column{"InDoubt", []value{
		{"unset", func(*Facts, *history.Action) {}},
		{"AtLeastOnce", func(f *Facts, _ *history.Action) { f.InDoubt = intentlog.AtLeastOnce }},
		{"AtLeastOnce, waiting", func(f *Facts, a *history.Action) {
			f.InDoubt = intentlog.AtLeastOnce
			a.SettingRetries = 9
			a.LastSendMS = now.Add(-15 * time.Minute).UnixMilli()
		}},
		{"AtLeastOnce, used up", func(f *Facts, a *history.Action) {
			f.InDoubt = intentlog.AtLeastOnce
			a.SettingRetries = 10
		}},
		{"AtMostOnce", func(f *Facts, _ *history.Action) { f.InDoubt = intentlog.AtMostOnce }},
	}}
	requestAges = durations("request's age", func(f *Facts, a *history.Action, age time.Duration) {
		f.InDoubt = intentlog.AtLeastOnce
		sent(a, 1)
		a.LastSendMS = now.Add(-age).UnixMilli()
	}, 9*time.Second, 10*time.Second, 44*time.Second, 45*time.Second, 29*time.Minute, 30*time.Minute)
	timesLeft = durations("expires in", func(f *Facts, _ *history.Action, left time.Duration) {
		f.Expires = now.Add(left)
	}, 10*time.Minute, 11*time.Minute)
	endedLogs = column{"log", []value{
		unsent, once, retried, forced, pending,
		{"another pending", func(_ *Facts, a *history.Action) { accepted(a); a.Reference = "po_2" }},
		{"confirmed", func(_ *Facts, a *history.Action) {
			sent(a, 1)
			a.Status = history.Confirmed
			a.Receipt = "{}"
			a.Reference = "po_1"
		}},
		{"rejected", func(_ *Facts, a *history.Action) { sent(a, 1); a.Status = history.Rejected }},
	}}
	reports = column{"report", []value{lookup("success", nil), lookup("pending", receipt.ErrPending), lookup("failure", receipt.ErrRejected)}}
)

func describe(step Step, err error) string {
	if errors.Is(err, ErrStopped) {
		return "error\talready stopped"
	}
	if err != nil {
		return "error\t" + errors.Unwrap(err).Error()
	}
	text := step.Verb.String() + "\t" + string(step.Reason)
	if step.Resolve != "" {
		text += ", then " + step.Resolve
	}
	return text
}

// each calls fn with the facts for all values of the columns, and returns its results as the rows
// of a table. It merges values with the same result, and writes "*" for a column that makes no
// difference.
func each(f Facts, a history.Action, columns []column, fn func(Facts) string) (rows []string) {
	if len(columns) == 0 {
		f.Action = &a
		f.Now = now
		f.AskedAt = now
		a.Status = cmp.Or(a.Status, history.Requested)
		return []string{fn(f)}
	}
	type group struct{ values, rows []string }
	var groups []group
	for _, v := range columns[0].values {
		f := f
		a := a
		v.set(&f, &a)
		below := each(f, a, columns[1:], fn)
		i := slices.IndexFunc(groups, func(g group) bool { return slices.Equal(g.rows, below) })
		if i < 0 {
			i = len(groups)
			groups = append(groups, group{rows: below})
		}
		groups[i].values = append(groups[i].values, v.name)
	}
	for _, g := range groups {
		name := strings.Join(g.values, " | ")
		if len(groups) == 1 {
			name = "*"
		}
		for _, row := range g.rows {
			rows = append(rows, name+"\t"+row)
		}
	}
	return rows
}

func TestGolden(t *testing.T) {
	next := func(f Facts) string { return describe(Next(f), nil) }
	var b strings.Builder
	for _, table := range []struct {
		title   string
		columns []column
		fn      func(Facts) string
	}{
		{"What follows from the log and the lookup", []column{logs, lookups, expiries, contracts}, next},
		{"What follows from a response, without a lookup", []column{responses, {"before", []value{unsent, once}}, contracts}, next},
		{"What InDoubt adds, without a promise", []column{{"log", []value{once, refused, pending}}, lookups, expiries, settings}, next},
		{"What InDoubt adds after a 403 or a 302, without a lookup", []column{{"log", []value{forbidden, redirected}}, expiries, settings}, next},
		{"What a lookup adds after a 302", []column{{"log", []value{redirected, resendRedirected}}, lookups, expiries, contracts}, next},
		{"When AtLeastOnce first resends", []column{timesLeft, {"lookup", []value{
			lookups.values[0], lookup("absent", receipt.ErrAbsent), lookup("can't", receipt.ReasonNoLookup), lookup("403", receipt.ReasonAuth),
			lookup("error", errReset), lookup("throttled", receipt.ReasonThrottled),
		}}, requestAges}, next},
		{"What a rate limit changes", []column{
			{"lookup", []value{notAsked, lookup("throttled", receipt.ReasonThrottled)}}, {"log", []value{once, throttledRetry, inReview}}, expiries, contracts,
		}, next},
		{"What follows if a lookup that may be blind finds nothing", []column{
			{"lookup", []value{lookup("blind", errors.Join(receipt.ErrAbsent, receipt.ReasonNoLookup))}}, {"log", []value{once}}, expiries, contracts, settings,
		}, next},
		{"What follows from an operator's retry that was given while the key was valid", []column{
			{"log", []value{allowedUnderKey}}, {"lookup", []value{lookups.values[0], lookup("absent", receipt.ErrAbsent), lookup("error", errReset)}}, contracts,
		}, next},
		{"What follows from a report", []column{reports, endedLogs, contracts}, func(f Facts) string {
			report := f.Lookup
			f.Lookup = nil
			return describe(Report(f, report))
		}},
		{"What follows from a cancellation", []column{endedLogs}, func(f Facts) string { return describe(Cancel(f, intentlog.Cancellation{})) }},
		{"What follows from a cancellation that may stop", []column{{"log", append(slices.Clone(endedLogs.values), refused, stopped)}}, func(f Facts) string {
			return describe(Cancel(f, intentlog.Cancellation{Stop: true}))
		}},
		{"What follows after a stop", []column{{"log", []value{stopped}}, lookups, contracts, settings}, next},
		{"What follows for a wrapped action, as its call and in recovery", []column{wrappedLogs, callers, wrappedLookups, wrappedContracts}, nextWrapped},
		{"What InDoubt adds for a wrapped action, without a promise or a lookup", []column{wrappedLogs, callers, settings}, nextWrapped},
		{"What follows for a wrapped action after its outcome", []column{endedWrappedLogs, callers, wrappedContracts}, nextWrapped},
	} {
		fmt.Fprintf(&b, "# %s\n", table.title)
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		for _, c := range table.columns {
			fmt.Fprintf(w, "%s\t", c.name)
		}
		fmt.Fprintf(w, "step\treason\n%s\n\n", strings.Join(each(Facts{}, history.Action{}, table.columns, table.fn), "\n"))
		require.NoError(t, w.Flush())
	}
	got := regexp.MustCompile(` +\n`).ReplaceAllString(strings.TrimSuffix(b.String(), "\n"), "\n")
	const golden = "testdata/decide.golden"
	if *update {
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "go test ./internal/decide -update rewrites it")
}

// The rules that hold for every combination, also for those that the golden file leaves out.
func TestInvariants(t *testing.T) {
	testenv.Sweep(t)
	anyResponse := column{values: append([]value{{"none", func(*Facts, *history.Action) {}}}, responses.values...)}
	targets := column{values: []value{unsent, {"no target", func(f *Facts, _ *history.Action) { f.NoTarget = errReset }}}}
	anyLog := column{values: append([]value{stopped}, logs.values...)}
	for _, columns := range [][]column{
		{anyLog, anyResponse, lookups, expiries, contracts, settings, targets},
		{wrappedLogs, callers, anyResponse, wrappedLookups, expiries, wrappedContracts, settings},
		{wrappedLogs, callers, lookups, expiries, contracts, settings, targets},
		{endedWrappedLogs, callers, expiries, contracts, settings, targets},
	} {
		each(Facts{}, history.Action{}, columns, func(f Facts) string {
			checkInvariants(t, f)
			return ""
		})
	}
}

func checkInvariants(t *testing.T, f Facts) {
	step := Next(f)
	a := f.Action
	holds := func(rule string, ok bool) {
		if !ok {
			t.Fatalf("%s: %+v for %+v, %+v", rule, step, f, *a)
		}
	}
	hasReceipt := f.Response.Is(Confirmed) || f.Lookup.Is(Confirmed)
	holds("only a receipt confirms", hasReceipt || step.Verb != Confirm)
	holds("a receipt is always recorded", !hasReceipt || step.HasReceipt())
	isContested := f.Response.Is(Rejected) || f.Response.Is(Pending) // the response is weighed first
	holds("an uncontested receipt confirms", !hasReceipt || isContested || step.Verb == Confirm)
	holds("a hold and a rejection have a reason", (step.Reason != "") == (step.Verb == Hold || step.Verb == Reject))
	if step.Verb == Send || step.Resolve == history.Retry {
		holds("nothing is sent after the expiry", !f.Expired())
		holds("a stopped action is never sent", a.Stop == nil)
		holds("a pending action is never sent", a.Accepted == "")
	}
	if step.Resolve == history.GiveUp && f.InDoubt == intentlog.AtLeastOnce {
		holds("doubt alone never abandons", f.Expired() || reasons[step.Reason].refusal)
	}
	if step.Verb == Send && f.MayHaveArrived() {
		promised := f.Terms.Repeatable || f.KeyLeft() > 0 || (f.Terms.Settles == time.Minute && f.Lookup.Is(Absent))
		holds("doubt is no reason to retry", promised || a.Allowed)
	}
	if step.Verb == Reject && f.MayHaveArrived() {
		holds("a rejection needs the service's word", f.Response.Is(Rejected) || f.Lookup.Is(Rejected) || f.Terms.Settles > 0)
		holds("a rejection needs a promise for the other requests", f.requests() == 1 || f.Terms.KeyTTL > 0 || f.Terms.Settles > 0)
	}
	checkWrapped(f, step, holds)
}
