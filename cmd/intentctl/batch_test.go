package main

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// A biller is an office whose services count what they receive. They do what the path of a
// request says, but only the first time. The bank has no lookup, and that of the cards is failing.
type biller struct {
	office
	console tab

	mu       sync.Mutex
	tried    map[string]bool
	received []string // the job of each request that has arrived
	jobs     []string
}

func eachBiller(t *testing.T, test func(*testing.T, *biller)) {
	eachOffice(t, func(t *testing.T, o office) {
		b := &biller{office: o, console: newTab(t, o.Log(), "ada"), tried: map[string]bool{}}
		bank := intentlog.Target{MaxSends: 1, BreakerThreshold: -1, Send: b.receive}
		cards := bank
		cards.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF }

		w, err := worker.Open(t.Context(), o.Log(), &worker.Options{Targets: intentlog.Targets{"pay/bank": bank, "pay/cards": cards}})
		require.NoError(t, err)
		t.Cleanup(func() { w.Close() })
		b.Worker = w
		test(t, b)
	})
}

func (b *biller) receive(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	isFirst := !b.tried[r.Job]
	b.tried[r.Job] = true
	if isFirst && r.Intent.Path == "/down" {
		return nil, receipt.ErrUnprocessed
	}

	b.received = append(b.received, r.Job)
	if isFirst && r.Intent.Path == "/lose" {
		return nil, io.ErrUnexpectedEOF
	}
	return &receipt.Receipt{Reference: "ok"}, nil
}

// queue records one request in each job.
func (b *biller) queue(target, path string, jobs ...string) {
	for _, job := range jobs {
		require.NoError(b.t, b.Enqueue(b.t.Context(), job, "invoice", intent.POST("pay/"+target, path, nil)))
	}
	b.jobs = append(b.jobs, jobs...)
}

// hold is like queue, but also makes the first attempt.
func (b *biller) hold(target, path string, jobs ...string) {
	b.queue(target, path, jobs...)
	b.work(jobs...)
}

// work runs the worker on some jobs, and returns the job of each request that has arrived meanwhile.
func (b *biller) work(jobs ...string) []string {
	b.received = nil
	for _, job := range jobs {
		_, err := b.RunOnce(b.t.Context(), job)
		require.NoError(b.t, err)
	}
	return b.received
}

// approved returns a command with the flags that its dry run prints.
func (b *biller) approved(command string) string {
	defer time.Sleep(5 * time.Millisecond)
	return command + goAhead(b.say(exitOK, command))
}

func (b *biller) jobsIn(state string) []string { return b.export("job", "find", "--state", state) }

var stillOpen = regexp.MustCompile(`Still open with this filter: .*`)

// cancelList cancels a whole list, and returns the line about what is still open, and its links.
func (b *biller) cancelList(path string) (line string, links []string) {
	line = html.UnescapeString(stillOpen.FindString(b.console.save(fill(b.console.get(path), "cancel", "all"))))
	for _, m := range regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(line, -1) {
		links = append(links, "/"+m[1])
	}
	return line, links
}

var filterField = regexp.MustCompile(`<input name="(\w+)" value="([^"]*)"|<select name="(\w+)">.*?<option value="([^"]*)" selected`)

// shownFilter returns what a browser would submit for the visible fields of a list's filter.
func shownFilter(page string) url.Values {
	_, form, _ := strings.Cut(page, `<form class="filter"`)
	form, _, _ = strings.Cut(form, "</form>")
	values := url.Values{}
	for _, m := range filterField.FindAllStringSubmatch(form, -1) {
		if value := html.UnescapeString(m[2] + m[4]); value != "" {
			values.Set(m[1]+m[3], value)
		}
	}
	return values
}

func TestStillOpenKeepsSpanOfTime(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		mark := func() string { // A recorded time can be a second early.
			time.Sleep(10 * time.Millisecond)
			defer time.Sleep(1100 * time.Millisecond)
			return time.Now().UTC().Format("2006-01-02 15:04:05.999")
		}
		b.queue("bank", "/", "earlier")
		since := mark()
		b.queue("bank", "/", "bad-queued")
		b.hold("bank", "/down", "bad-held")
		older := mark()
		b.queue("bank", "/", "good-queued")
		b.hold("bank", "/down", "good-held")

		filter := url.Values{"state": {"active"}, "target": {"pay"}, "since": {since}, "older": {older}}
		line, links := b.cancelList("/list?" + filter.Encode())
		var shown url.Values
		for _, link := range links {
			shown = shownFilter(b.console.get(link))
			b.cancelList(link)
		}
		require.ElementsMatch(t, []string{"bad-queued", "bad-held"}, b.jobsIn("canceled"))
		require.ElementsMatch(t, []string{"earlier", "good-queued", "good-held"}, b.work(b.jobs...))

		filter.Set("state", "held")
		require.Equal(t, filter, shown)
		require.Contains(t, line, ">1 request on hold</a>.")
	})
}

func TestStillOpenOffersNoWiderList(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", "queued")
		b.hold("bank", "/lose", "lost")
		for i, filter := range []string{"target=pay&reason=throttled", "target=pay&failure=unsent", "target=pay&auto=true"} {
			b.hold("bank", "/down", fmt.Sprint("down-", i))
			line, _ := b.cancelList("/list?" + filter)
			require.Contains(t, line, ": nothing on hold.", filter)
		}
		require.Equal(t, []string{"queued"}, b.work(b.jobs...))

		b.queue("bank", "/", "unwanted")
		line, _ := b.cancelList("/list?state=active")
		require.Contains(t, line, ": nothing in progress.")
		require.Len(t, b.jobsIn("canceled"), 4)
	})
}

func TestListShowsItsWholeFilter(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("bank", "/down", "42/down")
		time.Sleep(10 * time.Millisecond)
		filter := url.Values{
			"state": {"held"}, "target": {"pay"}, "reason": {"throttled"}, "failure": {"unsent"}, "auto": {"true"},
			"job": {"42/*"}, "action": {"invoice"}, "since": {"2h"}, "older": {"1ms"}, "order": {"amount"},
		}
		shown := shownFilter(b.console.get("/list?" + filter.Encode()))
		for name, age := range map[string]time.Duration{"since": 2 * time.Hour, "older": 0} {
			at, err := time.Parse(time.DateTime, shown.Get(name))
			if err != nil { // On a full minute, it has no seconds.
				at, err = time.Parse(time.DateTime, shown.Get(name)+":00")
			}
			require.NoError(t, err)
			require.WithinDuration(t, time.Now().Add(-age), at, time.Minute)
			filter.Set(name, shown.Get(name))
		}
		require.Equal(t, filter, shown)

		page := b.console.get("/list?" + shown.Encode())
		require.Contains(t, page, "1 request on hold</h1>")
		require.Equal(t, filter, shownFilter(page))

		// A mistake loses no part of it.
		for name, value := range map[string]string{"state": "active", "reason": "throtled"} {
			mistyped := shownFilter(page)
			mistyped.Set(name, value)
			w := b.console.ask("GET", "/list?"+mistyped.Encode(), nil)
			require.Equal(t, http.StatusBadRequest, w.Code)
			require.Equal(t, mistyped, shownFilter(w.Body.String()))
		}
		for _, gone := range []string{"from", "before"} {
			require.Contains(t, b.console.get("/list?"+gone+"=1700000000000"), "unknown parameter")
		}
	})
}

// outage leaves two holds that need a decision, and two that may resolve automatically: one whose
// request has arrived, and one whose request hasn't.
func (b *biller) outage() {
	b.hold("bank", "/lose", "manual-0", "manual-1")
	b.hold("cards", "/lose", "arrived")
	b.hold("cards", "/down", "unsent")
	require.Contains(b.t, b.say(exitAttention, "list"), "2 jobs need a decision, 2 may resolve automatically")
}

func TestRetryByFilterLeavesResolvingHolds(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		dryRun := b.say(exitOK, "retry --target pay")
		saved := b.say(exitOK, b.approved("retry --target pay"))
		require.ElementsMatch(t, []string{"manual-0", "manual-1", "unsent"}, b.work(b.jobs...))
		require.Contains(t, saved, "3 decisions saved, 1 skipped.")
		for _, out := range []string{dryRun, saved, b.say(exitFailure, "retry --job arrived")} {
			require.Regexp(t, `1 request is left .* --auto.* Affected: arrived/invoice\.`, out)
		}

		b.say(exitOK, b.approved("retry --auto"))
		require.Equal(t, []string{"arrived"}, b.work(b.jobs...))
	})
}

func TestDecisionByFilterLeavesResolvingHolds(t *testing.T) {
	t.Parallel()
	for verdict, state := range map[string]string{"confirm": "done", "reject": "rejected"} {
		eachBiller(t, func(t *testing.T, b *biller) {
			b.outage()
			saved := b.say(exitOK, b.approved(verdict+" --target pay"))
			require.ElementsMatch(t, []string{"manual-0", "manual-1"}, b.jobsIn(state))
			require.Contains(t, saved, "Affected: arrived/invoice, unsent/invoice.")

			b.say(exitOK, verdict+" arrived unsent --auto"+asAda)
			require.Len(t, b.jobsIn(state), 4)
		})
	}
}

func TestAutoIsAFilter(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		b.queue("bank", "/", "queued")
		require.ElementsMatch(t, []string{"arrived", "unsent"}, b.export("job", "list", "--auto"))
		require.Contains(t, b.say(exitAttention, "list --auto"), "0 jobs need a decision, 2 may resolve")
		require.Contains(t, b.say(exitAttention, "list --auto=false"), "2 jobs need a decision, 0 may resolve")
		for _, wrong := range []string{"list --auto --state active", "list --auto=perhaps", "retry --auto=false arrived"} {
			b.say(exitUsage, wrong)
		}

		require.Contains(t, b.say(exitOK, "cancel --target pay"), "--count 5 ")
		require.Contains(t, b.say(exitOK, b.approved("cancel --auto")), "1 request canceled, 1 stopped.")
		require.Equal(t, []string{"queued"}, b.work(b.jobs...))
	})
}

// The operator hasn't looked into a hold that has come to need a decision since the dry run.
func TestResolvingCountsAtDryRun(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		retry := b.approved("retry --target pay")
		w, err := worker.Open(t.Context(), b.Log(), &worker.Options{Targets: intentlog.Targets{"pay/cards": {Send: b.receive, Contract: receipt.Contract{
			Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent },
		}}}})
		require.NoError(t, err)
		defer w.Close()
		_, err = w.RunOnce(t.Context(), "arrived")
		require.NoError(t, err)
		require.Contains(t, b.say(exitAttention, "list"), "3 jobs need a decision")

		b.say(exitOK, retry)
		require.ElementsMatch(t, []string{"manual-0", "manual-1", "unsent"}, b.work(b.jobs...))
	})
}

// decideList submits a list's form with a count, and again for as long as it gets a new warning.
func (b *biller) decideList(page, decision, scope, count string) string {
	for range 3 {
		form := fill(page, decision, scope)
		form.Set("count", count)
		page = b.console.save(form)
		if !strings.Contains(page, "save again") {
			break
		}
	}
	return page
}

func TestWholeListLeavesResolvingHolds(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		b.hold("cards", "/lose", "settled")
		list := b.console.get("/list")
		time.Sleep(5 * time.Millisecond)
		b.say(exitOK, "report succeeded settled --by bob")

		refused := b.decideList(list, "retry", "all", "5")
		require.Contains(t, refused, "This decision applies to 3 requests.")
		require.Regexp(t, `(?s)3 of 5 may resolve automatically.*“Mark as done” applies to 2, “Reject it” applies to 2, “Send again” applies to 3, “[^”]+” applies to 5\.`, list)
		require.Regexp(t, `(?s)3 decisions saved, 1 skipped</h1>.*Affected: arrived/invoice\.`, b.decideList(refused, "retry", "all", "3"))
		require.ElementsMatch(t, []string{"manual-0", "manual-1", "unsent"}, b.work(b.jobs...))

		require.Contains(t, b.decideList(b.console.get("/list"), "confirm", "all", "1"), "All of these requests may resolve automatically")
		b.decideList(b.console.get("/list?auto=true"), "retry", "selected", "1")
		require.Equal(t, []string{"arrived"}, b.work(b.jobs...))

		b.hold("cards", "/lose", "ticked")
		b.decideList(b.console.get("/list"), "retry", "selected", "1")
		require.Equal(t, []string{"ticked"}, b.work(b.jobs...))
	})
}

func TestJobPrefix(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		for _, customer := range []string{"42", "142", "acme", "Acme"} {
			b.queue("bank", "/", customer+"/queued")
			b.hold("bank", "/down", customer+"/held")
		}
		require.ElementsMatch(t, []string{"42/queued", "42/held"}, b.export("job", "find", "--job", "42/*"))
		require.Len(t, b.export("job", "find", "--job", "42/"), 4)
		for _, typed := range []string{"42/*", " 42/*\u00a0", "4*", "acme/*", "Acme/*"} {
			require.Contains(t, b.run(exitOK, "find", "--job", typed), "2 requests found", typed)
			require.Len(t, b.export("job", "list", "--job", typed), 1, typed)

			job := "job=" + url.QueryEscape(typed)
			require.Contains(t, b.console.get("/find?"+job), "2 requests found", typed)
			require.Contains(t, b.console.get("/list?"+job), "1 request on hold</h1>", typed)
			require.Contains(t, b.console.get("/list?state=active&"+job), "1 request in progress</h1>", typed)
		}

		// The jobs of 142 end after the dry run, but are no part of the batch.
		cancel := b.approved("cancel --job 42/*")
		require.Len(t, b.work("142/queued", "142/held"), 2)
		require.Equal(t, "2 requests canceled.\n", b.say(exitOK, cancel))
		_, links := b.cancelList("/list?state=active&job=acme/*")
		b.cancelList(links[0])
		require.ElementsMatch(t, []string{"Acme/queued", "Acme/held"}, b.work(b.jobs...))
	})
}

func TestJobThatNoIDCanMatch(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	console := newTab(t, o.Log(), "ada")
	for typed, cause := range map[string]string{
		"*": "a lone *", " * ": "a lone *", "42/*/mail": "only come last", "*42": "only come last", "42/**": "only come last",
		"'42/*'": "only come last", `"42/"`: "no spaces or quotes", "42 /*": "no spaces or quotes", "zoë/*": "ASCII", strings.Repeat("4", 201): "up to 200",
	} {
		for _, command := range []string{"find", "list", "cancel", "retry", "recover"} {
			require.Contains(t, o.run(exitUsage, command, "--job", typed), cause)
		}
		for _, path := range []string{"/find", "/list", "/export"} {
			w := console.ask("GET", path+"?job="+url.QueryEscape(typed), nil)
			require.Equal(t, http.StatusBadRequest, w.Code, typed)
			require.Contains(t, w.Body.String(), cause)
		}
	}
}

func numbered(prefix string, n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return jobs
}

// namedJobs returns the jobs whose requests a result names.
func namedJobs(result string) (jobs []string) {
	for _, m := range regexp.MustCompile(`(bill-\d+)/invoice`).FindAllStringSubmatch(result, -1) {
		jobs = append(jobs, m[1])
	}
	slices.Sort(jobs)
	return slices.Compact(jobs)
}

// Two requests are paid while the dry run is counting, so its number doesn't include them.
func TestCancelNamesWhatDryRunMissed(t *testing.T) {
	t.Parallel()
	for _, paidLater := range []int{0, 2} {
		eachBiller(t, func(t *testing.T, b *biller) {
			b.queue("bank", "/", numbered("bill", 6)...)
			_, until, _ := strings.Cut(b.approved("cancel --target pay"), "--count 6")
			paid := b.work(b.jobs[:2]...)
			require.Contains(t, b.say(exitOK, "cancel --target pay"+until), "--count 4 ")
			paid = append(paid, b.work(b.jobs[2:2+paidLater]...)...)

			var out strings.Builder
			run(t.Context(), strings.Fields("cancel --target pay --count 4 --log "+b.address+until), &out, &out)
			require.Empty(t, b.work(b.jobs...))
			require.Equal(t, paid, namedJobs(out.String()))
			require.Contains(t, out.String(), fmt.Sprintf("%d requests canceled, %d skipped.", 6-len(paid), len(paid)))
		})
	}
}

func TestListNamesEveryPaidRequest(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", numbered("bill", 30)...)
		form := fill(b.console.get("/list?state=active&target=pay"), "cancel", "all")
		time.Sleep(5 * time.Millisecond)
		paid := b.work(b.jobs[:24]...)

		// The page would have had this number if two had been paid while it was counting.
		form.Set("shown", "28")
		form.Set("count", "28")
		page := b.console.save(form)
		require.Empty(t, b.work(b.jobs...))
		require.Equal(t, paid, namedJobs(page))
		require.Contains(t, page, "6 requests canceled, 24 skipped</h1>")
		require.Subset(t, namedJobs(b.console.save(form)), paid, "after a double click, this is the only answer")
	})
}

func TestCancelThatIsTooLateNamesEveryRequest(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", numbered("bill", 22)...)
		cancel := b.approved("cancel --target pay")
		paid := b.work(b.jobs...)
		require.Equal(t, paid, namedJobs(b.say(exitFailure, cancel)))
	})
}

// tooLarge is a log in which a search of all jobs runs out of time.
type tooLarge struct{ store.WorkerStore }

func (tooLarge) Scan(context.Context, bool, func(store.History) error) error {
	return context.DeadlineExceeded
}

func TestCancelSaysThatItGaveUpNaming(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", numbered("bill", 2)...)
		console := newTab(t, tooLarge{b.Log()}, "ada")
		page := console.save(fill(console.get("/list?state=active&target=pay"), "cancel", "all"))
		require.Regexp(t, `(?s)2 requests canceled</h1>.*gave up before the end of the log`, page)
		require.Empty(t, b.work(b.jobs...))
	})
}
