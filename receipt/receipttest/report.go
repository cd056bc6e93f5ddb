package receipttest

import (
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// A Report is the result of [Probe].
type Report struct {
	// Passed, Failed and Skipped list the checks by result. Each entry is the name of a check,
	// followed by a colon and what the probe observed, or what it needs in order to run the check.
	// The text is meant for people, and may change between releases.
	Passed, Failed, Skipped []string

	// KeyTTL is the contract's KeyTTL for the probe's requests, if the probe was able to confirm
	// it. That requires Options.Effects, Options.Crash and Options.Expire. Otherwise KeyTTL is
	// zero.
	KeyTTL time.Duration

	// Lookup reports whether the probe confirmed the contract's Lookup: it found every effect right
	// away, and never reported one that didn't exist.
	Lookup bool
}

// String formats the report as text, with one line per check.
func (r Report) String() string {
	var b strings.Builder
	list := func(result string, checks []string) {
		for _, check := range checks {
			fmt.Fprintf(&b, "%s  %s\n", result, check)
		}
	}
	list("FAIL", r.Failed)
	list("skip", r.Skipped)
	list("ok  ", r.Passed)

	keyTTL := "not confirmed"
	if r.KeyTTL > 0 {
		keyTTL = formatTTL(r.KeyTTL) + ", confirmed"
	}
	lookup := "not confirmed"
	if r.Lookup {
		lookup = "confirmed"
	}
	fmt.Fprintf(&b, "KeyTTL: %s\nLookup: %s\n", keyTTL, lookup)
	return b.String()
}

func formatTTL(d time.Duration) string {
	if d == receipt.Forever {
		return "receipt.Forever"
	}
	return d.String()
}

// add lists a check under its result.
func (r *Report) add(name string, result result, detail string) {
	entry := name + ": " + detail
	switch result {
	case passed:
		r.Passed = append(r.Passed, entry)
	case failed:
		r.Failed = append(r.Failed, entry)
	case skipped:
		r.Skipped = append(r.Skipped, entry)
	}
}
