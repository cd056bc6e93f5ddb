package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

// These tests run a command again from the shell's history, or after a colleague has decided.

// holdOf returns the ID that trace prints for a job's hold.
func (f file) holdOf(job string) string {
	f.t.Helper()
	return regexp.MustCompile(`, hold (\S+)`).FindStringSubmatch(f.run(f.t.Context(), exitOK, "trace "+job))[1]
}

func TestRepeatedDecisionByName(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"confirm order-0", "reject order-0", "retry order-0", "retry order-0/mail"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			orders := m.enqueue("order", 1, "mail")
			m.enqueueAs("second", orders...)
			m.send(receipt.ReasonTransport, orders...)
			m.run(t.Context(), exitOK, command+" --by ada --why bnak")
			m.send(receipt.ReasonTransport, orders...)

			before := m.run(t.Context(), exitOK, "trace order-0 --json")
			for _, signature := range []string{" --by ada --why bnak", " --by ada --why bank", " --by bob --why asked"} {
				out := m.run(t.Context(), exitFailure, command+signature)
				require.Regexp(t, `already has a saved decision.*“mail”: .* by ada, .*“bnak”\n.*hold's ID from intentctl trace order-0`, out)
			}
			require.Equal(t, before, m.run(t.Context(), exitOK, "trace order-0 --json"))

			verdict, _, _ := strings.Cut(command, " ")
			require.Contains(t, m.run(t.Context(), exitOK, verdict+" "+m.holdOf("order-0")+" --by ada --why bnak"), "1 decision saved")
		})
	}
}

func TestRepeatedDecisionByHoldID(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 1, "mail")
		m.enqueueAs("second", orders...)
		m.send(receipt.ReasonTransport, orders...)
		hold := m.holdOf("order-0")
		m.run(t.Context(), exitOK, "confirm "+hold+" --by ada --why gr\xfc\xdfe")
		m.send(receipt.ReasonTransport, orders...)

		before := m.run(t.Context(), exitOK, "trace order-0 --json")
		require.Contains(t, m.run(t.Context(), exitOK, "confirm "+hold+" --by ada --why corrected"), "This decision was already saved. “mail”: Marked as done by ada")
		require.Contains(t, m.run(t.Context(), exitFailure, "confirm "+hold+" --by ada --why x --reference tx_7"), "not with the ID that you typed")
		for _, other := range []string{"confirm " + hold + " --by bob", "reject " + hold + " --by ada"} {
			require.Contains(t, m.run(t.Context(), exitFailure, other+" --why x"), "Another decision was saved first. “mail”: Marked as done by ada")
		}
		require.Equal(t, before, m.run(t.Context(), exitOK, "trace order-0 --json"))
	})
}

// A decision under one name doesn't burden the others.
func TestBareNameAfterOtherDecisions(t *testing.T) {
	t.Parallel()
	const signature = " --by ada --why statement"
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 2, "mail")
		m.enqueueAs("second", orders...)
		m.send(receipt.ReasonTransport, orders...)
		m.run(t.Context(), exitOK, "confirm order-0"+signature)
		m.send(receipt.ReasonTransport, orders...)

		require.Contains(t, m.run(t.Context(), exitFailure, "confirm order-1 order-0"+signature), "this run saved nothing")
		m.run(t.Context(), exitOK, "confirm order-0/second"+signature)
		m.run(t.Context(), exitOK, "cancel order-1 second"+signature)
		m.run(t.Context(), exitOK, "confirm order-1"+signature)
	})
}

// The first run was killed before it had saved its last decision.
func TestRepeatedCommandAfterKill(t *testing.T) {
	t.Parallel()
	retry := func(names []string) string { return "retry " + strings.Join(names, " ") + " --by ada --why statement" }
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 9, "mail")
		saved := orders[:7]
		m.send(receipt.ReasonTransport, orders...)
		holds := []string{m.holdOf("order-0"), m.holdOf("order-7")}
		m.run(t.Context(), exitOK, retry(saved))
		m.send(receipt.ReasonTransport, saved...)

		require.Contains(t, m.run(t.Context(), exitOK, retry(holds)), "1 decision saved, 1 already saved.")

		advice := regexp.MustCompile(`intentctl (find .*) lists`).FindStringSubmatch(m.run(t.Context(), exitFailure, retry(orders)))
		require.NotNil(t, advice)
		decided := m.run(t.Context(), exitOK, advice[1])
		rest := slices.DeleteFunc(orders, func(job string) bool { return strings.Contains(decided, job) })
		require.Contains(t, m.run(t.Context(), exitOK, retry(rest)), "1 decision saved")
	})
}

func TestRepeatedCancel(t *testing.T) {
	t.Parallel()
	const cancel = "cancel order-0 --by ada --why withdrawn"
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 1, "mail")
		m.enqueueAs("second", orders...)
		require.Equal(t, "order-0/second: Canceled\norder-0/mail: Canceled\n", m.run(t.Context(), exitOK, cancel))
		require.Contains(t, m.run(t.Context(), exitOK, cancel), "This decision was already saved.")
		require.Contains(t, m.run(t.Context(), exitOK, "cancel order-0 mail --by bob --why late"), "Canceled by ada")

		m.enqueueAs("refund", orders...)
		require.Contains(t, m.run(t.Context(), exitFailure, cancel+"!"), "name each action")
		require.Equal(t, "order-0/refund: Canceled\n", m.run(t.Context(), exitOK, "cancel order-0 refund --by ada --why withdrawn"))
	})
}

// All of a job's requests are put on hold at once, so the second is older than the dry run.
func TestRepeatedBulkDecisionAfterRestore(t *testing.T) {
	t.Parallel()
	for _, decision := range []string{"confirm", "reject"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			m.enqueueAs("credit", m.enqueue("order", 2, "mail")...)
			require.NoError(t, m.worker.Close())
			m.run(t.Context(), exitOK, "restored --yes")

			command := decision + " --reason restored"
			for range 2 {
				approved := command + goAhead(m.run(t.Context(), exitOK, command))
				time.Sleep(time.Second)
				require.Contains(t, m.run(t.Context(), exitOK, approved), "2 decisions saved")
				require.Contains(t, m.run(t.Context(), exitOK, approved), "0 decisions saved, 2 already saved")
				require.Contains(t, m.run(t.Context(), exitFailure, strings.Replace(approved, "ada", "bob", 1)), "Another decision was saved first for 2 requests.")
			}
		})
	}
}
