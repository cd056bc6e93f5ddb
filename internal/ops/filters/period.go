package filters

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/ops/display"
)

// Period is the span of time in which requests were recorded, as an operator has typed it. Each end
// is a date, a time or an age, and may be empty.
type Period struct{ Since, Older string }

// Within returns the filter for the requests of a period. Its ages count from now.
func (f Filter) Within(p Period, now time.Time) (Filter, error) {
	since, sinceErr := ParseSince(p.Since, now)
	before, olderErr := ParseMoment("older", p.Older, now, 0)
	if _, isTime := parseTime(display.Trim(p.Older), 0); isTime {
		before = before.Add(-time.Nanosecond) // A period that begins at that time has none of this one's requests.
	} else if before.Equal(now) {
		olderErr = errors.New("invalid older: the age must be more than zero")
	}

	f.Since = since
	f.Until = before
	if !before.IsZero() && since.After(before) {
		return f, errors.New("since is later than older, so nothing would match: swap them")
	}
	return f, errors.Join(sinceErr, olderErr)
}

// Period is the inverse of [Filter.Within]. Both ends are times, so that a link or a form that has
// them keeps selecting the same requests.
func (f Filter) Period() (p Period) {
	format := func(at time.Time) string {
		return strings.TrimSuffix(at.UTC().Format("2006-01-02 15:04:05.999999999"), ":00")
	}

	if !f.Since.IsZero() {
		p.Since = format(f.Since)
	}
	if !f.Until.IsZero() { // Until is included, Older isn't, and the log counts milliseconds.
		p.Older = format(f.Until.Truncate(time.Millisecond).Add(time.Millisecond))
	}
	return p
}

// IsMoment reports whether a text can be an end of a [Period].
func IsMoment(text string) bool {
	at, _ := ParseMoment("", text, time.Now(), 0) // It is zero after an error.
	return !at.IsZero()
}

// ParseUntil parses the end of a search's period, and returns the last instant in it. A date includes
// that day. An empty text gives the zero time.
func ParseUntil(text string, now time.Time) (time.Time, error) {
	until, err := ParseMoment("until", text, now, 24*time.Hour)
	if until.IsZero() {
		return until, err
	}
	return until.Add(-time.Nanosecond), nil
}

// ParseSince parses the start of a period. One in the future is usually a local time, and would
// match nothing, which looks like good news.
func ParseSince(text string, now time.Time) (time.Time, error) {
	const clockError = time.Minute
	since, err := ParseMoment("since", text, now, 0)
	if since.After(now.Add(clockError)) {
		return time.Time{}, fmt.Errorf("since %.40q is later than %s, so nothing would match: give the time in UTC", display.Trim(text), display.Clock(now, since))
	}
	return since, err
}

// ParseInstant parses a time of day with its date, in UTC unless it has an offset.
func ParseInstant(text string) (_ time.Time, ok bool) {
	text = strings.TrimSuffix(strings.ToUpper(strings.Join(strings.Fields(display.Trim(text)), " ")), " UTC")
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err := time.Parse(layout, strings.ReplaceAll(strings.Replace(text, " ", "T", 1), " ", "")); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// ParseMoment parses a date in UTC, a time or an age. intoDay is the time of day that a date stands
// for, so that a period can include its last day.
func ParseMoment(name, text string, now time.Time, intoDay time.Duration) (time.Time, error) {
	text = display.Trim(text)
	if text == "" {
		return time.Time{}, nil
	}
	if at, isTime := parseTime(text, intoDay); isTime {
		return at, nil
	}
	if age, err := duration.Parse(text); err == nil {
		return now.Add(-age), nil
	}
	return time.Time{}, fmt.Errorf("invalid %s %.40q: use a date or a time in UTC, such as 2026-12-17 or 2026-12-17 14:05, or an age, such as 12h or 7d", name, text)
}

// parseTime parses a date or a time, which is in UTC unless it has an offset. intoDay is as for
// [ParseMoment].
func parseTime(text string, intoDay time.Duration) (_ time.Time, isTime bool) {
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day.Add(intoDay), true
	}
	return ParseInstant(text)
}

// ParseEnd parses the end of a pause, which is a duration from now or a time. A date includes that
// day. An empty text gives the zero time.
func ParseEnd(text string, now time.Time) (time.Time, error) {
	text = display.Trim(text)
	end, isTime := parseTime(text, 24*time.Hour)
	d, err := duration.Parse(text)
	switch {
	case text == "":
		return time.Time{}, nil
	case !isTime && err != nil:
		return time.Time{}, fmt.Errorf("invalid end %.40q: use a duration, such as 30m or 4h, or a time in UTC, such as 2026-12-28 14:05", text)
	case !isTime:
		end = now.Add(d)
	}

	if !end.After(now) {
		return time.Time{}, fmt.Errorf("the end %.40q has passed, because it is %s by the log's clock", text, display.Clock(now, now))
	}
	return end, nil
}
