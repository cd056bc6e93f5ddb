package explain

import (
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
)

// jobPattern is the Job of a [Query] or a [Search]. It selects the jobs that have its text anywhere
// in their ID or, if it ends in *, at the start. Case matters, and the empty pattern selects all.
type jobPattern string

// text returns what every selected ID contains. A store can't filter by more than that, so it also
// lists and counts 142/mail for the prefix 42/.
func (p jobPattern) text() string { return strings.TrimSuffix(string(p), "*") }

func (p jobPattern) isPrefix() bool { return strings.HasSuffix(string(p), "*") }

func (p jobPattern) matches(job string) bool {
	if p.isPrefix() {
		return strings.HasPrefix(job, p.text())
	}
	return strings.Contains(job, string(p))
}

// check returns an error for a pattern that no ID can match, which would look as if nothing were
// left to cancel. It also refuses a lone *, which is what "$PREFIX*" becomes without its variable.
func (p jobPattern) check() error {
	switch {
	case p == "":
		return nil
	case p == "*":
		return errors.New("a lone * would select every job: put the start of an ID before it, as in 42/*")
	case strings.Contains(p.text(), "*"):
		return fmt.Errorf("invalid job %.80q: a * can only come last, as in 42/*; without one, the text may be anywhere in the ID", p)
	case ids.Check("job ID", p.text(), ids.Max) != nil:
		return fmt.Errorf("invalid job %.80q: an ID has up to %d ASCII letters, digits and . _ : / -, and no spaces or quotes; "+
			"to look for other text, search for it with find", p, ids.Max)
	}
	return nil
}
