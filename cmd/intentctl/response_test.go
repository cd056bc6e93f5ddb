package main

import (
	"context"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

func TestConfirmWithResponse(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	d.call("lost-1")
	require.Contains(t, d.ctl(exitOK, "trace lost-1"), "add: --response JSON")

	byID := "confirm " + d.hold("lost-1") + byAda
	out := d.ctl(exitOK, byID+` --response {"id":"T-4711"} --status 201`)
	require.Contains(t, out, "The response is saved.")
	require.NotContains(t, out, "has no response")
	require.Equal(t, `201 {"id":"T-4711"}`, d.call("lost-1"))

	// A repeated command succeeds only if its response is the one that the program gets.
	require.Contains(t, d.ctl(exitOK, byID+` --response {"id":"T-4711"} --status 201`), "already saved")
	for _, command := range []string{byID + ` --response {"id":"T-4711"}`, byID + " --response 5 --status 201", "confirm lost-1 --response 5" + byAda} {
		require.Contains(t, d.ctl(exitFailure, command), "The response was not saved. To save it, use: intentctl report succeeded lost-1 call")
	}
	d.ctl(exitOK, `report succeeded lost-1 call --by bob --response {"id":"T-4712"}`)
	d.ctl(exitFailure, byID+` --response {"id":"T-4711"} --status 201`)
	require.Equal(t, `200 {"id":"T-4712"}`, d.call("lost-1"))
	require.Equal(t, 1, d.filed("lost-1"))

	trace := d.ctl(exitOK, "trace lost-1")
	require.Regexp(t, `(?s)ada decided that it happened.*ada supplied a response with status 201.*T-4711.*bob supplied a response with status 200.*T-4712`, trace)
	require.NotContains(t, trace, "completed it")
	require.Contains(t, d.ctl(exitOK, "find --decided 1h"), "Marked as done, with a response, by ada")
	require.Contains(t, d.ctl(exitOK, "find T-4711"), "lost-1")
	for _, command := range []string{"trace lost-1", "trace lost-1 --json", "find --decided 1h --json", "find T-4711 --json"} {
		require.NotContains(t, d.ctl(exitOK, command+" --hide"), "T-471")
	}
	require.NotContains(t, d.console(true).get("/job?id=lost-1"), "T-471")
}

func TestResponseIsSavedOrRefused(t *testing.T) {
	t.Parallel()
	var isIndexed atomic.Bool
	d := newHelpDesk(t, receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		if !isIndexed.Load() {
			return nil, receipt.ErrAbsent
		}
		return &receipt.Receipt{Reference: "T-2"}, nil
	}})
	for _, job := range []string{"lost-1", "lost-2", "lost-3", "fine-1"} {
		d.call(job)
	}

	for _, command := range []string{"confirm lost-1" + byAda, "report succeeded lost-1 --by ada"} {
		for _, flags := range [][]string{
			{"--response", ""},
			{"--response", " "},
			{"--response", "{"},
			{"--status", "201"},
			{"--response", "{}", "--status", "404"},
			{"--response", "{}", "--status", "0"},
			{"--response", "{}", "--status", ""},
		} {
			d.ctl(exitUsage, command, flags...)
		}
	}
	for _, command := range []string{"confirm lost-1 lost-2" + byAda, "confirm --target desk", "reject lost-1" + byAda, "report failed lost-1 --by ada"} {
		d.ctl(exitUsage, command+" --response {}")
	}
	require.Contains(t, d.ctl(exitAttention, "list"), "3 jobs")

	for _, command := range []string{"confirm fine-1" + byAda, "report succeeded fine-1 --by ada"} {
		require.Contains(t, d.ctl(exitFailure, command+" --response {}"), "never replaced")
	}
	require.Equal(t, `200 {"id":"own"}`, d.call("fine-1"))

	// The same operator has confirmed it without a response.
	byID := "confirm " + d.hold("lost-1") + byAda
	d.ctl(exitOK, byID)
	require.Contains(t, d.ctl(exitFailure, byID+" --response {}"), "The response was not saved.")

	// A lookup has confirmed it since the operator looked.
	isIndexed.Store(true)
	byID = "confirm " + d.hold("lost-2") + byAda
	_, err := d.worker.RunOnce(t.Context(), "lost-2")
	require.NoError(t, err)
	d.followAdvice(d.ctl(exitFailure, byID+" --response {}"), "lost-2")

	d.ctl(exitOK, "reject lost-3"+byAda)
	d.ctl(exitFailure, "report succeeded lost-3 --by ada --response {}")
}

var supplyCommand = regexp.MustCompile(`intentctl (report succeeded \S+ \S+ --by NAME --response JSON( --reference ID)?)`)

// followAdvice runs the command that a message quotes.
func (d *helpDesk) followAdvice(message, job string) {
	d.t.Helper()
	quoted := supplyCommand.FindStringSubmatch(message)
	require.NotNil(d.t, quoted, message)
	require.Contains(d.t, d.call(job), receipt.ErrNoBody.Error())

	d.ctl(exitOK, strings.NewReplacer("JOB", job, "ACTION", "call", "NAME", "ada", "JSON", `{"id":7}`, " ID", " T-7").Replace(quoted[1]))
	require.Equal(d.t, `200 {"id":7}`, d.call(job))
	trace := d.ctl(exitOK, "trace "+job)
	require.NotContains(d.t, trace, "has no response")
	if quoted[2] != "" {
		got, err := d.worker.Receipt(d.t.Context(), job, "call")
		require.NoError(d.t, err)
		require.Equal(d.t, "T-7", got.Reference)
	}
}

func TestConfirmationSaysWhatProgramLacks(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	for _, job := range []string{"lost-1", "lost-2", "lost-3", "lost-4", "lost-5", "lost-6", "lost-7", "lost-8"} {
		d.call(job)
	}

	out := d.ctl(exitOK, "confirm lost-1"+byAda)
	require.Contains(t, out, "no response and no ID for lost-1/call")
	d.followAdvice(out, "lost-1")
	d.followAdvice(d.ctl(exitOK, "confirm lost-2 --reference T-2"+byAda), "lost-2")
	d.followAdvice(d.ctl(exitOK, "report succeeded lost-3 --by ada"), "lost-3")
	console := d.console(false)
	d.followAdvice(console.save(fill(console.get("/job?id=lost-4"), "confirm", "")), "lost-4")

	dryRun := d.ctl(exitOK, "confirm --job lost-5")
	require.Contains(t, dryRun, "without a response for 1 request")
	d.ctl(exitOK, "confirm --job lost-5"+goAhead(dryRun))
	d.followAdvice(d.call("lost-5"), "lost-5")

	list := console.get("/list")
	require.Contains(t, list, "without a response for 3 requests")
	out = console.save(fill(list, "confirm", "all"))
	require.Contains(t, out, "Affected: lost-6/call, lost-7/call, lost-8/call.")
	d.followAdvice(out, "lost-6")
}

func TestDoubtedResponseIsNoLack(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	answer := d.call("odd-1")
	require.NotContains(t, d.ctl(exitOK, "confirm odd-1"+byAda), "no response")
	require.Equal(t, answer, d.call("odd-1"))
}

func TestResponseForCall(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	var body []byte
	call := func() error {
		return d.worker.Call(t.Context(), "lost-1", "file", intent.Match("desk", "POST /tickets/{id}"), func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.url+"/tickets/lost-1", strings.NewReader("{}"))
			require.NoError(t, err)
			resp, err := d.worker.Client().Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			body, err = io.ReadAll(resp.Body)
			return err
		})
	}

	require.Error(t, call())
	require.Contains(t, d.page("/job?id=lost-1"), `name="response"`)
	require.Contains(t, d.ctl(exitOK, "confirm lost-1"+byAda), "intentctl report succeeded lost-1 file")
	require.ErrorIs(t, call(), receipt.ErrNoBody)

	d.ctl(exitOK, `report succeeded lost-1 file --by ada --response {"id":7}`)
	require.NoError(t, call())
	require.JSONEq(t, `{"id":7}`, string(body))
}

func TestErasureRemovesSuppliedResponse(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	d.call("lost-1")
	d.ctl(exitOK, `confirm lost-1 --response "T-4711"`+byAda)
	d.ctl(exitOK, `report succeeded lost-1 --by ada --response "T-4712"`)
	require.NoError(t, backdate(d.path))
	d.ctl(exitOK, "erase lost-1 --yes")

	require.NotContains(t, d.ctl(exitOK, "trace lost-1 --json"), "T-471")
	require.NotContains(t, d.ctl(exitOK, "trace lost-1"), "--response")
	require.Contains(t, d.ctl(exitFailure, "report succeeded lost-1 --by ada --response {}"), "erased")
}

func TestConsoleTakesResponse(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	_, err := d.worker.Do(t.Context(), "lost-plain", "file", intent.POST("desk", "/tickets/lost-plain", "help"))
	require.Error(t, err)
	require.NotContains(t, d.page("/job?id=lost-plain"), `name="response"`)

	const body = `{"id":"<b>7</b>"}`
	for job, console := range map[string]tab{"lost-1": d.console(false), "lost-2": newTab(t, d.worker.Log(), "ada")} {
		d.call(job)
		page := console.get("/job?id=" + job)
		submit := func(decision, response, status string) (int, string) {
			form := fill(page, decision, "")
			form.Set("response", response)
			form.Set("status", status)
			w := console.ask("POST", "/decide", form)
			return w.Code, html.UnescapeString(w.Body.String())
		}

		for _, typo := range [][3]string{{"confirm", `{"id":`, "201"}, {"confirm", body, "404"}, {"confirm", "", "201"}, {"reject", body, ""}} {
			code, refused := submit(typo[0], typo[1], typo[2])
			require.Equal(t, http.StatusUnprocessableEntity, code, typo)
			require.Contains(t, refused, ">"+typo[1]+"</textarea>")
			require.Contains(t, refused, `name="status" value="`+typo[2]+`"`)
		}

		code, _ := submit("confirm", body, "201")
		require.Equal(t, http.StatusSeeOther, code)
		require.Equal(t, "201 "+body, d.call(job))
		require.NotContains(t, console.get("/job?id="+job), "<b>7")
		require.Contains(t, d.page("/job?id="+job), body)

		code, _ = submit("confirm", body, "201")
		require.Equal(t, http.StatusOK, code, "a double click")
		code, refused := submit("confirm", `{"id":8}`, "")
		require.Equal(t, http.StatusConflict, code)
		require.Contains(t, refused, "The response was not saved.")
		require.Contains(t, refused, `{"id":8}`)
	}

	form := fill(d.console(false).get("/list"), "confirm", "all")
	form.Set("response", "{}")
	require.Contains(t, d.console(false).save(form), "A response belongs to one request")
}
