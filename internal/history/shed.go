package history

import (
	"cmp"
	"strings"
)

// Shed drops the bodies that the job has in memory: all payloads and results, and the responses of
// the actions that have ended. What remains is enough to add events to the job, and to decide on an
// open action whose payload the caller has. To compare or return a shed action, read the job again.
func (j *Job) Shed() {
	const overhead = 800 // roughly that of an Action and its index entries

	j.Size = 0
	for i := range j.Actions {
		a := &j.Actions[i]
		if !a.IsShed {
			a.shed()
		}
		j.Size += overhead + len(a.Detail) + len(a.Accepted) + len(a.Hold.Body) + len(a.Hold.Base64) + len(a.kept.Body) + len(a.kept.Base64) +
			len(a.Answer.Body) + len(a.Answer.Base64)
	}

	for i := range j.Results {
		j.Results[i].Value = Value{}
		j.Size += 64 + len(j.Results[i].Name)
	}
	j.End.Value = Value{}
}

func (a *Action) shed() {
	const (
		emptyRequest = docMagic + docVersion + " - - -\n\n"
		emptyReceipt = "{}"
	)

	// An empty detail has a meaning of its own, so none may become empty.
	a.IsShed = true
	if a.Detail != "" {
		a.Detail = cmp.Or(strings.Clone(a.Detail[:headLength(a.Detail)]), emptyRequest)
	}
	if a.Status.Open() {
		return
	}

	for _, detail := range []*string{&a.Receipt, &a.Accepted} {
		if *detail != "" {
			*detail = emptyReceipt
		}
	}
	a.Hold.ResponseDoc = ResponseDoc{Code: a.Hold.Code, Omitted: true}
	a.kept = keptResponse{}
	a.Answer = Answer{}
	a.supplied = nil
}
