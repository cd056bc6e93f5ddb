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

// These tests run a command again from the shell's history.

func TestRepeatedDecisionByName(t *testing.T) {
	for _, command := range []string{"confirm order-0", "reject order-0", "retry order-0", "retry order-0/mail"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			orders := m.enqueue("order", 1, "mail")
			m.enqueueAs("second", orders...)
			m.send(receipt.ReasonTransport, orders...)
			m.run(t.Context(), exitOK, command+" --by ada --why statement")
			m.send(receipt.ReasonTransport, orders...)

			before := m.run(t.Context(), exitOK, "trace order-0 --json")
			out := m.run(t.Context(), exitFailure, command+" --by ada --why statement")
			require.Regexp(t, `already saved.* by ada, .*“statement”\n.*intentctl trace order-0;.*another --why`, out)
			require.Equal(t, before, m.run(t.Context(), exitOK, "trace order-0 --json"))

			m.run(t.Context(), exitOK, command+" --by ada --why asked")
		})
	}
}

// The command is no longer the job's last one.
func TestRepeatedDecisionAfterAnother(t *testing.T) {
	const command = "retry order-0 --by ada --why statement"
	for _, another := range []string{"retry order-0 --by bob --why urgent", "confirm order-0 --by ada --why found"} {
		withMailer(t, func(t *testing.T, m *mailer) {
			orders := m.enqueue("order", 1, "mail")
			m.enqueueAs("second", orders...)
			for _, c := range []string{command, another} {
				m.send(receipt.ReasonTransport, orders...)
				m.run(t.Context(), exitOK, c)
			}

			m.send(receipt.ReasonTransport, orders...)
			require.Regexp(t, "already saved.*Retry allowed by ada", m.run(t.Context(), exitFailure, command))
			m.run(t.Context(), exitOK, command+"s")
		})
	}
}

func TestRepeatedDecisionInLatin1(t *testing.T) {
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 1, "mail")
		for _, want := range []exitStatus{exitOK, exitFailure} {
			m.send(receipt.ReasonTransport, orders...)
			require.Contains(t, m.run(t.Context(), want, "retry order-0 --by ada --why gr\xfc\xdfe"), "saved")
		}
	})
}

func TestSameWordsForAnotherHold(t *testing.T) {
	const signature = " --by ada --why statement"
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 4, "mail")
		m.enqueueAs("second", orders...)
		m.send(receipt.ReasonTransport, orders...)
		m.run(t.Context(), exitOK, "confirm order-0 order-1 order-2"+signature)
		m.send(receipt.ReasonTransport, orders...)

		// A forgotten reference belongs to the first request. One refusal stops the whole command.
		require.Contains(t, m.run(t.Context(), exitFailure, "confirm order-0 --reference tx_7"+signature), "not with the ID that you typed")
		require.Contains(t, m.run(t.Context(), exitFailure, "confirm order-3 order-0"+signature), "remove each one that you don't mean to decide again")

		hold := regexp.MustCompile(`intentctl confirm (\S+)`).FindStringSubmatch(m.run(t.Context(), exitOK, "trace order-0"))[1]
		m.run(t.Context(), exitOK, "confirm "+hold+signature)
		m.run(t.Context(), exitOK, "confirm order-1/second"+signature)
		m.run(t.Context(), exitOK, "confirm order-2 --by bob --why statement")
		m.run(t.Context(), exitOK, "confirm order-3"+signature)
	})
}

// The first run was killed before it had saved its last decision.
func TestRepeatedCommandAfterKill(t *testing.T) {
	retry := func(jobs []string) string { return "retry " + strings.Join(jobs, " ") + " --by ada --why statement" }
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 9, "mail")
		saved := orders[:8]
		m.send(receipt.ReasonTransport, orders...)
		m.run(t.Context(), exitOK, retry(saved))
		m.send(receipt.ReasonTransport, saved...)

		advice := regexp.MustCompile(`intentctl (find .*) lists`).FindStringSubmatch(m.run(t.Context(), exitFailure, retry(orders)))
		require.NotNil(t, advice)
		decided := m.run(t.Context(), exitOK, advice[1])
		rest := slices.DeleteFunc(orders, func(job string) bool { return strings.Contains(decided, job) })
		require.Contains(t, m.run(t.Context(), exitOK, retry(rest)), "1 decision saved")
	})
}

func TestRepeatedCancel(t *testing.T) {
	const cancel = "cancel order-0 --by ada --why withdrawn"
	withMailer(t, func(t *testing.T, m *mailer) {
		orders := m.enqueue("order", 1, "mail")
		m.enqueueAs("second", orders...)

		// The first try got only as far as the last action.
		m.run(t.Context(), exitOK, "cancel order-0/second --by ada --why withdrawn")
		require.Equal(t, "order-0/mail: Canceled\n", m.run(t.Context(), exitOK, cancel))
		m.run(t.Context(), exitOK, cancel)

		m.enqueueAs("refund", orders...)
		require.Contains(t, m.run(t.Context(), exitFailure, cancel), "already saved")
		require.Equal(t, "order-0/refund: Canceled\n", m.run(t.Context(), exitOK, "cancel order-0 --by ada --why unwanted"))
	})
}

// All of a job's requests are put on hold at once, so the second is older than the dry run.
func TestRepeatedBulkDecisionAfterRestore(t *testing.T) {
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
				require.Contains(t, m.run(t.Context(), exitFailure, approved), "may be saved already")
			}
		})
	}
}
