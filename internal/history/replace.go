package history

import (
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/store"
)

// Replaced is the type of the event that withdraws the request of a wrapped action. The same append
// has an ACTION_REQUESTED with the new one. The action keeps all that is known about its earlier
// requests.
//
// A release that doesn't know the type leaves the job alone, and so never sends the old request.
const Replaced = "REQUEST_REPLACED"

// withdraw applies [Replaced].
func (a *Action) withdraw(r *store.Record) error {
	if !a.Status.Open() || a.Accepted != "" || a.Disputed() {
		return a.unexpected(r)
	}
	a.awaitsRequest = true
	return nil
}

// replace applies the ACTION_REQUESTED that follows [Replaced].
func (a *Action) replace(r *store.Record, terms Terms) {
	a.awaitsRequest = false
	a.Replacements++
	a.Digest = r.PayloadDigest
	a.Detail = r.Detail
	a.Terms = terms

	// The request that the grant allows is the first with the new headers, and no response so far
	// is an answer to it.
	a.requestAttempt = r.Attempt
	a.grantSends = SendsRecorded
	a.sentKinds = slices.DeleteFunc(slices.Clone(a.sentKinds), func(sends string) bool { return sends == SendsRecorded })
	a.Answer = Answer{}
	a.kept = keptResponse{}
}

// WasOnlyRefused reports whether Sent counts a request, and the service has refused each one that it
// counts with a 4xx. That doesn't prove that they had no effect, but it shows that they have ended.
func (a *Action) WasOnlyRefused() bool { return a.Sent > 0 && a.refused == a.Sent }

// isRefusal reports whether a hold has the service's own 4xx for the request that it counts. With
// 408 and 499, a gateway says that it has stopped waiting, as it may with any response that fails
// the contract's HTTP.FromService.
func (h *Hold) isRefusal() bool {
	isFromGateway := strings.HasPrefix(h.Message, "status "+strconv.Itoa(h.Code)+", but not from the service")
	return h.Code/100 == 4 && h.Code != 408 && h.Code != 499 && !h.Indirect && !isFromGateway
}
