package main

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

const asAda = " --by ada --why mistake"

func (f file) ok(command string) string {
	f.t.Helper()
	return f.run(f.t.Context(), exitOK, command)
}

func (f file) fails(command string) string {
	f.t.Helper()
	return f.run(f.t.Context(), exitFailure, command)
}

// crash records a request whose process is never heard of again.
func (f file) crash(job string) {
	_, err := recovery.Record(f.t.Context(), f.Store, intent.POST("mail", "/", 1).WithAction(job, "mail"), intentlog.Target{}, nil)
	require.NoError(f.t, err)
}

func TestCancelStopsJob(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		jobs := m.enqueue("order", 1, "post")
		m.enqueueAs("paid", jobs...)
		m.send(io.ErrUnexpectedEOF, jobs...)
		require.Regexp(t, `intentctl cancel order-0/post .*\n +Stop it\.`, m.ok("trace order-0"))

		const stopped = `action "order-0/post": a request may have arrived, but it is stopped`
		require.Contains(t, m.fails("cancel order-0"+asAda), "order-0/paid: Canceled\norder-0/post: Stopped\nintentctl: "+stopped)
		events := m.ok("trace order-0 --json")
		for _, again := range []string{"cancel order-0" + asAda, "cancel order-0 post --by bob --why late"} {
			require.Regexp(t, "(?s)already stopped.*Stopped by ada.*"+stopped, m.fails(again))
		}
		require.Equal(t, events, m.ok("trace order-0 --json"))

		// The worker would have sent it again, once the lookup had proved it absent.
		time.Sleep(time.Minute)
		m.send(nil, jobs...)
		trace := m.ok("trace order-0")
		require.Contains(t, trace, "order-0: Canceled")
		require.Contains(t, trace, "the stopped request didn't take effect at Post")
		require.NotContains(t, trace, "post: ada canceled it")
		require.Contains(t, m.ok("find --decided 1h"), "1 canceled, 1 stopped.")
		require.Contains(t, m.ok("cancel order-0"+asAda), "order-0/paid: Canceled")
	})
}

func TestCancelJobBehindPendingRequest(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	o.do("order", "pay", "bank", "/accept", "Ann")
	o.enqueue("order", "paid", "mail", "Ann")
	require.Contains(t, o.run(exitFailure, strings.Fields("cancel order"+asAda)...), "order/paid: Canceled\norder/pay: Pending\n")
}

func TestStopIsDescribedOnce(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*mailer){
		"held":    func(m *mailer) { m.send(io.ErrUnexpectedEOF, m.enqueue("order", 1, "mail")...) },
		"crashed": func(m *mailer) { m.crash("order-0") },
		"refused": func(m *mailer) { m.send(receipt.ReasonUnclearRefusal, m.enqueue("order", 1, "mail")...) },
	} {
		for by, shown := range map[string]string{"ada": "ada", "": "the program"} {
			t.Run(name+"/"+shown, func(t *testing.T) {
				withMailer(t, func(t *testing.T, m *mailer) {
					prepare(m)
					m.sleep(time.Hour)
					err := m.worker.Cancel(t.Context(), "order-0", "mail", intentlog.Cancellation{By: by, Why: "wrong prices", Stop: true})
					require.ErrorIs(t, err, intentlog.ErrTooLate)
					m.send(nil, "order-0")

					trace := m.ok("trace order-0")
					require.Contains(t, trace, "The request was stopped, but may have reached Mail")
					require.NotRegexp(t, "(?i)expire|as configured|decided that|reported", trace)
					_, steps, _ := strings.Cut(trace, "What happened")
					require.Equal(t, 1, strings.Count(steps, "was stopped")+strings.Count(steps, "stopped it"), steps)
					require.Equal(t, 1, strings.Count(steps, "wrong prices"), steps)
					require.Contains(t, strings.ToLower(steps), shown+" stopped it")

					list := m.run(t.Context(), exitAttention, "list")
					require.Contains(t, list, "Stopped by "+shown)
					require.Equal(t, 1, strings.Count(list, "wrong prices"), list)
					for _, find := range []string{"find --decided 1h", "find --decided 1h --target mail"} {
						require.Regexp(t, `1 decision found.*\n1 stopped\.`, m.ok(find))
					}
					require.Regexp(t, `^target,.*\nmail,On hold,.*,stop,\w+,[^,]+,wrong prices,,.*\n$`, m.ok("find --decided 1h --csv"))
				})
			})
		}
	}
}

// The stop keeps the hold that the report has opened.
func TestStopAfterReport(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		m.send(io.ErrUnexpectedEOF, m.enqueue("order", 1, "mail")...)
		m.ok("retry order-0" + asAda)
		m.send(io.ErrUnexpectedEOF, "order-0")
		require.Contains(t, m.ok("report failed order-0 --by bob"), "On hold")
		m.fails("cancel order-0 mail" + asAda)
		require.Contains(t, m.ok("find --decided 1h"), "1 result reported, 1 retry allowed, 1 stopped.")
		m.ok("reject order-0" + asAda)
	})
}

func TestDecideAfterStop(t *testing.T) {
	t.Parallel()
	for verdict, state := range map[string]string{"confirm": "Done", "reject": "Rejected"} {
		for _, isChecked := range []bool{false, true} {
			withMailer(t, func(t *testing.T, m *mailer) {
				jobs := m.enqueue("order", 1, "post")
				m.send(io.ErrUnexpectedEOF, jobs...)
				m.fails("cancel order-0" + asAda)
				if isChecked {
					m.send(nil, jobs...)
					require.Regexp(t, `(?s)\(in_flight\).*Stopped by ada`, m.run(t.Context(), exitAttention, "list"))
					require.Contains(t, m.ok("trace order-0"), "It won't be sent again. The worker checks it automatically")
				}

				m.ok(verdict + " order-0" + asAda)
				require.Contains(t, m.ok("trace order-0"), "order-0: "+state)
			})
		}
	}
}

// A lookup has ended the stopped request, and the operator hasn't seen the next one.
func TestDecisionAfterStopSparesNextRequest(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		jobs := m.enqueue("order", 1, "post")
		m.enqueueAs("paid", jobs...)
		m.send(io.ErrUnexpectedEOF, jobs...)
		require.Contains(t, m.fails("cancel order-0 post"+asAda), "order-0/post: Stopped")
		time.Sleep(time.Minute)
		m.send(io.ErrUnexpectedEOF, jobs...)
		require.Contains(t, m.fails("reject order-0"+asAda), "use the hold's ID")
	})
}

func TestUndoStop(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		jobs := m.enqueue("wrong", 2, "mail")
		m.send(io.ErrUnexpectedEOF, jobs...)
		cancel := "cancel --job wrong" + goAhead(m.ok("cancel --job wrong"))
		time.Sleep(time.Second)
		require.Contains(t, m.ok(cancel), "0 requests canceled, 2 stopped.")
		require.Contains(t, m.ok(cancel), "2 stopped requests may have reached the service")
		require.Contains(t, m.fails("cancel --job wrong"), "2 requests were stopped earlier.")

		require.Contains(t, m.fails("retry --target mail"), "2 stopped requests are left out")
		m.send(io.ErrUnexpectedEOF, m.enqueue("right", 1, "mail")...)
		retry := "retry --target mail" + goAhead(m.ok("retry --target mail"))
		time.Sleep(time.Second)
		require.Contains(t, m.ok(retry), "1 decision saved, 2 skipped.\n2 stopped requests are left out")

		undo := regexp.MustCompile(`to undo the stop .* intentctl (retry \S+)`).FindStringSubmatch(m.fails("retry wrong-0" + asAda))
		require.Contains(t, m.ok("trace wrong-0"), "intentctl "+undo[1])
		require.Contains(t, m.ok(undo[1]+" --by bob --why right"), "1 stop is undone.")
		require.Contains(t, m.fails(cancel), "Retry allowed by bob")
		require.Contains(t, m.fails("cancel wrong-0"+asAda), "name each action")

		dryRun := m.ok("retry --reason canceled")
		require.Contains(t, dryRun, "1 stop is undone.")
		m.ok("retry --reason canceled" + goAhead(dryRun))
		m.send(nil, jobs...)
		require.Contains(t, m.ok("find --job wrong"), "2 done.")
		require.Contains(t, m.ok("trace wrong-0"), "bob undid the stop")
	})
}

func TestCancelStopsWhatWasSentAfterDryRun(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		jobs := m.enqueue("order", 3, "mail")
		dryRun := m.ok("cancel --target mail")
		m.send(io.ErrUnexpectedEOF, jobs[0])
		require.Contains(t, m.ok("cancel --target mail"+goAhead(dryRun)), "2 requests canceled, 1 stopped.")
	})
}

// More requests have lost their worker than the command writes at once.
func TestCancelAfterWorkerWasKilled(t *testing.T) {
	// This keeps a CPU busy, so in parallel it would only delay the tests that run in real time.
	withMailer(t, func(t *testing.T, m *mailer) {
		for i := range 260 {
			m.crash(fmt.Sprint("lost-", i))
		}
		m.enqueueAs("paid", "lost-0")
		queued := m.enqueue("queued", 1, "mail")
		dryRun := m.ok("cancel --target mail")
		require.Contains(t, dryRun, "260 of them may have reached the service")

		begun := time.Now()
		done := make(chan string)
		go func() {
			var out strings.Builder
			run(context.Background(), strings.Fields("cancel --target mail --log "+m.path+goAhead(dryRun)), &out, &out)
			done <- out.String()
		}()
		synctest.Sleep(time.Second)
		require.Contains(t, m.ok("trace "+queued[0]), "Canceled")

		require.Regexp(t, "Waiting for the workers .*\n2 requests canceled, 260 stopped.\n", <-done)
		require.Less(t, time.Since(begun), history.DefaultLease+5*time.Second)
	})
}
