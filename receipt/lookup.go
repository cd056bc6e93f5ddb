package receipt

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// LookupByKey returns a [Lookup] for a service that can fetch an object by the idempotency key of the
// request that created it:
//
//	receipt.LookupByKey("/tickets/lookup?key={key}", http.StatusNotFound)
//
// The lookup sends a GET to path, relative to the target's Base and with the target's credentials.
// {key} is replaced with the escaped key. If the request carries its key in the body, take it from
// [Contract.Key], so that the two agree even if HTTP.Key is set.
//
// If the service takes the key in the path instead of the query, set HTTP.Key to [UUIDKey]. The default
// key, such as order-1729/charge, contains a slash. Routers such as Gin, Flask and FastAPI decode that
// slash before they match the path, and answer 404 even if the object exists. So if a key with a slash is in
// the path, finding nothing proves nothing, and the error matches both [ErrAbsent] and [ReasonNoLookup].
//
// absent is the status that the service documents for an object that doesn't exist, usually 404. If
// a gateway or a mistyped path can produce that status too, set HTTP.FromService to tell them apart.
//
// A response of 200 is a receipt only if its body has an ID in the field that [Contract.Reference]
// names, so set that too. Any other response leaves the outcome unknown.
//
// Don't point path at a text search, which can return a different object with similar words. A search for
// order-17/follow-up may find "Refund for order 17, follow up soon".
//
// If the service also keeps objects that have failed, such as declined charges, you must set
// [Contract.ParseObject]. Without it, every object that the lookup finds counts as a success, whatever
// HTTP.FinalStatuses says.
//
// The lookup doesn't check that the object belongs to the action, or that it was made from the same
// payload. If the service ignores the key, or a cache returns another object, the action is confirmed
// although it had no effect. To guard against that, write a [Lookup] that sets the receipt's Key and Digest
// from the object, or compare the object with the request in [Contract.ParseObject]. For another action's
// object, return an ordinary error there. [ErrRejected] would say that this action had no effect.
//
// LookupByKey panics if path lacks {key}, or if absent is not 204, 400, 404, 410 or 422.
func LookupByKey(path string, absent int) Lookup {
	const placeholder = "{key}"
	if !strings.Contains(path, placeholder) {
		panic(fmt.Sprintf("receipt.LookupByKey: path %q must contain %s", path, placeholder))
	}
	switch absent {
	case http.StatusNoContent, http.StatusBadRequest, http.StatusNotFound, http.StatusGone, http.StatusUnprocessableEntity:
	default:
		panic(fmt.Sprintf("receipt.LookupByKey: status %d doesn't prove that an object is absent; write a Lookup that reads the body", absent))
	}

	path, query, hasQuery := strings.Cut(path, "?")
	return func(ctx context.Context, r Request) (*Receipt, error) {
		target := strings.ReplaceAll(path, placeholder, url.PathEscape(r.Key))
		if hasQuery {
			target += "?" + strings.ReplaceAll(query, placeholder, url.QueryEscape(r.Key))
		}

		// Get returns no response unless it is complete and from the service.
		resp, err := r.Get(ctx, target)
		switch {
		case resp.StatusCode == absent && strings.Contains(path, placeholder) && strings.Contains(r.Key, "/"):
			return nil, withMessage(errors.Join(ErrAbsent, ReasonNoLookup),
				"status %d proves nothing, because many routers can't match a key that contains a slash; "+
					"put the key in the lookup's query, or set HTTP.Key to receipt.UUIDKey for new actions, and take any key in the body from Contract.Key", absent)
		case resp.StatusCode == absent:
			return nil, ErrAbsent
		case err != nil:
			return nil, err
		case resp.StatusCode != http.StatusOK:
			return nil, withMessage(ReasonUnexpectedResponse, "the lookup answered %d, which is neither 200 nor %d", resp.StatusCode, absent)
		}
		return &Receipt{Response: resp}, nil
	}
}
