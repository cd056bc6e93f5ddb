package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The fake clock starts at 2000-01-01 00:00 UTC. The bad release runs from 01:00 to 02:00.
func TestSelectByActionAndTime(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		m.enqueueAs("invoice", "before")
		m.enqueueAs("welcome", "behind")
		m.sleep(time.Until(time.Date(2000, 1, 1, 1, 0, 0, 0, time.UTC)) - time.Millisecond)
		m.enqueueAs("invoice", "first", "behind", "held")
		m.enqueueAs("refund", "other")
		m.enqueueAs("paid", "first")
		m.send(io.ErrUnexpectedEOF, "held", "other")
		m.sleep(time.Until(time.Date(2000, 1, 1, 2, 0, 0, 0, time.UTC)) - time.Millisecond)
		m.enqueueAs("invoice", "after")

		o := office{t: t, address: m.path}
		span := []string{"--action", "invoice", "--since", "2000-01-01 01:00", "--older", "2000-01-01 02:00"}
		require.Equal(t, []string{"held"}, o.export("job", append([]string{"list"}, span...)...))
		require.ElementsMatch(t, []string{"first", "behind"}, o.export("job", append([]string{"list", "--state", "active"}, span...)...))
		require.ElementsMatch(t, []string{"first", "behind", "held"},
			o.export("job", strings.Fields("find --action inv* --since 2000-01-01 01:00 UTC --until=2000-01-01 02:00")...))
		require.Contains(t, m.run(t.Context(), exitAttention, "list --action invoice"), "Add --state active")

		require.Contains(t, m.ok("reject --since 90m"), "By action: invoice (1), refund (1).")
		require.Contains(t, m.ok("retry --action refund"), "1 request, such as other/refund.")
		require.Contains(t, m.ok("cancel --since 90m"), "By action: invoice (4), paid (1), refund (1).")

		cancel := "cancel " + strings.Join(span, " ")
		dryRun := m.ok(cancel)
		require.Contains(t, dryRun, "By action: invoice (3).\n1 of them may have reached the service")
		require.Contains(t, dryRun, "such as first/paid. By action: paid (1).")
		require.Contains(t, m.ok(cancel+goAhead(dryRun)), "2 requests canceled, 1 stopped.")
		require.ElementsMatch(t, []string{"first invoice cancel", "behind invoice cancel", "held invoice stop"}, o.export("job action decision", "find", "--decided", "1h"))
	})
}

func TestAgeCountsFromDryRun(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		m.enqueue("right", 1, "mail")
		m.sleep(time.Hour)
		m.enqueue("wrong", 2, "mail")
		dryRun := m.ok("cancel --since 10m")
		m.sleep(time.Hour)
		require.Equal(t, "2 requests canceled.\n", m.ok("cancel --since 10m"+goAhead(dryRun)))
	})
}

func TestMistakesInSelection(t *testing.T) {
	t.Parallel()
	withMailer(t, func(t *testing.T, m *mailer) {
		m.send(nil, m.enqueue("news", 1, "mail")...)
		for flags, want := range map[string]string{
			"--action Mail":                   "the log has mail (1)",
			"--action news-0/mail":            "without its job",
			"--since 2000-01-01 02:00":        "give the time in UTC",
			"--since 01/01/2000":              "2026-12-28 14:05",
			"--since 14:05":                   "2026-12-28 14:05",
			"--since= --target mail":          "the value is empty",
			"--since 1h --older 2h":           "swap them",
			"--older 0s":                      "more than zero",
			"--action mail --until 2000-01-1": "--older|unknown flag",
		} {
			for _, command := range []string{"list ", "cancel ", "reject "} {
				require.Regexp(t, strings.NewReplacer("(", `\(`, ")", `\)`).Replace(want), m.run(t.Context(), exitUsage, command+flags))
			}
		}
		m.run(t.Context(), exitUsage, "find --action mial")
		require.Contains(t, m.fails("cancel --action mail"), "no matching request", "the name is right, but its jobs have ended")
	})
}
