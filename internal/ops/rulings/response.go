package rulings

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// A confirmation can supply the response that the program has lost. The program is stuck until that
// is saved, so a ruling with a response counts as saved only if the response is too.

// HasResponse reports whether the operator has typed any part of a response.
func (r Ruling) HasResponse() bool { return r.Response != "" || r.Status != "" }

// Supplied returns the ruling's response as the log will store it, or nil if it has none.
func (r Ruling) Supplied() (*history.ResponseDoc, *InputError) {
	switch {
	case !r.HasResponse():
		return nil, nil
	case r.Verdict != history.Confirm:
		return nil, &InputError{"response", "You can only enter a response if the request took effect. Choose that option, or clear the response and its status."}
	case strings.TrimSpace(r.Response) == "":
		return nil, &InputError{"response", "The response is empty. Enter its body as JSON, or {} if the program reads none."}
	}

	resp := receipt.Response{Body: []byte(r.Response)}
	if r.Status != "" {
		resp.StatusCode, _ = strconv.Atoi(r.Status) // Zero is refused too.
		if resp.StatusCode/100 != 2 {
			return nil, &InputError{"status", "The status of a request that took effect must be a number from 200 to 299."}
		}
	}

	doc, err := history.Supply(resp)
	if err != nil {
		return nil, &InputError{"response", "Check the response: " + display.Line(err.Error(), 300) + "."}
	}
	return doc, nil
}

// isSuppliedTo reports whether the ruling's response is the one that the action's program gets.
func (r Ruling) isSuppliedTo(a *jobs.Action) bool {
	doc, _ := r.Supplied()
	saved := a.SuppliedResponse()
	if doc == nil || saved == nil {
		return false
	}
	own, _ := doc.Response() // Supplied has just encoded it.
	return own.StatusCode == saved.StatusCode && bytes.Equal(own.Body, saved.Body)
}

// withResponse corrects the rule's answer for a ruling that has a response. a may be nil.
func (r Ruling) withResponse(answer Answer, a *jobs.Action) Answer {
	switch {
	case !r.HasResponse() || a == nil:
		return answer
	case answer.Result == Yours && !r.isSuppliedTo(a):
		answer.Result = Theirs
	case answer.Result == Lands && a.CheckSupply() != nil:
		answer = Answer{Result: Impossible}
	}
	answer.response = r.ResponseNote(a)
	return answer
}

// ResponseNote says what has become of the response of a ruling that wasn't written.
func (r Ruling) ResponseNote(a *jobs.Action) string {
	switch err := a.CheckSupply(); {
	case r.isSuppliedTo(a):
		return "The same response is already saved."
	case err != nil:
		return "The response was not saved: " + err.Error() + "."
	case a.Status == history.Confirmed && a.Contradiction == nil:
		return "The response was not saved. To save it, use: " + explain.SupplyCommand(a.ID)
	}
	return "The response was not saved."
}

// lackNote says what the program lacks for the requests that a ruling has confirmed.
func lackNote(confirmed []selected) string {
	if len(confirmed) == 1 {
		return explain.LackOf(confirmed[0].Action, confirmed[0].hasReference)
	}

	var names []string
	for _, r := range confirmed {
		names = append(names, r.Action)
	}
	return "The program has no response for " + display.Requests(len(names)) + ", so it gets an error if it makes those calls again." +
		affected(names, len(names)) + " " + supplyEach
}

// willLack is like lackNote, for n requests that aren't confirmed yet.
func willLack(n int) string {
	return "A confirmation leaves the program without a response for " + display.Requests(n) + ", so a repeated call gets an error. " +
		"Confirm each by itself with its response, or add that later. " + supplyEach
}

var supplyEach = "To supply a response, and the service's ID if that is missing too, use: " + explain.SupplyCommand("JOB/ACTION") + " --reference ID"
