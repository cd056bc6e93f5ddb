package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Age formats a duration, such as "2 h 5 min".
func Age(d time.Duration) string {
	d = d.Truncate(time.Second)
	switch {
	case d < time.Second:
		return "under 1 s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 24*time.Hour:
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute), " 0 min")
	}
	return strings.TrimSuffix(fmt.Sprintf("%d d %d h", d/(24*time.Hour), d%(24*time.Hour)/time.Hour), " 0 h")
}

// Clock formats a time in UTC, with the date unless it is today.
func Clock(t, now time.Time) string {
	t = t.UTC()
	now = now.UTC()
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return t.Format("15:04 UTC")
	case t.Year() == now.Year():
		return t.Format("2 January, 15:04 UTC")
	}
	return t.Format("2 January 2006, 15:04 UTC")
}

// Count formats a number with its noun.
func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return Number(n) + " " + many
}

// Requests formats a number of requests.
func Requests(n int) string { return Count(n, "request", "requests") }

// Jobs formats a number of jobs.
func Jobs(n int) string { return Count(n, "job", "jobs") }

// Number formats a number with thousands separators.
func Number(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
