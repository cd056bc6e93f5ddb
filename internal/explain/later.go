package explain

import "strings"

// Later counts the requests that follow the selected ones in their jobs, and that workers will send
// once those have ended.
type Later struct {
	Requests int
	Example  string // the ID of one
	Names    Names

	programs int // jobs whose code hasn't finished
}

// LaterThan returns what follows an action in its job.
func LaterThan(a *Action) (l Later) {
	l.add(a, nil)
	return l
}

// add counts what follows an action, apart from the actions with the given IDs.
func (l *Later) add(first *Action, except map[string]bool) {
	t := first.Timeline
	if t.Job.Program && !t.Job.Finished {
		l.programs++
	}

	after := t.Job.After(first.Action)
	for i := range after {
		a := t.Action(after[i].ID)
		if except[a.ID] || !a.WillBeSent() {
			continue
		}

		l.Requests++
		l.Names.add(a.ID)
		if l.Example == "" {
			l.Example = strings.Clone(a.ID)
		}
	}
}

// String warns that jobs continue after their selected requests have ended.
func (l Later) String() string {
	return "Their jobs continue, so " + Count(l.Requests, "later request", "later requests") + " will still be sent, such as " + Plain(l.Example) +
		". By action: " + l.Names.String() + "."
}
