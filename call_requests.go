package intentlog

import (
	"cmp"
	"slices"
	"sync"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/remote"
)

// requests are the requests with effects that the result of a [Worker.Call] must account for. A
// request is dropped once a later one follows it: the function had its response or error, and
// chose to go on. Requests that overlap say nothing about each other.
type requests struct {
	mu   sync.Mutex
	list []*request
}

// request is one round trip of a client. Retries are requests of their own, for the same [part].
type request struct {
	svc    *remote.Service // nil if the request can't be recorded
	intent intent.Intent
	ended  bool // the client has received a response, or err
	err    error
}

// enter notes that a request begins. It returns the function to call with the client's error.
func (c *sdkCall) enter(svc *remote.Service, in intent.Intent) (leave func(error)) {
	all := &c.requests
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.running.Err() != nil { // the request will fail, and has no part in the result
		return func(error) {}
	}
	r := &request{svc: svc, intent: in}
	all.list = append(slices.DeleteFunc(all.list, func(old *request) bool { return old.ended }), r)
	return func(err error) {
		all.mu.Lock()
		defer all.mu.Unlock()
		r.ended, r.err = true, err
	}
}

// refuse notes a request that can't be recorded, and returns its error. c may be nil.
func (c *sdkCall) refuse(err error) error {
	if c != nil {
		c.enter(nil, intent.Intent{})(err)
	}
	return err
}

// failure returns the error of the last request that has not succeeded, or nil. The success of
// an equal request counts, as with retries and hedging. The caller holds the turn.
func (c *sdkCall) failure() error {
	c.requests.mu.Lock()
	defer c.requests.mu.Unlock()
	for _, r := range slices.Backward(c.requests.list) {
		done, err := false, r.err
		for _, p := range c.parts {
			if r.svc != nil && r.svc.Matches(p.intent, r.intent) {
				done, err = done || p.delivered || p.login, cmp.Or(err, p.err)
			}
		}
		switch {
		case done:
		case err != nil:
			return err
		case !r.ended:
			return c.tooLate()
		}
	}
	return nil
}
