// Package ids builds and validates the IDs of jobs, actions, events, workers and
// targets. Valid IDs are safe to use in logs, headers, URLs and terminals.
package ids

import (
	"fmt"
	"strconv"
	"strings"
	"uuid"
)

// Maximum lengths, in bytes.
const (
	Max       = 200               // job ID, worker ID or target name
	MaxName   = 100               // action name
	MaxAction = Max + 1 + MaxName // action ID, JOB/NAME
	MaxKey    = MaxAction         // idempotency key
)

// Check returns an error unless s has 1 to limit bytes, each of them an ASCII letter, a digit or
// one of the characters . _ : / -. what names s in the error, as in "job ID".
func Check(what, s string, limit int) error {
	switch {
	case s == "":
		return fmt.Errorf("%s is empty", what)
	case len(s) > limit:
		return fmt.Errorf("%s has %d bytes, but the limit is %d; %s", what, len(s), limit, adviceOnLength(limit))
	}

	for i := 0; i < len(s); i++ {
		if !idByte[s[i]] {
			return fmt.Errorf("%s %s contains %q at byte %d; use ASCII letters, digits and . _ : -, or convert the text with intent.ID; %s",
				what, Quote(s), []rune(s[i:])[0], i, dontReplace)
		}
	}
	return nil
}

const dontReplace = "don't replace or drop characters yourself, because two IDs could become one"

func adviceOnLength(limit int) string {
	if limit < Max { // intent.ID leaves a text alone if it fits in a job ID.
		return "put a long text in the job ID instead, with intent.ID; " + dontReplace
	}
	return "shorten it with intent.ID; " + dontReplace
}

// CheckName returns an error unless s is a valid action name. Slashes are not allowed, so
// that JOB/NAME is unambiguous.
func CheckName(s string) error {
	if strings.Contains(s, "/") {
		return fmt.Errorf("action name %s has a slash, which is allowed only in job IDs; put a text from another system in the job ID, with intent.ID; %s", QuoteID(s), dontReplace)
	}
	return Check("action name", s, MaxName)
}

// Pauses is the ID of the job in which the log keeps its pauses.
const Pauses = "intentlog:pauses"

// CheckJob returns an error unless a program may use job as the ID of a job.
func CheckJob(job string) error {
	if job == Pauses {
		return fmt.Errorf("job ID %q is reserved for the log's pauses; use another one, or to end a pause, resume its target", job)
	}
	return Check("job ID", job, Max)
}

// CheckAction returns an error unless job is a valid job ID and name a valid action name.
func CheckAction(job, name string) error {
	if err := CheckJob(job); err != nil {
		return err
	}
	return CheckName(name)
}

// CheckSame returns an error if the Action of an intent is set, and isn't the one that a call
// names.
func CheckSame(action, job, name string) error {
	if id := Action(job, name); action != "" && action != id {
		return fmt.Errorf("Intent.Action is %s, but the call is for %s; leave it empty, or change it with Intent.WithAction", QuoteID(action), QuoteID(id))
	}
	return nil
}

// IsZeroReference reports whether a service's ID names no object, because it is empty or the zero
// value of a number or a UUID.
func IsZeroReference(reference string) bool { return strings.Trim(reference, "0-") == "" }

// Split returns the job and the name in an action ID. The job is empty if the ID has no
// slash.
func Split(action string) (job, name string) {
	slash := strings.LastIndexByte(action, '/')
	return action[:max(slash, 0)], action[slash+1:]
}

// Action returns the ID of the named action of a job.
func Action(job, name string) string { return job + "/" + name }

// Name returns the name in an action ID. ok reports whether the action belongs to job.
func Name(job, action string) (name string, ok bool) {
	name, ok = strings.CutPrefix(action, job+"/")
	if !ok || name == "" || strings.Contains(name, "/") {
		return "", false
	}
	return name, true
}

// Random returns a new random UUID. It is the source of all the library's UUIDs that must be unique.
func Random() string { return uuid.NewV4().String() }

// Event returns an event ID of the form JOB/ATTEMPT.OWNER/STEP. owner is the UUID of the call that
// appends the event. Attempts and steps start at 1.
func Event(job string, attempt int32, owner string, step int32) string {
	var number [12]byte
	var b strings.Builder
	b.Grow(len(job) + len(owner) + 24)
	b.WriteString(job)
	b.WriteByte('/')
	b.Write(strconv.AppendInt(number[:0], int64(attempt), 10))
	b.WriteByte('.')
	b.WriteString(owner)
	b.WriteByte('/')
	b.Write(strconv.AppendInt(number[:0], int64(step), 10))
	return b.String()
}

// Owner returns the owner in an event ID. ok reports whether the ID matches the given
// job, attempt and step.
func Owner(event, job string, attempt, step int32) (owner string, ok bool) {
	rest, ok := strings.CutPrefix(event, job)
	if !ok || rest == "" || rest[0] != '/' {
		return "", false
	}

	rest, ok = cutNumber(rest[1:], attempt)
	if !ok || rest == "" || rest[0] != '.' {
		return "", false
	}

	owner, rest, _ = strings.CutLast(rest[1:], "/")
	if tail, ok := cutNumber(rest, step); !ok || tail != "" || !isUUID(owner) {
		return "", false
	}
	return owner, true
}

// Job returns the job that an event ID belongs to. A job ID may contain slashes, so it is
// everything before the second slash from the end.
func Job(event string) (job string, ok bool) {
	withoutStep, _ := Split(event)
	job, _ = Split(withoutStep)
	if job == "" {
		return "", false
	}
	return job, Check("job ID", job, Max) == nil
}

// cutNumber removes the decimal digits of n from the start of s.
func cutNumber(s string, n int32) (rest string, ok bool) {
	var buf [12]byte
	digits := strconv.AppendInt(buf[:0], int64(n), 10)
	if len(s) < len(digits) || s[:len(digits)] != string(digits) {
		return "", false
	}
	return s[len(digits):], true
}

// isUUID reports whether s is a UUID in its lower-case form.
func isUUID(s string) bool {
	for _, digits := range []int{8, 4, 4, 4} {
		group, rest, _ := strings.Cut(s, "-")
		if len(group) != digits || !hexByte.ContainsAll(group) {
			return false
		}
		s = rest
	}
	return len(s) == 12 && hexByte.ContainsAll(s)
}
