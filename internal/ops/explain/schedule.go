package explain

import (
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// Schedule returns the times that matter for an action, which may be nil. For a pending one, these
// are when it was accepted, is next checked and becomes overdue, along with its reference. The expiry
// is only included if the request may still be sent, or was rejected because it expired.
func Schedule(a *jobs.Action, next jobs.Check) (fields []payload.Field) {
	if a == nil || a.Timeline.Err != nil {
		return nil
	}
	t := a.Timeline
	add := func(name string, at time.Time) {
		if !at.IsZero() {
			fields = append(fields, payload.Field{Name: name, Value: display.Clock(at, t.Now)})
		}
	}

	if a.Status.Open() && a.Accepted != "" {
		if a.Reference != "" {
			fields = append(fields, payload.Field{Name: "Reference", Value: display.Line(a.Reference, 100)})
		}
		add("Pending since", time.UnixMilli(a.AcceptedMS))
		switch due := next.Due; {
		case due.IsZero():
		case next.IsGuess:
			fields = append(fields, payload.Field{Name: "Next check", Value: "not recorded on Fluss"})
		case due.Before(t.Now):
			fields = append(fields, payload.Field{Name: "Next check", Value: "due since " + display.Clock(due, t.Now)})
		default:
			add("Next check", due)
		}
		add("Overdue", a.Overdue())
	}

	mayBeSent := a.Status.Open() && a.Accepted == ""
	switch f := a.Facts(); {
	case a.State() == jobs.Expired, mayBeSent && f.IsPastExpires():
		add("Expired", f.Expires)
	case mayBeSent:
		add("Expires", f.Expires)
	}
	return fields
}
