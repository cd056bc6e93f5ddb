package explain

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/headers"
)

// Service returns a target's display name, such as Bank for bank.
func Service(target string) string {
	if target == "" {
		return "The other service"
	}
	r, n := utf8.DecodeRuneInString(target)
	return string(unicode.ToUpper(r)) + target[n:]
}

// Plain makes untrusted text safe to display. It hides credentials in URLs, and escapes
// characters that are invisible or change the direction of the text.
func Plain(s string) string {
	s = headers.Redact(s)
	if !strings.ContainsFunc(s, hidden) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case hidden(r):
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		default:
			b.WriteString(s[i : i+n])
		}
		i += n
	}
	return b.String()
}

func hidden(r rune) bool {
	return !unicode.IsGraphic(r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r)
}

// Line is like Plain, but truncates the text to about n characters.
func Line(s string, n int) string {
	s, cut := headers.Redact(s), false // a URL that is cut off is not recognized
	for i, count := 0, 0; i < len(s); count++ {
		if count == n {
			s, cut = s[:i], true
			break
		}
		_, size := utf8.DecodeRuneInString(s[i:])
		i += size
	}
	if s = Plain(s); cut {
		return s + "…"
	}
	return s
}

// Age formats a duration, such as "2 h 5 min".
func Age(d time.Duration) string {
	switch d = d.Truncate(time.Second); {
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
	t, now = t.UTC(), now.UTC()
	switch {
	case t.Sub(now) > 100*365*24*time.Hour:
		return "the end of time"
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

// Number formats a number with thousands separators.
func Number(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Nearest suggests a similar name. It returns an empty string if there is none.
func Nearest(name string, names []string) string {
	best, least := "", 1+len(name)/3
	for _, other := range names {
		if d := distance(strings.ToLower(name), strings.ToLower(other)); d <= least {
			best, least = other, d-1
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", best)
}

// distance returns the edit distance between two strings.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0]
		row[0]++
		for j := range len(b) {
			d := before
			if a[i] != b[j] {
				d = 1 + min(before, row[j], row[j+1])
			}
			before, row[j+1] = row[j+1], d
		}
	}
	return row[len(b)]
}
