package ids

import (
	"errors"
	"fmt"
	"strings"
)

// Separators are the characters that divide a target's name into parts.
const Separators = "/:"

// Service returns the part of a target's name before its first separator. Multi-tenant programs use
// names such as bank/tenant-17, and an outage at the bank affects all of those targets.
func Service(target string) string {
	if i := strings.IndexAny(target, Separators); i > 0 {
		return target[:i]
	}
	return target
}

// MatchesTarget reports whether a pattern selects a target. A pattern is a target's name or its
// leading parts, so that bank/tenant-1 doesn't select bank/tenant-10. A trailing * matches any rest.
func MatchesTarget(pattern, target string) bool {
	prefix, anyRest := strings.CutSuffix(pattern, "*")
	rest, hasPrefix := strings.CutPrefix(target, prefix)
	if !hasPrefix {
		return false
	}
	if anyRest || prefix == "" || rest == "" {
		return true
	}

	// The prefix must end at a separator, on either side of the boundary.
	return strings.ContainsAny(prefix[len(prefix)-1:]+rest[:1], Separators)
}

// CheckPattern returns an error unless a pattern can select a target. It refuses the empty one,
// which is usually a variable that wasn't set.
func CheckPattern(pattern string) error {
	prefix := strings.TrimSuffix(pattern, "*")
	switch {
	case pattern == "":
		return errors.New("the target is empty; name one, or use * for all")
	case prefix != "" && Check("target", prefix, Max) != nil:
		return fmt.Errorf("no target can be named %s; a name has up to %d ASCII letters, digits and . _ : / -, and only a final * stands for any rest", QuoteID(pattern), Max)
	}
	return nil
}
