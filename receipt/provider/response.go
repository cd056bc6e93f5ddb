package provider

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// ErrKey reports an idempotency key that the service would not accept. Nothing was
// recorded or sent.
var ErrKey = errors.New("invalid idempotency key for this service")

// parser is the type of [receipt.HTTP].ParseResponse.
type parser = func(receipt.Request, receipt.Response) (*receipt.Receipt, error)

// referenceAt returns a parser that takes the effect's ID from a JSON field, such as
// "payment.id". If refuse is not nil, it checks for errors first.
func referenceAt(field string, refuse func(receipt.Response) error) parser {
	return func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
		if refuse != nil {
			if err := refuse(a); err != nil {
				return nil, err
			}
		}
		if a.Code < 200 || a.Code > 299 {
			return nil, nil
		}
		return &receipt.Receipt{Reference: text(a.Body, field)}, nil
	}
}

// text returns a string or a number of a JSON document, or "".
func text(doc []byte, field string) string {
	for name := range strings.SplitSeq(field, ".") {
		var object map[string]json.RawMessage
		if json.Unmarshal(doc, &object) != nil {
			return ""
		}
		doc = object[name]
	}
	var s string
	if json.Unmarshal(doc, &s) == nil {
		return s
	}
	if len(doc) > 0 && len(doc) < 100 && strings.Trim(string(doc), "0123456789") == "" {
		return string(doc)
	}
	return ""
}

// atMost refuses keys that are too long for the service.
func atMost(most int) func(receipt.Request) error {
	return func(r receipt.Request) error {
		if len(r.Key) > most {
			return fmt.Errorf("%w: %q has %d bytes, at most %d", ErrKey, r.Key, len(r.Key), most)
		}
		return nil
	}
}

// inBody refuses requests whose JSON does not carry the key in the named field.
func inBody(field string, most int) func(receipt.Request) error {
	return func(r receipt.Request) error {
		if err := atMost(most)(r); err != nil {
			return err
		}
		if text(r.Intent.Payload, field) != r.Key {
			return fmt.Errorf("%w: the body's %s must be %q", ErrKey, field, r.Key)
		}
		return nil
	}
}

// throttled returns the error for a request that the service deferred without processing it.
func throttled(message string) error {
	return fmt.Errorf("%w: %w: %s", receipt.ErrUnprocessed, receipt.ReasonThrottled, message)
}
