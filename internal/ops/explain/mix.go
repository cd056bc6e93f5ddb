package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ops/display"
)

// Mix counts holds by their failure. The zero Mix is empty.
type Mix struct{ shares map[string]Share }

// Share is the part of a [Mix] that has one failure.
type Share struct {
	Failure string
	Holds   int
	Example string // the first of the jobs
}

// Add counts a job, unless failure is empty.
func (m *Mix) Add(failure, job string) {
	if failure == "" {
		return
	}
	if m.shares == nil {
		m.shares = map[string]Share{}
	}

	share, known := m.shares[failure]
	if !known {
		share = Share{Failure: failure, Example: strings.Clone(job)}
	}
	share.Holds++
	m.shares[failure] = share
}

// IsMixed reports whether the holds have more than one failure.
func (m Mix) IsMixed() bool { return len(m.shares) > 1 }

// Shares returns the failures, the most frequent first.
func (m Mix) Shares() []Share {
	return slices.SortedFunc(maps.Values(m.shares), func(a, b Share) int {
		return cmp.Or(cmp.Compare(b.Holds, a.Holds), cmp.Compare(a.Failure, b.Failure))
	})
}

// String returns the counts as one line, such as "503 (26), disconnected (5)".
func (m Mix) String() string {
	var parts []string
	for _, share := range m.Shares() {
		parts = append(parts, share.Failure+" ("+display.Number(share.Holds)+")")
	}
	return strings.Join(parts, ", ")
}
