package jobs

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
)

var httpStatus = regexp.MustCompile(`^[1-9]\d\d$`)

// CheckFailure returns an error if no hold can have the given failure.
func CheckFailure(failure string) error {
	words := history.FailureWords()
	for part := range strings.SplitSeq(failure, "+") {
		if !httpStatus.MatchString(part) && !slices.Contains(words, part) {
			return fmt.Errorf("unknown failure %.40q: use an HTTP status such as 503, or one of %s", part, strings.Join(words, ", "))
		}
	}
	return nil
}

// Failure is [history.Action.Failure], or an empty string if the action isn't shown as on hold.
func (a *Action) Failure() string {
	if a.State() != OnHold {
		return ""
	}
	return a.Action.Failure()
}
