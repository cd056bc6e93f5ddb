package history

import (
	"time"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Look is the time after its last event at which an active job is due again, in case its worker
// has died.
const Look = time.Minute

// IndexOf derives the job's index entry from its history. Stores use it if they derive the
// index from the events, or to rebuild it.
func IndexOf(h *store.History) (store.Index, error) {
	j, err := Read(h)
	return j.Index(), err
}

// Index returns the job's index entry. The caller of Append may change its Wait.
func (j *Job) Index() store.Index {
	x := store.Index{Worker: j.Claim.Worker, Wait: Look}
	if a := j.Conflicted(); a != nil {
		x.State, x.Wait, x.Target, x.Reason, x.Since = store.Held, store.Never, a.Target(), string(receipt.ReasonDuplicateEffect), since(a.RequestedMS)
		if open := j.Open(); open != nil && open.Unclaimed() {
			x.Wait = 0
		} else if open != nil && (open.Status != Held || !open.Reason.Manual) {
			x.Wait = Look
		}
		return x
	}
	a := j.Open()
	switch {
	case a == nil && j.Over():
		x.State = store.Ended
		return x
	case a == nil:
		x.State, x.Wait, x.Since = store.Waiting, store.Never, since(j.FirstMS)
		if !j.Claim.Program {
			x.Worker = "" // the worker that resolved the action is done
		}
		return x
	case a.Status == Held:
		x.State, x.Reason = store.Held, a.Reason.Reason
		if a.Reason.Manual {
			x.Wait = store.Never
		}
	case j.Claim.Worker == "" || a.Unclaimed():
		x.Wait, x.Worker = 0, "" // any worker may continue now
	}
	x.Target, x.Since = a.Target(), since(a.RequestedMS)
	return x
}

// since converts a commit time. It returns the zero time for [NotYet].
func since(ms int64) time.Time {
	if ms == NotYet {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
