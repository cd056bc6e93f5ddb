package sdkcall

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/receipt"
)

// replay builds the response for an SDK from what the log has recorded about an action.
//
// If no body that the SDK could use is recorded, reading the response's body fails. For a confirmed
// action, noBody then says why, and matches [receipt.ErrNoBody].
func (c *Call) replay(req *http.Request, out engine.Outcome) (resp *http.Response, noBody error) {
	recorded, problem := recordedResponse(c.Service, out)
	resp = toHTTP(req, recorded)
	switch {
	case problem == "":
		return resp, nil
	case out.Status != history.Confirmed: // ErrNoBody would tell the caller that the action took effect.
		omitBody(resp, errUnrecordedBody)
		return resp, nil
	}
	omitBody(resp, receipt.ErrNoBody)
	return resp, noBodyError(out, problem)
}

var errUnrecordedBody = errors.New("the body of the response isn't recorded")

func omitBody(resp *http.Response, why error) {
	resp.ContentLength = -1
	resp.Body = failingBody{why}
}

// recordedResponse returns an action's response according to the log. If an SDK can't use its body,
// problem says why.
func recordedResponse(s *httpcall.Service, out engine.Outcome) (recorded receipt.Response, problem string) {
	recorded = out.Response
	if out.Receipt != nil {
		recorded = out.Receipt.Response
	}

	switch {
	case bool(out.Request.Intent.PayloadOmitted):
		return recorded, "its job's data was erased"
	case out.Supplied != nil:
		return *out.Supplied, ""
	case recorded.BodyOmitted:
		return recorded, "the response was a stream, couldn't be decoded or exceeded Target.MaxResponse"
	case recorded.StatusCode == 0 && len(recorded.Body) == 0:
		return recorded, "it was confirmed without a response"
	case recorded.Indirect && !objectIsResponse(s, out.Request, recorded.Body):
		// The status and the headers aren't the response's either.
		return receipt.Response{}, "it was confirmed by a webhook or a lookup, whose object the contract's HTTP.ObjectIsResponse doesn't accept as the response"
	}
	return recorded, ""
}

// noBodyError returns the error for a confirmed action whose response can't be replayed.
func noBodyError(out engine.Outcome, problem string) error {
	advice := "use Worker.Receipt to get the effect's reference"
	if !out.Request.Intent.PayloadOmitted {
		advice += fmt.Sprintf(", or supply the response and call again: intentctl report succeeded %s %s --by NAME --response JSON", out.Request.Job, out.Request.Name)
	}
	return fmt.Errorf("%w: %s; %s", receipt.ErrNoBody, problem, advice)
}

// objectIsResponse calls the contract's HTTP.ObjectIsResponse. A panic counts as false.
func objectIsResponse(s *httpcall.Service, r receipt.Request, object []byte) (ok bool) {
	if is := s.Contract.HTTP.ObjectIsResponse; is != nil {
		_ = protect.Call("HTTP.ObjectIsResponse", func() error {
			ok = is(r, object)
			return nil
		})
	}
	return ok
}

// toHTTP converts a recorded response. If that has no status, the result has status 200.
func toHTTP(req *http.Request, recorded receipt.Response) *http.Response {
	status := recorded.StatusCode
	if status == 0 {
		status = http.StatusOK
	}
	resp := &http.Response{
		Status:        strconv.Itoa(status) + " " + http.StatusText(status),
		StatusCode:    status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{},
		Body:          io.NopCloser(bytes.NewReader(recorded.Body)),
		ContentLength: int64(len(recorded.Body)),
		Request:       req,
	}
	maps.Copy(resp.Header, recorded.Header.Clone())

	// The log merges trailers into the headers, but after a body, gRPC expects its status as a
	// trailer.
	if len(recorded.Body) > 0 && strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc") {
		resp.Trailer = http.Header{}
		for _, name := range []string{"Grpc-Status", "Grpc-Message", "Grpc-Status-Details-Bin"} {
			if values := resp.Header[name]; values != nil {
				resp.Trailer[name] = values
				delete(resp.Header, name)
			}
		}
	}
	return resp
}

// failingBody is a body whose every read fails.
type failingBody struct{ err error }

func (b failingBody) Read([]byte) (int, error) { return 0, b.err }
func (b failingBody) Close() error             { return nil }

// CheckRecorded returns an error that wraps [intentlog.ErrMismatch] unless a recorded request
// matches the call's target and pattern.
func (c *Call) CheckRecorded(in intent.Intent) error {
	secretFields := c.Service.Contract.HTTP.SecretFields
	recorded := pattern.Request{Method: in.Method, Path: in.Path, Header: in.Header, Form: formOf(in.Header, in.Payload)}

	// Secrets aren't recorded, so the conditions on them can't be checked.
	p := c.Pattern
	p.Params = maps.Clone(p.Params)
	p.Header = p.Header.Clone()
	maps.DeleteFunc(p.Params, func(name string, values []string) bool {
		return headers.SecretParameter(name, values[0]) || slices.Contains(secretFields, name)
	})
	maps.DeleteFunc(p.Header, func(name string, _ []string) bool { return headers.Secret(name) })

	// Of an erased request, only the target and the method are left.
	matches := p.Match(recorded) || (bool(in.PayloadOmitted) && (p.Method == "" || p.Method == in.Method))
	if in.Target == c.Target && matches {
		return nil
	}

	advice := "correct the pattern, or get the recorded outcome from Worker.Receipt"
	if in.Target != c.Target { // Receipt could return another tenant's outcome.
		advice = "if the recorded action is another tenant's, " + engine.TenantAdvice + "; otherwise, " + advice
	}
	return fmt.Errorf("action %s: %w: %s for target %s doesn't match %s for target %s; %s",
		ids.QuoteID(c.Action), intentlog.ErrMismatch, recorded.Describe([]string{p.String()}, secretFields), ids.QuoteID(in.Target), ids.Quote(p.String()), ids.QuoteID(c.Target), advice)
}
