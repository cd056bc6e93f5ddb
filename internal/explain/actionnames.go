package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
)

// Names counts actions by their names.
type Names map[string]int

// maxNames is the number of names to show. Some programs put an item's number in each.
const maxNames = 10

func (n *Names) add(action string) {
	if *n == nil {
		*n = Names{}
	}
	_, name := ids.Split(action)
	(*n)[strings.Clone(name)]++
}

// shown returns the most frequent names.
func (n Names) shown() []string {
	names := slices.SortedFunc(maps.Keys(n), func(a, b string) int { return cmp.Or(n[b]-n[a], cmp.Compare(a, b)) })
	return names[:min(len(names), maxNames)]
}

// String returns the counts as one line, such as "invoice (300), refund (1)".
func (n Names) String() string {
	var parts []string
	for _, name := range n.shown() {
		parts = append(parts, Plain(name)+" ("+Number(n[name])+")")
	}
	if len(n) > maxNames {
		parts = append(parts, "and "+Count(len(n)-maxNames, "other name", "other names"))
	}
	return strings.Join(parts, ", ")
}

// Seen returns what a form has to keep in order to ask [Names.AreIn] later.
func (n Names) Seen() string {
	if len(n) > maxNames {
		return "*"
	}
	return strings.Join(n.shown(), " ")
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
