package sdkcall

import (
	"errors"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
)

// This file performs a wrapped write as the action of its ID.

// perform sends a write, and returns the response for the program.
func (w *Wrapper) perform(req *http.Request, id *actionID, to target) (*http.Response, error) {
	s := to.service.HTTP
	req, want, err := begin(req, id.acquire, w.transportForActions(), func(req *http.Request, body []byte) history.Request {
		path, _, _ := s.Below(req.URL)
		return s.SaveWrapped(req, body, path)
	})
	if err != nil {
		return nil, err
	}

	want.Name = actionName
	want.Target = to.name
	want.Service = to.service
	want.Client.Wrapped = true
	if want.Invalid == nil {
		want.Invalid = refusePassword(req.Header, want.Payload)
	}
	return await(req, want.Client, id.lock, w.Go, func() (*http.Response, error) { return w.try(req, id, want) })
}

// try passes one write to the engine, and returns what the program should see, unless it already has
// a stream. The caller holds the ID's lock.
func (w *Wrapper) try(req *http.Request, id *actionID, want engine.Request) (*http.Response, error) {
	want.MayReplace = id.mayReplace(want.Intent)
	out, err := id.attempts.perform(want, func(want engine.Request) (engine.Outcome, error) {
		// The target's own functions may use a wrapped client too, as a lookup that searches by POST does.
		return w.Perform(withoutID(req.Context()), id.job, want)
	})

	wasRecord := out.Status != history.Unrequested && !out.IsOtherRequest
	id.isSpent = id.isSpent || wasRecord || (want.MayReplace && errors.Is(err, intentlog.ErrMismatch))

	isWantedSuccess := isSuccess(out) && req.Context().Err() == nil
	if want.Client.HasStream() {
		// The program has had the service's response. If that broke off, so has its stream.
		id.attempts.succeeded = isWantedSuccess && out.IsOwnResponse
		return nil, nil
	}

	resp, err := answer(req, want.Service.HTTP, want.Client, out, err)
	id.attempts.succeeded = isWantedSuccess && resp != nil
	return handOver(req, want.Client, out, resp, err)
}
