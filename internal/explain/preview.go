package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
)

// This file has what a dry run and the console's form say about a batch, before it is decided.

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

// Later counts the requests that follow the selected ones in their jobs, and that workers will send
// once those have ended.
type Later struct {
	Requests int
	Example  string // the ID of one
	Names    Names

	programs int // jobs whose code hasn't finished
}

// LaterThan returns what follows an action in its job.
func (t *Timeline) LaterThan(a *history.Action) (l Later) {
	l.add(t, a, nil)
	return l
}

// add counts what follows an action, apart from the actions with the given IDs.
func (l *Later) add(t *Timeline, first *history.Action, except map[string]bool) {
	if t.Job.Program && !t.Job.Finished {
		l.programs++
	}

	after := t.Job.After(first)
	for i := range after {
		a := &after[i]
		if except[a.ID] || !t.willBeSent(a) {
			continue
		}

		l.Requests++
		l.Names.add(a.ID)
		if l.Example == "" {
			l.Example = strings.Clone(a.ID)
		}
	}
}

// willBeSent reports whether workers may send an action's request without anybody's decision.
func (t *Timeline) willBeSent(a *history.Action) bool {
	needsDecision := a.Status == history.Held && a.Hold.Manual
	return !needsDecision && t.CancelVerdict(a) != ""
}

// String warns that jobs continue after their selected requests have ended.
func (l Later) String() string {
	return "Their jobs continue, so " + Count(l.Requests, "later request", "later requests") + " will still be sent, such as " + Plain(l.Example) +
		". By action: " + l.Names.String() + "."
}

// Preview returns sentences that say which requests the ruling lands on, and what is sent afterward.
func (s *Selection) Preview() (sentences []string) {
	if s.Ready() == 0 {
		return nil
	}

	sentences = append(sentences, Requests(s.Ready())+", such as "+Plain(s.ready[0].Action)+".", "By action: "+s.names.String()+".")
	if s.stops > 0 {
		sentences = append(sentences, Number(s.stops)+" of them may have reached the service, and would be stopped rather than canceled.")
	}
	if s.Later.Requests > 0 {
		sentences = append(sentences, s.Later.String())
	}
	if n := s.Later.programs; n > 0 {
		sentences = append(sentences, "The code of "+Jobs(n)+" hasn't finished, and may go on to make requests that aren't recorded yet.")
	}
	return sentences
}
