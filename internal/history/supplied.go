package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// This file handles the response that an operator supplies in place of one that was lost. It is a
// key of its own in the decision or the report, so nothing takes it for the service's evidence.

// Supply validates an operator's response, and converts it for the log. The status defaults to 200,
// and a body without a Content-Type must be JSON in UTF-8.
func Supply(resp receipt.Response) (*ResponseDoc, error) {
	own := receipt.Response{StatusCode: resp.StatusCode, Header: headers.Canonical(resp.Header), Body: resp.Body}
	if own.StatusCode == 0 {
		own.StatusCode = http.StatusOK
	}
	if own.StatusCode/100 != 2 {
		return nil, fmt.Errorf("the response of a confirmed request needs a status from 200 to 299, not %d", own.StatusCode)
	}

	if len(own.Body) > 0 && own.Header.Get("Content-Type") == "" {
		own.Header.Set("Content-Type", "application/json")
		own.Body = bytes.TrimSpace(httpbody.WithoutBOM(own.Body))
		if !utf8.Valid(own.Body) {
			return nil, errors.New("the response isn't valid UTF-8; convert it, or copy it from the service again")
		}
		if err := json.Unmarshal(own.Body, new(json.RawMessage)); err != nil {
			return nil, fmt.Errorf("the response isn't valid JSON: %w", err)
		}
	}

	doc := docOf(own)
	if text, _ := Encode(doc); len(text) > MaxReceipt { // Strings and numbers always encode.
		return nil, fmt.Errorf("the response has %d bytes when recorded, but the limit is %d; keep only the fields that the program reads", len(text), MaxReceipt)
	}
	return &doc, nil
}

// CheckSupply returns an error if an operator may not supply the action's response.
func (a *Action) CheckSupply() error {
	switch {
	case a.Erased:
		return errors.New("the job's data is erased, so no response can be saved for it")
	case a.HasOwnResponse() || a.acceptedResponse() != nil:
		return errors.New("the service's own response is recorded, and is never replaced")
	}
	return nil
}

// HasOwnResponse reports whether the action's receipt has the service's whole response to its
// request.
func (a *Action) HasOwnResponse() bool {
	var doc receiptDoc
	return a.Receipt != "" && Decode(a.Receipt, &doc) == nil && !doc.Indirect && !doc.Omitted && (doc.Code != 0 || doc.hasBody())
}

// SuppliedResponse returns the last response that an operator has supplied. It returns nil if there
// is none, or if the service's own has arrived since.
func (a *Action) SuppliedResponse() *receipt.Response {
	if a.supplied == nil || a.HasOwnResponse() {
		return nil
	}
	resp, _ := a.supplied.Response() // It was checked when it was applied.
	return &resp
}

// noteSupplied applies the response in a decision or a report. doc may be nil.
func (a *Action) noteSupplied(doc *ResponseDoc) error {
	if doc == nil {
		return nil
	}
	a.supplied = doc
	_, err := doc.Response()
	return err
}

// EncodeSupplied is like [EncodeReceipt], for an operator's report that comes with a response.
func EncodeSupplied(a *Action, reference, by string, resp *ResponseDoc) string {
	text, _ := Encode(receiptDoc{Action: a.ID, Digest: a.Digest, Reference: reference, By: by, Supplied: resp}) // strings and numbers always encode
	return text
}
