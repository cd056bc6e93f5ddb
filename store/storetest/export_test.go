package storetest

import (
	"strings"
	"testing"
)

// Failed runs the cases whose names have a prefix, without failing t, and returns the names of
// those that the store fails.
func Failed(t *testing.T, prefix string, open func() Harness) (names []string) {
	for _, c := range cases() {
		if !strings.HasPrefix(c.name, prefix) {
			continue
		}
		if _, err := c.check(open()); err != nil {
			t.Logf("%s: %v", c.name, err)
			names = append(names, c.name)
		}
	}
	return names
}
