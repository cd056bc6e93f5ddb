package main

import (
	"errors"
	"regexp"
	"strings"

	"github.com/intentlog/intentlog/internal/ops/filters"
)

// moment is a flag for one end of a [filters.Period]. It stays text, because an age counts from the
// dry run.
type moment string

func (m *moment) Type() string { return "age|time" }

func (m *moment) String() string { return string(*m) }

func (m *moment) Set(s string) error {
	if !filters.IsMoment(s) {
		return errors.New(`use a value such as 2h or 3d, or a time in UTC, such as "2026-12-28 14:05"`)
	}
	*m = moment(s)
	return nil
}

var (
	flagWithDate = regexp.MustCompile(`(^|\x00)--(since|older|until|decided)[=\x00]\d{4}-\d\d-\d\d( \d\d?:[\d:.]+)?$`)
	restOfTime   = regexp.MustCompile(`^(\d\d?:\d\d\S*|(?i:utc))$`)
)

// joinTimes makes one argument of a time that was typed without quotes. Otherwise find would take
// --since 2026-12-28 14:05 for the whole day, and search it for the text 14:05.
func joinTimes(args []string) []string {
	joined := []string{} // For nil, cobra would read the process's own arguments.
	for _, arg := range args {
		last := len(joined) - 1
		if restOfTime.MatchString(arg) && flagWithDate.MatchString(strings.Join(joined[max(last-1, 0):], "\x00")) {
			joined[last] += " " + arg
		} else {
			joined = append(joined, arg)
		}
	}
	return joined
}
