package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEraseOldCountsWhatItLeaves(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("paid", "/invoices")
		e.book("continued", "/invoices")
		e.book("held", "/lost")
		e.book("retried", "/lost")
		e.exec("UPDATE " + e.prefix + "log SET on_outcome = true")
		e.book("undelivered", "/invoices")
		e.exec("UPDATE " + e.prefix + "log SET on_outcome = false")
		e.ctl(exitOK, "pause", "mail", "--by", "ada", "--why", "it is no job of the program")
		e.age()

		// Of the open jobs with a recent event, only one has been open for long.
		e.ctl(exitOK, "retry", "retried", "--by", "ada", "--why", "not there")
		e.book("new", "/lost")
		_, err := e.worker.Do(t.Context(), "continued", "credit", invoiceAt("/lost"))
		require.Error(t, err)

		require.Contains(t, e.ctl(exitOK, "expire", "--older", "90s"), "1 of 2 ended jobs would be deleted")
		require.Contains(t, e.ctl(exitOK, "delete", "undelivered"), "not yet delivered")
		require.Contains(t, e.ctl(exitOK, "erase", "undelivered"), "not yet delivered")

		const left = `\nheld  .*\n.*intentctl confirm held.*\nretried  .*\n.*\nundelivered  .*\n.*not yet delivered.*\n3 old jobs keep their data.*\n`
		require.Regexp(t, left+"1 job would be erased", e.ctl(exitAttention, "erase", "--older", "90s"))
		require.Regexp(t, left+"1 job was erased", e.ctl(exitAttention, "erase", "--older", "90s", "--yes"))
		require.Equal(t, []string{"continued", "held"}, e.withData("paid", "continued", "held"))
		e.ctl(exitOK, "erase", "--older", "1h", "--yes")
	})
}

// Nobody can say how many old jobs are left, so this is a failure.
func TestEraseOldOnDamagedLog(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("held", "/lost")
		e.book("paid", "/invoices")
		e.book("refused", "/refused")
		e.book("unreadable", "/invoices")
		e.age()
		e.exec("UPDATE " + e.prefix + "job_events SET emitted_at_ms = 1 WHERE job_id = 'unreadable'")

		require.Contains(t, e.ctl(exitFailure, "erase", "--older", "90s", "--yes"), "run intentctl verify")
		require.Empty(t, e.withData("paid", "refused"))
	})
}
