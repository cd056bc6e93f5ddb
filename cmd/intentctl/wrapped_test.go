package main

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

var promise = regexp.MustCompile(`A worker (sends the|will try)|will retry|retry where that is safe\.|then sent|is sent again|wait for it to be sent|Try now|left to the workers|releases [1-9]`)

// leavesToCall checks that each text says who sends a wrapped request, and promises nothing else.
func leavesToCall(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		require.Regexp(t, `[Qq]ueue (its message|their messages) again`, text)
		require.Empty(t, promise.FindString(text), text)
	}
}

func TestRetryOfWrappedRequest(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	for _, job := range []string{"dropped-1", "dropped-2", "dropped-3"} {
		d.call(job)
	}

	leavesToCall(t, d.ctl(exitOK, "trace dropped-1"), d.page("/job?id=dropped-1"), d.ctl(exitOK, "retry --target desk"), d.page("/list"))
	leavesToCall(t, d.ctl(exitOK, "retry dropped-1"+byAda))
	console := d.console(false)
	leavesToCall(t, console.save(fill(console.get("/job?id=dropped-2"), "retry", "")))
	leavesToCall(t, console.save(fill(console.get("/list?job=dropped-3"), "retry", "all")))

	trace := d.ctl(exitOK, "trace dropped-1")
	require.NotContains(t, trace, "intentctl retry", "a second one would change nothing")
	leavesToCall(t, trace, d.ctl(exitAttention, "list"), d.page("/"), d.ctl(exitOK, "recover dropped-1"), d.ctl(exitOK, "recover --target desk"))

	_, err := d.worker.RunOnce(t.Context(), "dropped-1")
	require.NoError(t, err)
	require.Zero(t, d.filed("dropped-1"))
	require.Equal(t, `200 {"id":"own"}`, d.call("dropped-1"))
	require.Contains(t, d.ctl(exitFailure, "cancel dropped-2 call"+byAda), "Stopped")
	d.ctl(exitOK, "reject "+d.hold("dropped-2")+byAda)
	d.call("dropped-2")
	require.Zero(t, d.filed("dropped-2"))
}

func TestUnsentWrappedRequest(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	for _, job := range []string{"busy-1", "busy-2", "busy-3", "denied-1"} {
		d.call(job)
	}

	for _, job := range []string{"busy-1", "denied-1"} {
		leavesToCall(t, d.ctl(exitOK, "trace "+job), d.page("/job?id="+job), d.ctl(exitOK, "recover "+job))
	}
	leavesToCall(t, d.ctl(exitAttention, "list --reason awaiting_call"), d.ctl(exitFailure, "confirm --target desk"), d.ctl(exitFailure, "give-up busy-1"+byAda))

	require.Contains(t, d.ctl(exitOK, "trace denied-1"), "renew them")

	require.Contains(t, d.ctl(exitOK, "cancel busy-1"+byAda), "busy-1/call: Canceled")
	require.Contains(t, d.ctl(exitUsage, "cancel --reason awaiting_call"), "needs --older")
	require.Contains(t, d.ctl(exitUsage, "cancel --reason Awaiting_Call"), "needs --older")
	console := d.console(false)
	require.Contains(t, console.save(fill(console.get("/list?reason=awaiting_call"), "cancel", "all")), "redelivery time")
	d.ctl(exitFailure, "cancel --reason awaiting_call --older 1h")

	const cancel = "cancel --reason awaiting_call --job busy --older 1ms"
	require.Contains(t, d.ctl(exitOK, cancel+goAhead(d.ctl(exitOK, cancel))), "2 requests canceled")
	d.call("busy-2")
	require.Zero(t, d.filed("busy-2"))
}

func TestWrappedRequestInDoubt(t *testing.T) {
	t.Parallel()
	absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	for name, contract := range map[string]receipt.Contract{"key": {KeyTTL: time.Hour}, "lookup": {Lookup: absent, SettlesWithin: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newHelpDesk(t, contract)
			d.call("dropped-1")
			trace := d.ctl(exitOK, "trace dropped-1")
			leavesToCall(t, trace, d.page("/job?id=dropped-1"), d.ctl(exitOK, "recover dropped-1"))
			if name == "key" {
				require.NotContains(t, trace, "duplicate")
			}

			_, err := d.worker.RunOnce(t.Context(), "dropped-1")
			require.NoError(t, err)
			leavesToCall(t, d.ctl(exitOK, "trace dropped-1"), d.page("/job?id=dropped-1"))
		})
	}
}

func TestResumeReleasesNoWrappedRequest(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	d.ctl(exitOK, "pause desk"+byAda)
	require.Contains(t, d.call("fine-1"), "paused")

	leavesToCall(t, d.ctl(exitOK, "trace fine-1"), d.page("/job?id=fine-1"), d.ctl(exitFailure, "retry fine-1"+byAda))
	leavesToCall(t, d.ctl(exitOK, "resume desk"))
	require.Zero(t, d.filed("fine-1"))
}

func TestPauseCountsWrappedCalls(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	d.call("busy-1")
	require.Contains(t, d.ctl(exitOK, "pause desk"+byAda), "1 job waits for it")

	stats, err := d.worker.Stats(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, stats.Held, "a resume won't send it")
}

func TestRetryOfRefusedWrappedRequest(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	d.call("invalid-1")

	out := d.ctl(exitOK, "retry invalid-1"+byAda)
	require.Contains(t, out, "may send a changed body")
	require.NotContains(t, out, "may still arrive")
}
