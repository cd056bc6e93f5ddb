package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

const anyTime = " --until 2100-01-01T00:00:00Z"

// goAhead returns the flags that a dry run has printed, and a signature.
func goAhead(dryRun string) string {
	_, flags, _ := strings.Cut(dryRun, "To go ahead, add:")
	return flags + " --by ada --why mistake"
}

// A mailer is a log, and a Worker that sends only when the test says so.
type mailer struct {
	file
	targets intentlog.Targets
	worker  *worker.Worker
	result  error // of each request
}

func withMailer(t *testing.T, test func(*testing.T, *mailer)) {
	synctest.Test(t, func(t *testing.T) {
		m := &mailer{file: filled(t, 0)}
		send := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, m.result }
		absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
		m.targets = intentlog.Targets{
			"mail": {Send: send, MaxSends: 1, BreakerThreshold: -1},
			"post": {Send: send, MaxSends: 1, BreakerThreshold: -1, Contract: receipt.Contract{Lookup: absent, SettlesWithin: 30 * time.Second}},
		}

		m.openWorker()
		defer func() { m.worker.Close() }()
		test(t, m)
	})
}

func (m *mailer) openWorker() {
	var err error
	m.worker, err = worker.Open(m.t.Context(), m.file, &worker.Options{Targets: m.targets})
	require.NoError(m.t, err)
}

// sleep waits for d with the Worker closed, because each of its heartbeats would be a commit.
func (m *mailer) sleep(d time.Duration) {
	require.NoError(m.t, m.worker.Close())
	time.Sleep(d)
	m.openWorker()
}

// enqueue adds an action for a target to n jobs, and returns those.
func (m *mailer) enqueue(prefix string, n int, target string) (jobs []string) {
	for i := range n {
		time.Sleep(time.Millisecond)
		jobs = append(jobs, fmt.Sprint(prefix, "-", i))
		require.NoError(m.t, m.worker.Enqueue(m.t.Context(), jobs[i], target, intent.POST(target, "/", nil)))
	}
	return jobs
}

// enqueueAs adds another email to each job.
func (m *mailer) enqueueAs(name string, jobs ...string) {
	time.Sleep(time.Millisecond)
	for _, job := range jobs {
		require.NoError(m.t, m.worker.Enqueue(m.t.Context(), job, name, intent.POST("mail", "/", nil)))
	}
}

func (m *mailer) send(result error, jobs ...string) {
	time.Sleep(time.Second)
	m.result = result
	_, err := m.worker.RunOnce(m.t.Context(), jobs...)
	require.NoError(m.t, err)
}

func TestCancelLeavesNewerRequests(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		news := m.enqueue("news", 100, "mail")
		dryRun := m.run(t.Context(), exitOK, "cancel --target mail")
		m.send(nil, news[:10]...)
		m.enqueue("invoice", 10, "mail")

		out := m.run(t.Context(), exitFailure, "cancel --target mail"+goAhead(dryRun))
		require.Contains(t, out, "90 requests canceled, 10 skipped.\n10 requests have ended, or may have reached the service")
		require.Contains(t, out, "Affected: "+strings.Join(news[:10], "/mail, ")+"/mail.")
		require.Contains(t, m.run(t.Context(), exitOK, "cancel --target mail"), "10 requests, such as invoice-0/mail.")
	})
}

// The mailing is still enqueueing its requests.
func TestCancelReportsNewerRequests(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		const cancel = "cancel --target mail --job news"
		const newer = "40 newer requests match too, and can still be sent."
		m.enqueue("news-a", 10, "mail")
		approved := cancel + goAhead(m.run(t.Context(), exitOK, cancel))
		m.enqueue("news-b", 40, "mail")
		m.enqueue("invoice", 3, "mail")

		require.Contains(t, m.run(t.Context(), exitOK, approved), "10 requests canceled.\n"+newer)
		require.Contains(t, m.run(t.Context(), exitOK, approved), "already saved for 10 requests.\n"+newer)

		approved = cancel + goAhead(m.run(t.Context(), exitOK, cancel))
		require.Equal(t, "40 requests canceled.\n", m.run(t.Context(), exitOK, approved))
	})
}

// The invoice is the oldest request, but it is held only after the dry run.
func TestCancelLeavesNewerHolds(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		invoice := m.enqueue("invoice", 1, "mail")
		news := m.enqueue("news", 2, "mail")
		m.send(receipt.ErrUnprocessed, news...)
		dryRun := m.run(t.Context(), exitOK, "cancel --reason throttled")
		m.send(nil, news[0])
		m.send(receipt.ErrUnprocessed, news[1], invoice[0])

		out := m.run(t.Context(), exitFailure, "cancel --reason throttled"+goAhead(dryRun))
		require.Contains(t, out, "1 request canceled, 1 skipped.")
		require.Contains(t, out, "1 newer request matches too")
		require.Contains(t, m.run(t.Context(), exitOK, "cancel --target mail"), "1 request, such as invoice-0/mail.")
	})
}

func TestDecisionLeavesNewerHolds(t *testing.T) {
	t.Parallel()
	for _, decision := range []string{"confirm", "reject", "retry"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			command := decision + " --target mail"
			invoices := m.enqueue("invoice", 2, "mail")
			m.send(receipt.ReasonTransport, m.enqueue("news", 2, "mail")...)
			dryRun := m.run(t.Context(), exitOK, command)

			// A colleague resolves one hold, and another takes its place.
			m.run(t.Context(), exitOK, "confirm news-0 --by bob --why delivered")
			m.send(receipt.ReasonTransport, invoices[0])
			require.Contains(t, m.run(t.Context(), exitFailure, command+goAhead(dryRun)), "1 request matches now, not 2")
			require.Contains(t, m.run(t.Context(), exitUsage, command+" --count 2 --by ada --why mistake"), "--until")

			// New holds alone don't keep the operator from deciding the others.
			dryRun = m.run(t.Context(), exitOK, command)
			m.send(receipt.ReasonTransport, invoices[1])
			require.Contains(t, m.run(t.Context(), exitOK, command+goAhead(dryRun)), "2 decisions saved")
			require.Contains(t, m.run(t.Context(), exitOK, command), "1 request, such as invoice-1/mail.")
		})
	}
}

// The retry fails, and the operator repeats the command from the shell's history.
func TestRepeatedRetryCommand(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		news := m.enqueue("news", 1, "mail")
		m.send(receipt.ReasonTransport, news...)
		command := "retry --target mail" + goAhead(m.run(t.Context(), exitOK, "retry --target mail"))
		time.Sleep(time.Second)
		m.run(t.Context(), exitOK, command)
		m.send(receipt.ReasonTransport, news...)
		require.Contains(t, m.run(t.Context(), exitOK, command), "0 decisions saved, 1 already saved.")
	})
}

// Of three throttled requests, one is being retried during the dry run, and one is too young for
// it. Both match afterward, when a worker has renewed all the holds.
func TestBulkCommandsOnRenewedHolds(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"cancel", "reject"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			jobs := m.enqueue("old", 2, "mail")
			m.sleep(time.Hour)
			jobs = append(jobs, m.enqueue("young", 1, "mail")...)
			m.send(receipt.ErrUnprocessed, jobs...)
			m.run(t.Context(), exitOK, "retry old-1 --by bob --why urgent")

			command := verb + " --auto --reason throttled --older 1h"
			dryRun := m.run(t.Context(), exitOK, command)
			require.Contains(t, dryRun, "1 request, such as old-0")
			m.sleep(time.Hour)
			m.send(receipt.ErrUnprocessed, jobs...)

			m.run(t.Context(), exitOK, command+goAhead(dryRun))
			require.Contains(t, m.run(t.Context(), exitOK, command), "2 requests, such as old-1")
		})
	}
}

func TestDryRunCountsLaterRequests(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		const warning = "so 2 later requests will still be sent, such as order-0/ship. By action: ship (2).\n"
		orders := m.enqueue("order", 3, "mail")
		m.enqueue("order", 2, "ship")
		require.Contains(t, m.run(t.Context(), exitOK, "cancel --target mail"), warning)
		require.NotContains(t, m.run(t.Context(), exitOK, "cancel --job order-"), "still be sent")

		m.send(receipt.ReasonTransport, orders...)
		require.Contains(t, m.run(t.Context(), exitOK, "reject --target mail"), warning)
	})
}

func TestDryRunSkipsDamagedJob(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		m.send(receipt.ReasonTransport, m.enqueue("news", 1, "mail")...)
		damaged := store.Event{JobID: "news-1", EventID: "news-1/1", Attempt: 1, Step: 1, Type: store.Started}
		_, err := m.Append(t.Context(), "news-1", store.Head{}, []store.Event{damaged}, store.Index{State: store.Held})
		require.NoError(t, err)

		require.Contains(t, m.run(t.Context(), exitOK, "confirm --job news"), "not possible for 1 request")
		m.run(t.Context(), exitOK, "recover --job news --yes")
	})
}

func TestApprovalAfterResend(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		letters := m.enqueue("letter", 1, "post")
		m.send(receipt.ReasonTransport, letters...)
		hold := m.holdOf("letter-0")
		approved := "reject --target post --auto" + goAhead(m.run(t.Context(), exitOK, "reject --target post --auto"))

		time.Sleep(time.Minute)
		m.send(receipt.ReasonTransport, letters...)
		require.Contains(t, m.run(t.Context(), exitFailure, approved), "1 request was sent again since you looked")
		require.Contains(t, m.run(t.Context(), exitFailure, "reject "+hold+" --by ada --why absent"), "it was sent again, and may have arrived")
	})
}
