package main

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
)

// tab is an operator's console for a log, without a worker.
type tab struct {
	t *testing.T
	http.Handler
}

func newTab(t *testing.T, log store.WorkerStore, by string) tab {
	return tab{t, webui.Handler(log, nil, webui.Options{User: func(*http.Request) string { return by }})}
}

func (c tab) ask(method, path string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(c.t.Context(), method, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	return w
}

func (c tab) get(path string) string { return c.ask("GET", path, nil).Body.String() }

// save submits a decision, and returns the page that follows.
func (c tab) save(form url.Values) string {
	w := c.ask("POST", "/decide", form)
	if w.Code == http.StatusSeeOther {
		return c.get("/" + w.Header().Get("Location"))
	}
	return w.Body.String()
}

var hiddenInput = regexp.MustCompile(`<input type="(hidden|checkbox)" name="(\w+)" value="([^"]*)"`)

// fill completes the form of a page, with only the rows ticked. scope is empty on a job's page.
func fill(page, decision, scope string) url.Values {
	form := url.Values{"decision": {decision}, "why": {"asked"}, "scope": {scope}}
	for _, input := range hiddenInput.FindAllStringSubmatch(page, -1) {
		if value := html.UnescapeString(input[3]); value != "" && input[2] != "anyway" && !slices.Contains(form[input[2]], value) {
			form.Add(input[2], value)
		}
	}
	form.Set("count", form.Get("shown"))
	return form
}

func TestMistypedFilter(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.do("lost", "payout", "bank", "/lose", "Ann")
		console := newTab(t, o.Log(), "ada")
		for query, cause := range map[string]string{
			"target=bnak": `unknown target "bnak"`, "action=payuot": `"payuot"`, "since=yesterdy": "since", "state=hled": "unknown state",
			"traget=bank": `unknown parameter "traget"`, "target=bank&target=mail": "takes one value", "target=%zz": "can't be read",
		} {
			for _, path := range []string{"/list", "/find", "/export"} {
				w := console.ask("GET", path+"?job=lost&"+query, nil)
				page := html.UnescapeString(w.Body.String())
				require.GreaterOrEqual(t, w.Code, http.StatusBadRequest, path, query)
				require.Regexp(t, `role="alert"[^>]*>The filter has a mistake: .*`+cause, page, path)
				if path != "/export" {
					require.Contains(t, page, `<input name="job" value="lost"`, "the form keeps what was typed")
				}
			}
		}
	})
}

// A page must not link to an address that the console refuses.
func TestLinksHaveKnownParameters(t *testing.T) {
	t.Parallel()
	f := filled(t, 600)
	console := newTab(t, f.Store, "ada")
	link := regexp.MustCompile(`href="((?:list|find|export)[^"]*)"`)

	queue := []string{"/", "/list?order=amount&since=9999h&older=1ms", "/find?text=ferrand", "/find?where=open"}
	for i := 0; i < len(queue); i++ {
		w := console.ask("GET", queue[i], nil)
		require.Equal(t, http.StatusOK, w.Code, queue[i])
		for _, m := range link.FindAllStringSubmatch(w.Body.String(), -1) {
			if next := "/" + html.UnescapeString(m[1]); !slices.Contains(queue, next) && len(queue) < 100 {
				queue = append(queue, next)
			}
		}
	}
	require.Contains(t, strings.Join(queue, " "), "after=")
}

func TestRefusalLooksLikeOne(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		for _, job := range []string{"lost-0", "lost-1"} {
			o.do(job, "payout", "bank", "/lose", "Ann")
		}
		console := newTab(t, o.Log(), "ada")
		onPage := fill(console.get("/job?id=lost-0"), "confirm", "")
		inList := fill(console.get("/list"), "confirm", "all")
		o.say(exitOK, "reject lost-0 --by bob --why absent")

		require.Contains(t, console.save(onPage), `<p class="notice error" role="alert">Nothing was done.`)
		require.Regexp(t, `role="alert"[^>]*>Nothing was done.*Rejected by bob.*Affected: lost-0/payout\.`, console.save(inList))
	})
}

// Only the process that calls Run knows its schedule there.
func TestNoCheckIsOfferedOnFluss(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		require.NoError(t, holds.Outage(t.Context(), o.Log(), 1))
		isFluss := strings.HasPrefix(o.address, "fluss:")
		for _, path := range []string{"/list", "/job?id=payout-0"} {
			page := newTab(t, o.Log(), "ada").get(path)
			require.Equal(t, !isFluss, strings.Contains(page, `action="check"`), path)
			require.Equal(t, isFluss, strings.Contains(page, "Use the console of the process"), path)
		}
	})
}
