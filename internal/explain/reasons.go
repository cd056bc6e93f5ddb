package explain

import (
	"slices"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// Who identifies the party that can resolve a hold.
type Who uint8

// The parties.
const (
	Operator  Who = iota // finds out what happened, and decides
	Settings             // must be repaired; then the worker continues
	Developer            // must investigate before a decision can help
	Worker               // checks again automatically
)

// words describe a reason. A # stands for the service.
type words struct {
	who         Who
	title, next string
}

const look = "Check its records, then decide."

var byReason = map[receipt.Reason]words{
	receipt.ReasonUnsafeRetry: {
		Operator, "# has no record, and a retry is not safe.",
		"It does not detect duplicates, and the request may still arrive. " + look,
	},
	receipt.ReasonNoLookup:   {Operator, "# cannot be asked what it did.", "It may have received the request. " + look},
	receipt.ReasonKeyExpired: {Operator, "Too old for a safe retry.", "# may have forgotten the request. " + look},
	receipt.ReasonUnclearRefusal: {
		Operator, "# refused, but perhaps not permanently.", "Read its response, then decide.",
	},
	receipt.ReasonMaxAttempts: {Operator, "# gave no clear response after several attempts.", look},
	receipt.ReasonConflict: {
		Developer, "# has a different request with this ID.", "A retry cannot help. A developer must find out which request is right.",
	},
	receipt.ReasonUnexpectedResponse: {
		Developer, "# sent a response that its contract does not describe.", "A developer must investigate. If you know what happened, you can decide.",
	},
	receipt.ReasonDuplicateEffect: {
		Developer, "This may have happened twice.", "The receipts contradict each other. Check the records of #, and undo one effect if there are two.",
	},
	receipt.ReasonCorruptHistory: {
		Developer, "This job's history is damaged.", "Nothing more is sent, and no decision is possible here. A developer must investigate.",
	},
	receipt.ReasonAuth: {
		Settings, "# rejects the credentials.", "Renew them in the program's configuration. The worker then continues automatically.",
	},
	receipt.ReasonUnknownTarget: {
		Settings, "# is not configured in the program.", "Add the target. The worker then continues automatically.",
	},
	receipt.ReasonTransport:   {Worker, "# gave no clear response.", "The worker checks again automatically."},
	receipt.ReasonThrottled:   {Worker, "# is throttling requests.", "The worker retries automatically."},
	receipt.ReasonUnreachable: {Worker, "# could not be reached.", "The worker retries automatically."},
	receipt.ReasonInFlight:    {Worker, "# may still be working on it.", "The worker checks again automatically."},
	"untrusted": { // see store/sealed
		Developer, "The log has an entry that is not genuine.", "It was written without the keys, or its key is missing. A developer must investigate.",
	},
}

// Reasons returns all reasons, in order.
func Reasons() (all []string) {
	for r := range byReason {
		all = append(all, string(r))
	}
	slices.Sort(all)
	return all
}

// wordsOf returns the description of a reason. manual means that no worker can
// resolve the hold.
func wordsOf(reason receipt.Reason, manual bool) words {
	w, known := byReason[reason]
	switch {
	case !known:
		return words{Developer, "The log has a reason that this program does not know: " + Line(string(reason), 40) + ".", "A later version may know it."}
	case w.who == Worker && manual:
		w.who, w.next = Operator, "It cannot be asked what it did. "+look
	}
	return w
}

// named replaces each # with the service's name.
func named(text, target string) string { return strings.ReplaceAll(text, "#", Service(target)) }
