// Package duration validates the durations that users set.
//
// A time.Duration counts nanoseconds, so a number of seconds without a unit compiles, and is a
// billion times too short. With a short retention, lease or settling time, the library would repeat
// effects.
package duration

import (
	"fmt"
	"time"
)

// Check returns an error unless d is zero, which selects the default, or at least least. name is
// that of the setting.
func Check(name string, d, least time.Duration) error {
	if d == 0 || d >= least {
		return nil
	}
	return fmt.Errorf("%s is %v, but must be at least %v; check its unit, or use zero for the default", name, d, least)
}
