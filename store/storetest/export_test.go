package storetest

import "testing"

// Failed runs all cases without failing t, and returns the names of those that the store fails.
func Failed(t *testing.T, open func() Harness) (names []string) {
	for _, c := range cases() {
		if _, err := c.check(open()); err != nil {
			t.Logf("%s: %v", c.name, err)
			names = append(names, c.name)
		}
	}
	return names
}
