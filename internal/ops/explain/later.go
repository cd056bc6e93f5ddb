package explain

import (
	"strings"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// Later counts the requests that follow the selected ones in their jobs, and that workers will send
// once those have ended.
type Later struct {
	Requests int
	Example  string // the ID of one
	Names    jobs.Names

	Programs int // jobs whose code hasn't finished
}

// LaterThan returns what follows an action in its job.
func LaterThan(a *jobs.Action) (l Later) {
	l.Add(a, nil)
	return l
}

// Add counts what follows an action, apart from the actions with the given IDs.
func (l *Later) Add(first *jobs.Action, except map[string]bool) {
	t := first.Timeline
	if t.Job.Program && !t.Job.Finished {
		l.Programs++
	}

	after := t.Job.After(first.Action)
	for i := range after {
		a := t.Action(after[i].ID)
		if except[a.ID] || !a.WillBeSent() {
			continue
		}

		l.Requests++
		l.Names.Add(a.ID)
		if l.Example == "" {
			l.Example = strings.Clone(a.ID)
		}
	}
}

// String warns that jobs continue after their selected requests have ended.
func (l Later) String() string {
	return "Their jobs continue, so " + display.Count(l.Requests, "later request", "later requests") + " will still be sent, such as " + display.Plain(l.Example) +
		". By action: " + l.Names.String() + "."
}
