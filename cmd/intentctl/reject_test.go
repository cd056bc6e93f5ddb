package main

import (
	"context"
	"io"
	"net/url"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// While the operators look at the service, a retry under a valid key is paid, and its response is
// lost. Each way of rejecting has a job of its own, and follows the advice that it gets.
func TestRejectAfterRetryUnderKey(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		jobs := []string{"by-hold", "by-name", "by-filter", "on-page", "in-list", "ticked", "confirmed"}
		sends := map[string]*atomic.Int32{}
		w, err := worker.Open(t.Context(), o.Log(), &worker.Options{WorkerID: "cards-0", Targets: intentlog.Targets{"cards": {
			MaxSends: 1, BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour},
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				sends[r.Job].Add(1)
				return nil, io.ErrUnexpectedEOF
			},
		}}})
		require.NoError(t, err)
		defer w.Close()
		for _, job := range jobs {
			sends[job] = new(atomic.Int32)
			_, err := w.Do(t.Context(), job, "pay", intent.POST("cards", "/", nil))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}

		console := newTab(t, o.Log(), "ada")
		hold := regexp.MustCompile(`, hold (\S+)`).FindStringSubmatch(o.say(exitOK, "trace by-hold"))[1]
		approved := "reject --job by-filter --auto" + goAhead(o.say(exitOK, "reject --job by-filter --auto"))
		onPage := fill(console.get("/job?id=on-page"), "reject", "")
		inList := fill(console.get("/list?job=in-list&auto=true"), "reject", "all")
		inList.Set("anyway", "yes")
		ticked := fill(console.get("/list?job=ticked"), "reject", "selected")
		confirmed := fill(console.get("/job?id=confirmed"), "confirm", "")

		for _, job := range jobs {
			require.Eventually(t, func() bool {
				_, err := w.RunOnce(t.Context(), job)
				return err == nil && sends[job].Load() > 1
			}, time.Minute, 50*time.Millisecond)
		}
		require.Contains(t, console.save(confirmed), "Your decision was saved.")

		for job, name := range map[string]string{"by-hold": hold, "by-name": "by-name"} {
			require.Contains(t, o.say(exitFailure, "reject "+name+asAda), "stop the retries with intentctl cancel "+job+"/pay,")
			require.Contains(t, o.say(exitFailure, "cancel "+job+"/pay"+asAda), "Stopped")
			o.say(exitOK, "reject "+job+"/pay"+asAda)
		}

		require.Regexp(t, `Affected: by-filter/pay\. Cancel first.*\n.*intentctl cancel with a filter that has --reason`, o.say(exitFailure, approved))
		for _, command := range []string{"cancel --job by-filter --reason transport", "reject --job by-filter --reason canceled"} {
			o.say(exitOK, command+goAhead(o.say(exitOK, command)))
		}

		page := console.save(onPage)
		require.Regexp(t, "(?s)Nothing was done.*Cancel first.*“Stop it”.*Stop it", page)
		page = console.save(fill(page, "cancel/pay", ""))
		require.Contains(t, console.save(fill(page, "reject", "")), "Your decision was saved.")

		for job, form := range map[string]url.Values{"in-list": inList, "ticked": ticked} {
			page := console.save(form)
			require.Regexp(t, "(?s)Nothing was done.*Affected: "+job+"/pay. Cancel first.*Cancel them", page)
			require.Contains(t, console.save(fill(page, "cancel", form.Get("scope"))), "1 stopped")
			require.Contains(t, console.save(fill(console.get("/list?job="+job), "reject", "all")), "1 decision saved</h1>")
		}
		require.ElementsMatch(t, jobs[:6], o.export("job", "find", "--state", "rejected"))
	})
}
