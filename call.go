package intentlog

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
)

// Call runs fn as one action of a job. fn sends its requests with [Worker.Client], for
// example by calling an SDK:
//
//	err := w.Call(ctx, "order-1729", "charge", func(ctx context.Context) (err error) {
//		pi, err = sc.V1PaymentIntents.Create(ctx, params)
//		return err
//	})
//
// After a crash, or when a queue redelivers the job, call Call again with the same
// function. Requests that are done return their recorded responses. If fn sends nothing with
// the worker's client, nothing is recorded, and Call returns the error of fn.
//
// A nil error means that fn succeeded and that its request took effect. Any other error
// wraps both the error of fn and the action's recorded outcome, so that [ErrNoEffect],
// [HeldError] and [Permanent] work as they do after [Worker.Do]. If fn ignores a request's
// failure, Call still returns it, unless fn then makes another request with an effect.
// That request counts as a fallback. A recorded failure is returned at once, so requests that
// overlapped in one run may follow each other in the next: fn should return the errors that matter.
// If fn fails while a request is in progress, Call doesn't wait, and its error lacks that outcome.
//
// If fn sends several requests that have effects, such as one for each recipient, their
// actions are named NAME, NAME~2, NAME~3 and so on. When fn runs again, each request is
// matched to its action by content. A new request gets the next name once fn has repeated
// all recorded requests; before that, it fails with [ErrMismatch]. A request that repeats
// a successful one in the same run fails with [ErrActionReused]. An SDK may retry a
// request that failed.
//
// fn must read its responses, and wait for its goroutines, before it returns. After that, only the
// request in progress goes on. Requests that are new or waiting for their turn fail, and so do
// reads of a response that is still arriving.
func (w *Worker) Call(ctx context.Context, job, name string, fn func(context.Context) error) error {
	if err := errors.Join(ids.Check("job ID", job, ids.Max), ids.CheckName(name)); err != nil {
		return noEffect{fmt.Errorf("%w: %w", intent.ErrInvalid, err)}
	}
	j := runOf(ctx, w, job)
	if j != nil {
		if err := j.check(ctx); err != nil {
			return err
		}
		if _, done := j.done.Load(name); done {
			return fmt.Errorf("action %q of job %q: %w", name, job, ErrActionReused)
		}
	}
	running, returned := context.WithCancel(context.Background())
	defer returned()
	c := &sdkCall{w: w, job: job, name: name, running: running, turn: make(chan struct{}, 1), parts: map[int]*part{}}
	err := fn(context.WithValue(ctx, callKey{}, c))
	returned()
	if err = c.result(ctx, err); err == nil && j != nil {
		j.done.Store(name, true)
	}
	return err
}

// Call performs one action of the job with an SDK, like [Worker.Call]. If the name has
// already been used for a successful call in this run, Call returns [ErrActionReused].
func (j *Job) Call(ctx context.Context, name string, fn func(context.Context) error) error {
	return j.w.Call(context.WithValue(ctx, jobKey{j.w, j.id}, j), j.id, name, fn)
}

type callKey struct{}

// sdkCall is one run of the function of [Worker.Call].
type sdkCall struct {
	w         *Worker
	job, name string
	running   context.Context // ends when fn returns
	requested atomic.Bool     // fn has made a request, with or without an effect
	requests  requests

	// turn is held by the request in progress until its outcome is recorded, so that
	// actions are recorded in the order of their numbers. It guards parts.
	turn  chan struct{}
	parts map[int]*part // requests of fn, by the number in the action's name
}

// part is one request of an [sdkCall], with its own action.
type part struct {
	intent    intent.Intent
	delivered bool        // the client has received a successful response
	missing   atomic.Bool // and its body isn't in the log
	login     bool        // the request was a login, without an effect
	refusals  int         // error responses that the client has received
	err       error       // outcome of the last attempt
}

// begin waits until no other request of the call is in progress. It fails if fn
// returns first.
func (c *sdkCall) begin(ctx context.Context) error {
	select {
	case c.turn <- struct{}{}:
	case <-c.running.Done():
		return c.tooLate()
	case <-ctx.Done():
		return canceled(ctx, ids.Action(c.job, c.name))
	}
	if c.running.Err() != nil {
		c.end()
		return c.tooLate()
	}
	return nil
}

// tooLate returns the error for a request after the function has returned.
func (c *sdkCall) tooLate() error {
	return fmt.Errorf("%w: the function of action %q has returned", errMisplaced, ids.Action(c.job, c.name))
}

func (c *sdkCall) end() { <-c.turn }

// choose returns the number of the request's action: that of an equal request if fn has
// already made one, or else the next number.
func (c *sdkCall) choose(svc *remote.Service, in intent.Intent) (n int, err error) {
	for n = 1; c.parts[n] != nil; n++ {
		p := c.parts[n]
		held, open := errors.AsType[*HeldError](p.err)
		switch same := svc.Matches(p.intent, in); {
		case same && p.delivered:
			return 0, fmt.Errorf("action %q: %w", ids.Action(c.job, ids.Part(c.name, n)), ErrActionReused)
		case same:
			return n, nil
		case open: // this may be the same effect, encoded differently
			return 0, &HeldError{Hold: held.Hold, Waiting: ids.Action(c.job, ids.Part(c.name, n+1))}
		case p.err != nil && !errors.Is(p.err, ErrNoEffect), p.err == nil && !p.delivered && !p.login:
			return n, nil // the engine compares it with the recorded request
		}
	}
	return n, nil
}

// recorded returns the number of a recorded action with the same request that fn has not
// repeated yet, or 0 if there is none.
func (c *sdkCall) recorded(ctx context.Context, svc *remote.Service, in intent.Intent) (int, error) {
	outs, _, err := c.w.actions(ctx, c.job)
	for _, out := range outs {
		name, n := ids.Whole(out.Request.Name)
		if req, err := out.Action.Request(); err == nil && name == c.name && c.parts[n] == nil && svc.Matches(req.Intent, in) {
			return n, nil
		}
	}
	return 0, err
}

// perform sends a request as an action, and returns the response for the client.
func (c *sdkCall) perform(req *http.Request, svc *service, want engine.Request) (*http.Response, error) {
	const yield = 200 * time.Millisecond
	for met := -1; ; {
		if err := c.begin(req.Context()); err != nil {
			return nil, err
		}
		n, err := c.choose(svc.Service, want.Intent)
		if err != nil {
			c.end()
			return nil, err
		}
		resp, err := c.send(req, svc, n, want)
		if !errors.Is(err, ErrMismatch) || want.Wrong != nil {
			return resp, err
		}
		if err := c.begin(req.Context()); err != nil {
			return nil, err
		}
		other, unread := c.recorded(req.Context(), svc.Service, want.Intent)
		if other > 0 {
			return c.send(req, svc, other, want)
		}
		now := len(c.parts)
		c.end()
		if now == met || unread != nil {
			return nil, err
		}
		// Concurrent requests of fn arrive in any order. Let the others go first, as
		// long as new ones arrive.
		met = now
		time.Sleep(yield)
	}
}

// send performs the n-th action of the call. The caller holds the turn. send releases it
// when the action is done, even if the client has canceled the request by then.
func (c *sdkCall) send(req *http.Request, svc *service, n int, want engine.Request) (*http.Response, error) {
	want.Name = ids.Part(c.name, n)
	id := ids.Action(c.job, want.Name)
	p := c.parts[n]
	if p == nil {
		p = &part{intent: want.Intent}
		c.parts[n] = p
	}
	live := httpcall.NewLive(req, id)
	ctx := live.Context()
	release := sync.OnceFunc(c.end)
	var end struct {
		status history.Status
		login  bool
		kept   receipt.Response
		err    error // for the client, instead of a response
	}
	conclude := func(out engine.Outcome, r *receipt.Receipt, err error) {
		defer release()
		if p.err, p.login = err, isLogin(out); p.login {
			p.err = nil
		}
		if errors.Is(err, ErrMismatch) || errors.Is(err, intent.ErrInvalid) {
			delete(c.parts, n)
		} else {
			p.intent = want.Intent // an earlier one was not recorded
		}
		p.delivered = p.delivered || err == nil && ctx.Err() == nil && !httpcall.StreamFailed(ctx, id)
		end.status, end.login = out.Action.Status, p.login
		if kept, reported := recordedResponse(out, r, err); reported && (err == nil || p.refusals < maxRefusals) {
			end.kept, err = kept, nil
			p.refusals++
		}
		end.err = err
		release() // before the client sees the end of a stream, and fn returns
		live.End(err)
	}
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err = c.w.do(ctx, c.job, want, conclude)
		if ctx.Err() == nil || errors.Is(err, ErrClosed) || errors.Is(err, errMisplaced) {
			release() // conclude may not have been called
		}
	}()
	if resp := live.WaitStream(done); resp != nil {
		context.AfterFunc(c.running, live.Detach) // the caller may never read the rest
		return resp, nil
	}
	select {
	case <-live.Ended():
	default: // the client has canceled the request, or the call was not allowed
		return nil, err
	}
	if end.err != nil {
		return nil, end.err
	}
	resp := live.Response(end.status == history.Confirmed)
	switch {
	case end.login && resp == nil: // the token was not recorded
		return svc.web.Pass(req)
	case end.login:
		return resp, nil
	case resp == nil:
		resp = rebuilt(req, end.kept, end.status)
		_, missing := resp.Body.(missingBody)
		p.missing.Store(missing)
	}
	resp.Header.Set(OutcomeHeader, end.status.String())
	return resp, nil
}
