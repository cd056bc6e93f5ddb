package intentlog

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/remote"
)

// requests are the requests with effects that the result of a [Worker.Call] must account for. A
// request is dropped once a later one follows it: the function had its response or error, and
// chose to go on. Requests that overlap say nothing about each other. A stream overlaps with a
// later request if the client reads more of it.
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

	progress *atomic.Int64 // of a streamed response, or nil
	followed int64         // progress when the latest request began, or -1
}

// enter notes that a request begins. It returns the function to call with what the client gets.
func (c *sdkCall) enter(svc *remote.Service, in intent.Intent) (leave func(*http.Response, error)) {
	all := &c.requests
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.running.Err() != nil { // the request will fail, and has no part in the result
		return func(*http.Response, error) {}
	}
	r := &request{svc: svc, intent: in, followed: -1}
	all.list = slices.DeleteFunc(all.list, func(old *request) bool { return old.ended && old.progress == nil })
	for _, old := range all.list {
		if old.progress != nil {
			old.followed = old.progress.Load()
		}
	}
	all.list = append(all.list, r)
	return func(resp *http.Response, err error) {
		all.mu.Lock()
		defer all.mu.Unlock()
		r.ended, r.err = true, err
		if resp != nil {
			r.progress = httpcall.Progress(resp)
		}
	}
}

// refuse notes a request that can't be recorded, and returns its error. c may be nil.
func (c *sdkCall) refuse(err error) error {
	if c != nil {
		c.enter(nil, intent.Intent{})(nil, err)
	}
	return err
}

// failure returns the error of the last request that has not succeeded, or nil. The success of
// an equal request counts, as with retries and hedging. The caller holds the turn.
func (c *sdkCall) failure() error {
	c.requests.mu.Lock()
	defer c.requests.mu.Unlock()
	for _, r := range slices.Backward(c.requests.list) {
		if r.progress != nil && r.progress.Load() == r.followed {
			continue
		}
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
