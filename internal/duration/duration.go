// Package duration parses and validates the durations that users set.
//
// A time.Duration counts nanoseconds, so a number of seconds without a unit compiles, and is a
// billion times too short. With a short retention, lease or settling time, the library would repeat
// effects.
package duration

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
)

// Check returns an error unless d is zero, which selects the default, or at least least. name is
// that of the setting.
func Check(name string, d, least time.Duration) error {
	if d == 0 || d >= least {
		return nil
	}
	return fmt.Errorf("%s is %v, but must be at least %v; check its unit, or use zero for the default", name, d, least)
}

// Parse parses a duration that isn't negative, and that may be given in days, such as 90m or 30d.
func Parse(text string) (time.Duration, error) {
	number := strings.TrimSpace(text)
	unit := time.Duration(1)
	if days, ok := strings.CutSuffix(number, "d"); ok && !strings.ContainsAny(days, "hms") {
		number = days + "h"
		unit = 24
	}

	parsed, err := time.ParseDuration(number)
	if err != nil || parsed < 0 || parsed > math.MaxInt64/unit {
		return 0, fmt.Errorf("invalid duration %s: use a value such as 2h or 30d", ids.Quote(text))
	}
	return parsed * unit, nil
}

var bareMinutes = regexp.MustCompile(`^\+?[\d.]+m$`)

// ParseRetention is like [Parse], for an age after which data is removed. It refuses a value such
// as 6m, because someone who means months would lose all but the last few minutes.
func ParseRetention(text string) (time.Duration, error) {
	d, err := Parse(text)
	if trimmed := strings.TrimSpace(text); err == nil && bareMinutes.MatchString(trimmed) {
		return 0, fmt.Errorf("%.40q is ambiguous: for months, use days, such as 180d; for minutes, write %.40s0s", trimmed, trimmed)
	}
	return d, err
}
