package jobs

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
)

// Names counts actions by their names.
type Names map[string]int

// MaxNames is the number of names to show. Some programs put an item's number in each.
const MaxNames = 10

// Add counts the action with an ID.
func (n *Names) Add(action string) {
	if *n == nil {
		*n = Names{}
	}
	_, name := ids.Split(action)
	(*n)[strings.Clone(name)]++
}

// Shown returns the most frequent names.
func (n Names) Shown() []string {
	names := slices.SortedFunc(maps.Keys(n), func(a, b string) int { return cmp.Or(n[b]-n[a], cmp.Compare(a, b)) })
	return names[:min(len(names), MaxNames)]
}

// String returns the counts as one line, such as "invoice (300), refund (1)".
func (n Names) String() string {
	var parts []string
	for _, name := range n.Shown() {
		parts = append(parts, display.Plain(name)+" ("+display.Number(n[name])+")")
	}
	if len(n) > MaxNames {
		parts = append(parts, "and "+display.Count(len(n)-MaxNames, "other name", "other names"))
	}
	return strings.Join(parts, ", ")
}

// Seen returns what a form has to keep in order to ask [Names.AreIn] later.
func (n Names) Seen() string {
	if len(n) > MaxNames {
		return "*"
	}
	return strings.Join(n.Shown(), " ")
}

// AreIn reports whether an operator has been told about all of the names.
func (n Names) AreIn(seen string) bool {
	told := strings.Fields(seen)
	for name := range n {
		if !slices.Contains(told, name) && !slices.Contains(told, "*") {
			return false
		}
	}
	return true
}
