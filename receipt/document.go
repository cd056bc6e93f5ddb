package receipt

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"mime"
	"net/http"
)

// protocolVersion marks a body as a receipt document. A response without it may come from a proxy
// or a login page, so its status proves nothing.
const protocolVersion = "intentlog-receipt/1"

// document is the body of every response in the receipt protocol. docs/formats.md specifies it.
type document struct {
	Contract string        `json:"contract"`
	Action   string        `json:"action_id"`
	State    string        `json:"state"`
	Receipt  *documentBody `json:"receipt,omitempty"` // only in the state committed
	Message  string        `json:"message,omitempty"` // human-readable
}

type documentBody struct {
	Action    string `json:"action_id"`
	Digest    string `json:"payload_digest"`
	Reference string `json:"reference,omitempty"`
}

// The states of a document.
const (
	committed = "committed"
	absent    = "absent"
	inFlight  = "in_flight"
	conflict  = "conflict"
	rejected  = "rejected"
)

// statusesOf lists the HTTP statuses that are valid for each state.
var statusesOf = map[string][2]int{
	committed: {http.StatusOK, http.StatusCreated},
	absent:    {http.StatusNotFound},
	inFlight:  {http.StatusAccepted, http.StatusConflict},
	conflict:  {http.StatusConflict},
	rejected:  {http.StatusUnprocessableEntity},
}

func (doc document) receipt(resp Response) *Receipt {
	return &Receipt{Key: doc.Receipt.Action, Digest: doc.Receipt.Digest, Reference: doc.Receipt.Reference, Response: resp}
}

// parseDocument parses a document. It checks the document's version, key and status.
func parseDocument(key string, resp Response) (doc document, err error) {
	if mt, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type")); err != nil || mt != "application/json" {
		return doc, fmt.Errorf("%w: status %d: content type is %.80q, want application/json", ReasonUnexpectedResponse, resp.StatusCode, resp.Header.Get("Content-Type"))
	}

	// An unknown field might change the meaning of the document. Unmarshal also refuses ambiguous
	// JSON, such as a duplicate key, or "Action_ID" for "action_id".
	if err := json.Unmarshal(resp.Body, &doc, json.RejectUnknownMembers(true)); err != nil {
		return doc, fmt.Errorf("%w: status %d: receipt document: %.200w", ReasonUnexpectedResponse, resp.StatusCode, err)
	}

	statuses, known := statusesOf[doc.State]
	switch {
	case doc.Contract != protocolVersion:
		err = fmt.Errorf("receipt document: contract is %.80q, want %q", doc.Contract, protocolVersion)
	case doc.Action != key:
		err = fmt.Errorf("receipt document: action_id is %.80q, want %q", doc.Action, key)
	case !known || (resp.StatusCode != statuses[0] && resp.StatusCode != statuses[1]):
		err = fmt.Errorf("receipt document: state %.80q is not valid with this status", doc.State)
	case (doc.State == committed) != (doc.Receipt != nil):
		err = fmt.Errorf("receipt document: state is %q, but a receipt must be present if and only if the state is %q", doc.State, committed)
	case doc.Receipt != nil && doc.Receipt.Digest == "":
		err = errors.New("receipt document: receipt has no payload_digest")
	}
	if err != nil {
		return doc, fmt.Errorf("%w: status %d: %w", ReasonUnexpectedResponse, resp.StatusCode, err)
	}
	return doc, nil
}
