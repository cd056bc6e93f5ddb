package ids

import (
	"fmt"
	"regexp"
	"strings"
)

// beforePassword matches the places after which a text may have a password: the scheme of a URL,
// the user in user:password@host, and a parameter such as password=. Its group is the part to keep.
var beforePassword = regexp.MustCompile(`(?is)(://)|(:).*@|((?:pass|pwd|secret|token|key|sig|auth|credential)[\w-]*\s*=)`)

// Hide shortens a text for the error that refuses it. The mistake is often a whole URL or connection
// string, so Hide replaces everything from the first place where a password could be with "...". It
// doesn't look for the password's end, because that can't be known in a malformed text.
func Hide(text string) string {
	m := beforePassword.FindStringSubmatchIndex(text)
	if m == nil {
		return text
	}
	return text[:max(m[3], m[5], m[7])] + "..."
}

// HideID is like [Hide], but keeps a text that has only the characters of an ID, such as
// gid://shop/Order/17, since an operator needs all of it to find the job.
func HideID(text string) string {
	if idByte.ContainsAll(strings.TrimSuffix(text, "*")) {
		return text
	}
	return Hide(text)
}

// Quote quotes what [Hide] leaves of a name or a pattern.
func Quote(text string) string { return fmt.Sprintf("%.320q", Hide(text)) }

// QuoteID quotes what [HideID] leaves of an ID that may not have been checked.
func QuoteID(text string) string { return fmt.Sprintf("%.320q", HideID(text)) }
