package webui_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests submit a form twice, or after a colleague has decided.

// bank is a program whose bank has no keys and loses every response, so a retry is held again.
type bank struct {
	t        *testing.T
	worker   *worker.Worker
	console  host
	result   error // of each request
	payments int
}

// withBank runs a test against a console with a worker, and against one without.
func withBank(t *testing.T, test func(*testing.T, *bank)) {
	for _, hasWorker := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := &bank{t: t, result: io.ErrUnexpectedEOF}
			pay := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				b.payments++
				return nil, b.result
			}
			absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }

			var err error
			b.worker, err = worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
				"bank":  {Send: pay, MaxSends: 1, BreakerThreshold: -1, Parallel: 1},
				"cards": {Send: pay, MaxSends: 1, BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}},
				"post":  {Send: pay, MaxSends: 1, BreakerThreshold: -1, Contract: receipt.Contract{Lookup: absent, SettlesWithin: 30 * time.Second}},
			}})
			require.NoError(t, err)
			defer b.worker.Close()

			b.console = &bareLog{b.worker.Log()}
			if hasWorker {
				b.console = b.worker
			}
			test(t, b)
		})
	}
}

// ask requests a page, after the moment that a person needs.
func (b *bank) ask(path string, form url.Values) (int, string) {
	b.t.Helper()
	time.Sleep(time.Second)
	return ask(b.t, b.console, path, form)
}

func (b *bank) enqueue(job, target string, names ...string) {
	for _, name := range names {
		require.NoError(b.t, b.worker.Enqueue(b.t.Context(), job, name, intent.POST(target, "/", nil)))
	}
}

// work sends what is due in the jobs.
func (b *bank) work(jobs ...string) {
	time.Sleep(time.Second)
	for _, job := range jobs {
		_, err := b.worker.RunOnce(b.t.Context(), job)
		require.NoError(b.t, err)
	}
}

// hold makes a payment in each job, and enqueues a fee behind it.
func (b *bank) hold(jobs ...string) {
	for _, job := range jobs {
		b.enqueue(job, "bank", "pay", "fee")
	}
	b.work(jobs...)
}

// bobRetries is a colleague's retry, which is then held again.
func (b *bank) bobRetries(job string) {
	_, page := b.ask("/job?id="+job, nil)
	require.NoError(b.t, b.worker.Resolve(b.t.Context(), firstHold(page), intentlog.Resolution{Verdict: intentlog.Resend, By: "bob", Why: "not there"}))
	b.work(job)
}

const preselected = `name="decision"[^>]* checked`

func TestDecideTwice(t *testing.T) {
	t.Parallel()
	for _, decision := range []string{"retry", "confirm", "reject"} {
		withBank(t, func(t *testing.T, b *bank) {
			b.hold("j")
			_, page := b.ask("/job?id=j", nil)
			form := formOf(page, "decision", decision, "why", "asked\r\nthe bank")
			status, _ := b.ask("/decide", form)
			require.Equal(t, http.StatusSeeOther, status)

			// The job is on hold again, and then has another decision.
			for _, next := range []func(){func() { b.work("j") }, func() { b.bobRetries("j") }} {
				next()
				paid := b.payments
				status, page = b.ask("/decide", form)
				require.Equal(t, http.StatusOK, status)
				require.Contains(t, page, "This decision was already saved.")
				require.NotContains(t, page, "Nothing was done")
				require.NotRegexp(t, preselected, page)
				require.Contains(t, page, "></textarea>")
				b.work("j")
				require.Equal(t, paid, b.payments)
			}
		})
	}
}

func TestDecideTwiceWithChanges(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j")
		_, page := b.ask("/job?id=j", nil)
		b.ask("/decide", formOf(page, "decision", "confirm"))
		b.work("j")

		_, answer := b.ask("/decide", formOf(page, "decision", "confirm", "reference", "tx_7"))
		require.Contains(t, answer, "already saved, but not with the ID that you typed")

		_, answer = b.ask("/decide", formOf(page, "decision", "confirm", "why", "with the typo corrected"))
		require.Regexp(t, `This decision was already saved. “pay”: Marked as done by ada, .*“asked the service”`, answer)

		status, answer := b.ask("/decide", formOf(page, "decision", "reject", "why", "on second thought"))
		require.Equal(t, http.StatusConflict, status)
		require.Regexp(t, `Nothing was done.*Marked as done by ada, .*“asked the service”.*You had typed: “on second thought`, answer)
		require.NotRegexp(t, preselected, answer)
	})
}

// racingLog calls a function just before the next append.
type racingLog struct {
	store.WorkerStore
	before atomic.Pointer[func()]
}

func (l *racingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if before := l.before.Swap(nil); before != nil {
		(*before)()
	}
	return l.WorkerStore.Append(ctx, job, after, events, x)
}

// during submits a form, and runs other after the console has read the job, but before it writes.
func (b *bank) during(form url.Values, other func()) (int, string) {
	log := &racingLog{WorkerStore: b.worker.Log()}
	log.before.Store(&other)
	return ask(b.t, &bareLog{log}, "/decide", form)
}

func TestDecideTwiceAtOnce(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{"/job?id=j": "This decision was already saved.", "/list": "already saved for 1 request"} {
		withBank(t, func(t *testing.T, b *bank) {
			b.hold("j")
			_, page := b.ask(path, nil)
			form := formOf(page, "decision", "retry")
			if path == "/list" {
				form.Set("scope", "all")
			}

			_, page = b.during(form, func() { b.ask("/decide", form) })
			require.Contains(t, page, want)
			b.work("j")
			require.Equal(t, 2, b.payments)
		})
	}
}

// failingLog commits one append, and fails from then on, starting with that append's answer.
type failingLog struct {
	store.WorkerStore
	isDown atomic.Bool
}

func (l *failingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if !l.isDown.Swap(true) {
		_, _ = l.WorkerStore.Append(ctx, job, after, events, x)
	}
	return time.Time{}, io.ErrClosedPipe
}

func (l *failingLog) Load(ctx context.Context, job string) (store.History, error) {
	if l.isDown.Load() {
		return store.History{}, io.ErrClosedPipe
	}
	return l.WorkerStore.Load(ctx, job)
}

func (l *failingLog) View(ctx context.Context, job string) (store.History, error) {
	return l.Load(ctx, job)
}

func TestLogFailsAfterDecision(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j")
		_, page := b.ask("/job?id=j", nil)
		form := formOf(page, "decision", "retry")
		failing := &bareLog{&failingLog{WorkerStore: b.worker.Log()}}

		for range 2 { // The operator reloads the answer.
			status, page := ask(t, failing, "/decide", form)
			require.Equal(t, http.StatusServiceUnavailable, status)
			require.Contains(t, page, "Your decision may have been saved.")
		}
		_, page = ask(t, failing, "/job?id=j&decision=", nil)
		require.Contains(t, page, "Your decision may have been saved.")
		_, page = ask(t, failing, "/job?id=j", nil)
		require.NotContains(t, page, "Your decision")

		_, page = b.ask("/decide", form)
		require.Contains(t, page, "This decision was already saved.")
	})
}

func TestDecideAfterColleague(t *testing.T) {
	t.Parallel()
	for _, typo := range []string{"", "tx_7"} { // A retry takes no reference.
		withBank(t, func(t *testing.T, b *bank) {
			b.hold("j")
			_, page := b.ask("/job?id=j", nil)
			b.bobRetries("j")

			status, page := b.ask("/decide", formOf(page, "decision", "retry", "reference", typo))
			require.Equal(t, http.StatusConflict, status)
			require.Regexp(t, `role="alert".*Retry allowed by bob, .*“not there”`, page)
			require.Contains(t, page, "asked the service</textarea>")
			require.NotRegexp(t, preselected, page)

			// Having seen that, the operator can still decide.
			b.ask("/decide", formOf(page, "decision", "retry"))
			b.work("j")
			require.Equal(t, 3, b.payments)
		})
	}
}

// A worker has sent the request again, and nobody has decided anything.
func TestTypoAfterNewHold(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.enqueue("j", "post", "pay")
		b.work("j")
		_, page := b.ask("/job?id=j", nil)

		_, unchanged := b.ask("/decide", formOf(page, "decision", "reject", "why", ""))
		require.Regexp(t, preselected, unchanged)

		time.Sleep(time.Minute)
		b.work("j")
		_, page = b.ask("/decide", formOf(page, "decision", "reject", "why", ""))
		require.Contains(t, page, "it was sent again, and may have arrived")
		require.NotRegexp(t, preselected, page)
	})
}

func TestWithdrawTwice(t *testing.T) {
	t.Parallel()
	for decision, verb := range map[string]string{"cancel/pay": "Canceled", "give-up": "Given up"} {
		withBank(t, func(t *testing.T, b *bank) {
			begin := func(job string) url.Values {
				if decision == "give-up" {
					require.Error(t, b.worker.Job(t.Context(), job, func(context.Context, *worker.Job) error { return io.EOF }))
				} else {
					b.enqueue(job, "bank", "pay")
				}
				_, page := b.ask("/job?id="+job, nil)
				return formOf(page, "decision", decision, "why", "not\r\nwanted")
			}
			bob := func(job string) {
				if decision == "give-up" {
					require.NoError(t, b.worker.GiveUp(t.Context(), job, intentlog.Cancellation{By: "bob", Why: "late"}))
				} else {
					require.NoError(t, b.worker.Cancel(t.Context(), job, "pay", intentlog.Cancellation{By: "bob", Why: "late"}))
				}
			}

			form := begin("twice")
			status, _ := b.ask("/decide", form)
			require.Equal(t, http.StatusSeeOther, status)
			_, page := b.ask("/decide", form)
			require.Contains(t, page, "This decision was already saved.")

			bobsWon := "Nothing was done.*" + verb + " by bob, .*“late”.*You had typed"
			form = begin("before")
			bob("before")
			_, page = b.ask("/decide", form)
			require.Regexp(t, bobsWon, page)

			_, page = b.during(begin("meanwhile"), func() { bob("meanwhile") })
			require.Regexp(t, bobsWon, page)
		})
	}
}

func TestDecideAfterCancellation(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.result = receipt.ErrUnprocessed
		b.hold("j")
		_, page := b.ask("/job?id=j", nil)
		require.NoError(t, b.worker.Cancel(t.Context(), "j", "pay", intentlog.Cancellation{By: "bob", Why: "late"}))
		_, page = b.ask("/decide", formOf(page, "decision", "confirm"))
		require.Regexp(t, "Nothing was done.*Canceled by bob", page)
	})
}

func TestRefusalHidesProgramsError(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		require.Error(t, b.worker.Job(t.Context(), "j", func(context.Context, *worker.Job) error { return io.EOF }))
		_, page := b.ask("/job?id=j", nil)
		require.Error(t, b.worker.Job(t.Context(), "j", func(context.Context, *worker.Job) error { return worker.GiveUp(errors.New("Okafor's card")) }))
		_, page = askWith(t, b.console, webui.Options{HidePayloads: true}, "/decide", formOf(page, "decision", "give-up"))
		require.Contains(t, page, "the job is now given up")
		require.NotContains(t, page, "Okafor")
	})
}

func TestDecideListTwice(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"all", "selected"} {
		withBank(t, func(t *testing.T, b *bank) {
			b.hold("j")
			_, page := b.ask("/list", nil)
			form := formOf(page, "scope", scope, "hold", firstHold(page), "decision", "retry")
			b.ask("/decide", form)

			for range 2 { // The list is empty, and then has the new hold.
				_, page = b.ask("/decide", form)
				require.Contains(t, page, "This decision was already saved for 1 request.")
				require.NotContains(t, page, "Nothing was done")
				require.NotContains(t, page, "asked the service</textarea>")
				require.NotRegexp(t, preselected, page)
				b.work("j")
			}
			require.Equal(t, 2, b.payments)
		})
	}
}

func TestListTypoAfterColleague(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j", "k")
		_, list := b.ask("/list", nil)
		b.bobRetries("j")

		_, page := b.ask("/decide", formOf(list, "scope", "selected", "hold", firstHold(list), "decision", "retry", "count", "11"))
		require.Contains(t, page, "You saw 1 request, and 0 are unchanged.")
		require.NotRegexp(t, preselected, page)

		for scope, typo := range map[string]string{"all": "Type that number", "selected": "Select at least one"} {
			_, page = b.ask("/decide", formOf(list, "scope", scope, "decision", "retry", "count", "22"))
			require.Contains(t, page, typo)
			_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "retry"))
			require.Contains(t, page, "You saw 2 requests, and 1 is unchanged.")
			require.NotRegexp(t, preselected, page)
		}

		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "retry"))
		require.Contains(t, page, "2 decisions saved</h1>")
	})
}

// The operator forgets to select anything. The list that comes back has the new hold's checkbox.
func TestListSelectedAfterTypo(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j")
		_, page := b.ask("/list", nil)
		b.bobRetries("j")
		_, page = b.ask("/decide", formOf(page, "scope", "selected", "decision", "retry"))
		require.Contains(t, page, "Select at least one")

		_, page = b.ask("/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "retry"))
		require.Contains(t, page, "You saw 1 request, and 0 are unchanged.")
		require.NotRegexp(t, preselected, page)

		_, page = b.ask("/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "retry"))
		require.Contains(t, page, "1 decision saved</h1>")
	})
}

// Each of these changes is enough by itself to keep a decision from the new hold's checkbox.
func TestListSelectedAfterTypoAndChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*bank){
		"a colleague's retry": func(b *bank) { b.bobRetries("j") },
		"a lost response":     func(b *bank) { b.result = io.ErrUnexpectedEOF },
		"the next request": func(b *bank) {
			require.NoError(b.t, b.worker.Cancel(b.t.Context(), "j", "pay", intentlog.Cancellation{By: "bob", Why: "late"}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(t *testing.T, b *bank) {
				b.result = receipt.ErrUnprocessed
				b.enqueue("j", "cards", "pay", "fee")
				b.work("j")
				_, page := b.ask("/list", nil)

				time.Sleep(time.Minute)
				change(b)
				b.work("j")
				_, page = b.ask("/decide", formOf(page, "scope", "selected", "decision", "reject"))
				require.Contains(t, page, "Select at least one")

				_, page = b.ask("/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "reject"))
				require.Contains(t, page, "You saw 1 request, and 0 are unchanged.")
				require.NotRegexp(t, preselected, page)

				_, page = b.ask("/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "reject"))
				require.Contains(t, page, "1 decision saved</h1>")
			})
		})
	}
}

// A worker has merely renewed the hold, so its new checkbox counts in the list that comes back.
func TestListSelectedAfterTypoDuringOutage(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.result = receipt.ErrUnprocessed
		b.hold("j")
		_, page := b.ask("/list", nil)
		time.Sleep(time.Minute)
		b.work("j")
		require.Equal(t, 2, b.payments)

		_, page = b.ask("/decide", formOf(page, "scope", "selected", "decision", "reject"))
		_, page = b.ask("/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "reject"))
		require.Contains(t, page, "1 decision saved</h1>")
	})
}

// A check carries no decision into the list that comes back, so all of that list's holds count.
func TestListAfterFailedCheck(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j")
		_, page := b.ask("/list", nil)
		b.hold("new")
		_, page = b.ask("/check", formOf(page, "scope", "selected"))
		require.Contains(t, page, "Select at least one")
		require.NotRegexp(t, preselected, page)

		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm"))
		require.Contains(t, page, "2 decisions saved</h1>")
	})
}

func TestListTypoAfterNewHold(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j", "k")
		_, page := b.ask("/list", nil)
		b.hold("new")

		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm", "count", "22"))
		require.Contains(t, page, "The 2 that were in this list when you opened it")
		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm"))
		require.Contains(t, page, "2 decisions saved</h1>")
	})
}

// After a restore, a job's next request is on hold as soon as the first has ended.
func TestDecideListAfterRestore(t *testing.T) {
	t.Parallel()
	for how, want := range map[string]string{"decision": "already saved for 1 request", "report": "Reported as succeeded by bob"} {
		withBank(t, func(t *testing.T, b *bank) {
			b.enqueue("j", "bank", "pay", "credit")
			e := engine.New(b.worker.Log(), engine.Options{})
			require.NoError(t, e.HoldRestored(t.Context(), "j"))

			_, page := b.ask("/list", nil)
			form := formOf(page, "scope", "all", "decision", "confirm")
			if how == "decision" {
				b.ask("/decide", form)
			} else {
				time.Sleep(time.Second)
				_, err := e.ReportAs(t.Context(), "j", "pay", nil, "", "bob")
				require.NoError(t, err)
			}

			_, page = b.ask("/decide", form)
			require.Contains(t, page, want)
			_, err := b.worker.Receipt(t.Context(), "j", "credit")
			require.ErrorAs(t, err, new(*intentlog.HeldError))

			_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm"))
			require.Contains(t, page, "1 decision saved</h1>")
		})
	}
}

// Workers renew the holds while the operator types. That matters only if a request may have
// arrived, and it could be a second effect, or the one that a rejection denies.
func TestDecideListDuringOutage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		target, decision string
		result           error
		want             string
	}{
		{"bank", "reject", receipt.ErrUnprocessed, "1 decision saved</h1>"},
		{"cards", "confirm", io.ErrUnexpectedEOF, "1 decision saved</h1>"},
		{"cards", "reject", io.ErrUnexpectedEOF, "0 are unchanged"},
		{"post", "confirm", io.ErrUnexpectedEOF, "0 are unchanged"},
	} {
		withBank(t, func(t *testing.T, b *bank) {
			b.result = c.result
			b.enqueue("j", c.target, "pay")
			b.work("j")
			_, page := b.ask("/list?auto=true", nil)
			time.Sleep(time.Minute)
			b.work("j")
			require.Equal(t, 2, b.payments)

			_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", c.decision, "anyway", "yes"))
			require.Contains(t, page, c.want, c.target)
		})
	}
}

// The list showed a request that had never arrived. The hold's reason is still the same, but one
// retry in between has lost its response.
func TestDecideListAfterNewDoubt(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.result = receipt.ErrUnprocessed
		b.enqueue("j", "cards", "pay")
		b.work("j")
		_, page := b.ask("/list?auto=true", nil)
		for _, result := range []error{io.ErrUnexpectedEOF, receipt.ErrUnprocessed} {
			b.result = result
			time.Sleep(time.Minute)
			b.work("j")
		}
		require.Equal(t, 3, b.payments)

		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm", "anyway", "yes"))
		require.Contains(t, page, "0 are unchanged")
		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "confirm", "anyway", "yes"))
		require.Contains(t, page, "1 decision saved</h1>")
	})
}

// The service takes longer than the server's WriteTimeout.
func TestSlowAnswerIsDelivered(t *testing.T) {
	t.Parallel()
	const timeout = 500 * time.Millisecond
	for _, path := range []string{"/decide", "/check"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			var isSlow atomic.Bool
			call := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if isSlow.Swap(false) {
					time.Sleep(2 * timeout)
				}
				return nil, io.ErrUnexpectedEOF
			}
			w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
				"bank": {Send: call, MaxSends: 1, Contract: receipt.Contract{Lookup: call}},
			}})
			require.NoError(t, err)
			defer w.Close()
			_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			require.Error(t, err)
			_, page := ask(t, w, "/job?id=j", nil)

			server := httptest.NewUnstartedServer(webui.Handler(w.Log(), w, webui.Options{User: func(*http.Request) string { return "ada" }}))
			server.Config.WriteTimeout = timeout
			server.Start()
			defer server.Close()

			client := server.Client()
			client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
			isSlow.Store(true)
			resp, err := client.PostForm(server.URL+path, formOf(page, "decision", "retry"))
			require.NoError(t, err)
			defer resp.Body.Close()
			require.Less(t, resp.StatusCode, http.StatusBadRequest)
			require.False(t, isSlow.Load(), "the service was called")
		})
	}
}
