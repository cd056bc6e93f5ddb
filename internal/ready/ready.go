// Package ready holds what several layers need to know about Target.Ready.
//
// The log has no field for a check that has failed. Such a hold has the reason "unreachable", and
// is recognized by the start of its message.
package ready

import (
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Timeout limits one check.
const Timeout = 10 * time.Second

// Failed begins the message of a check that has failed. The rest of the message comes from the
// user's error, so only this part may be logged.
const Failed = "Target.Ready failed"

// IsFailure reports whether a reason and a message are those of a check that has failed.
func IsFailure(reason receipt.Reason, message string) bool {
	return reason == receipt.ReasonUnreachable && strings.HasPrefix(message, Failed)
}
