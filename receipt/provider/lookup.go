package provider

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"regexp"

	"github.com/intentlog/intentlog/receipt"
)

// object returns a lookup's result as the response to the original request, so that an
// SDK can decode it.
func object(body []byte) receipt.Response {
	return receipt.Response{Code: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: bytes.Clone(body)}
}

// findInList fetches a list of effects, and finds the one that contains the key. list
// is the response's field with the list, or "" for the whole response. name is the
// field with an effect's ID. A request that doesn't carry its key can't be found.
func findInList(ctx context.Context, r receipt.Request, path, list, name string) (*receipt.Receipt, error) {
	if !bytes.Contains(r.Intent.Payload, []byte(r.Key)) {
		return nil, receipt.ReasonNoLookup
	}
	a, err := r.Get(ctx, path)
	if err != nil {
		return nil, err
	}
	all := json.RawMessage(a.Body)
	if list != "" {
		var doc map[string]json.RawMessage
		if err := json.Unmarshal(a.Body, &doc); err != nil {
			return nil, err
		}
		all = doc[list]
	}
	var effects []json.RawMessage
	if err := json.Unmarshal(all, &effects); err != nil {
		return nil, err
	}
	// The key must stand alone: 1/mail is neither 11/mail nor 1/mail-2.
	key := regexp.MustCompile(`(^|[^\w.:/~-]|<!--)` + regexp.QuoteMeta(r.Key) + `[.:]?($|[^\w.:/~-]|-->)`)
	for _, effect := range effects {
		if mentions(effect, key) {
			return &receipt.Receipt{Reference: text(effect, name), Key: r.Key, Response: object(effect)}, nil
		}
	}
	return nil, receipt.ReasonNoLookup // it may appear later, or on another page
}

// mentions reports whether a string of a JSON document has the key.
func mentions(doc []byte, key *regexp.Regexp) bool {
	for d := json.NewDecoder(bytes.NewReader(doc)); ; {
		token, err := d.Token()
		if err != nil {
			return false
		}
		if s, ok := token.(string); ok && key.MatchString(s) {
			return true
		}
	}
}
