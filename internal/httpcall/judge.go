package httpcall

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// protocol parses responses of the receipt protocol.
var protocol = receipt.Protocol("/", 0).HTTP.ParseResponse

// judge classifies a complete response. The contract's ParseResponse takes precedence
// over the status.
func (s *Service) judge(r receipt.Request, full receipt.Response) decide.Response {
	kept := s.recordable(full)
	read := s.HTTP.ParseResponse
	switch {
	case read != nil:
	case bytes.Contains(full.Body, []byte(`"intentlog-receipt/`)):
		read = protocol
	}
	var a decide.Response
	if code, is := rpcStatus(full); is {
		a = s.byStatus(code, full)
	} else {
		a = s.byStatus(full.Code, full)
	}
	if read != nil {
		if got, err := parse(read, r, full); got != nil || err != nil {
			after := a.After
			a = decide.ResponseOf(got, err)
			a.After = after
		}
	}
	if a.Result != decide.Accepted {
		a.Reply = kept
		return a
	}
	if isToken(r.Intent.Path, full) && a.Receipt.Reference == "" {
		return decide.Response{
			Result: decide.Refused, Reason: ReasonLogin, Reply: receipt.Response{Code: full.Code},
			Err: errors.New("the request was a login: its response is a token, which is not saved"),
		}
	}
	switch a.Receipt.Code {
	case 0: // ParseResponse set no response
		a.Receipt.Response = kept
	default:
		a.Receipt.Response = s.recordable(a.Receipt.Response)
	}
	return a
}

// maxParse limits HTTP.ParseResponse, which could otherwise block its job forever.
const maxParse = 30 * time.Second

// parse calls a contract's ParseResponse. If that hangs or panics, the outcome is unknown.
func parse(read func(receipt.Request, receipt.Response) (*receipt.Receipt, error), r receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
	var got *receipt.Receipt
	done := make(chan error, 1)
	a.Header = a.Header.Clone() // the client may get them while read still runs
	go func() {
		var err error
		defer func() {
			if p := recover(); p != nil {
				done <- fmt.Errorf("%w: HTTP.ParseResponse panicked (%T)", receipt.ReasonUnexpectedResponse, p)
			}
		}()
		got, err = read(r, a)
		done <- err
	}()
	select {
	case err := <-done:
		return got, err
	case <-time.After(maxParse):
		return nil, fmt.Errorf("%w: HTTP.ParseResponse did not return within %s", receipt.ReasonUnexpectedResponse, maxParse)
	}
}

// byStatus classifies a response by its status alone. A 202 counts as success: the
// service has accepted the request, and no further response will follow.
func (s *Service) byStatus(status int, full receipt.Response) decide.Response {
	if status >= 200 && status < 300 {
		return decide.Response{Result: decide.Accepted, Receipt: &receipt.Receipt{}}
	}
	a := decide.Response{After: retryAfter(full.Header), Err: statusError(status, full)}
	switch {
	case slices.Contains(s.HTTP.FinalStatuses, status):
		a.Result, a.Reason = decide.Refused, receipt.ReasonUnclearRefusal
	case status == http.StatusUnauthorized || status == http.StatusProxyAuthRequired || status == http.StatusForbidden:
		a.Reason = receipt.ReasonAuth
	case status == http.StatusConflict || status == http.StatusTooEarly:
		a.Result, a.Reason = decide.InFlight, receipt.ReasonInFlight
	case status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable && full.Header.Get("Retry-After") != "":
		a.Result, a.Reason = decide.Unprocessed, receipt.ReasonThrottled
	case status >= 500 || status == http.StatusRequestTimeout:
		a.Reason = receipt.ReasonTransport
	case status >= 400:
		a.Reason = receipt.ReasonUnclearRefusal
	default:
		a.Reason = receipt.ReasonUnexpectedResponse
		a.Err = fmt.Errorf("status %d: redirect cannot be followed safely", status)
	}
	return a
}

// statusError returns an error with the status, and with the service's message if the
// body has one in a common format.
func statusError(status int, a receipt.Response) error {
	text := ""
	var doc map[string]json.RawMessage
	if json.Unmarshal(a.Body, &doc) == nil {
		text = message(doc, 0)
	} else {
		var doc struct {
			Message string
			Error   struct{ Message string }
		}
		if xml.Unmarshal(a.Body, &doc) == nil {
			text = doc.Message + doc.Error.Message
		}
	}
	if text == "" {
		return fmt.Errorf("status %d", status)
	}
	return fmt.Errorf("status %d: %.200s", status, text)
}

// message finds the human-readable message in an error document.
func message(doc map[string]json.RawMessage, depth int) string {
	for _, name := range []string{"message", "Message", "error_description", "description", "detail", "error", "errors", "title", "reason"} {
		value := bytes.TrimSpace(doc[name])
		var text string
		if json.Unmarshal(value, &text) == nil && text != "" {
			return text
		}
		value = bytes.TrimPrefix(value, []byte("[")) // the first of a list
		var inner map[string]json.RawMessage
		if depth < 3 && json.NewDecoder(bytes.NewReader(value)).Decode(&inner) == nil {
			if text = message(inner, depth+1); text != "" {
				return text
			}
		}
	}
	return ""
}

// recordedHeaders lists the response headers to record. Headers that end in "-Id" or contain
// "Error" are recorded too: AWS and Azure clients read the error code from them.
var recordedHeaders = []string{
	"Azure-Asyncoperation", "Operation-Location", // clients poll these URLs
	"Connect-Content-Encoding", "Content-Encoding", "Content-Length", "Content-Type", "Etag", "Grpc-Encoding", "Grpc-Message",
	"Grpc-Status", "Grpc-Status-Details-Bin", "Last-Modified", "Link", "Location", "Repr-Digest", "Retry-After", "X-Elastic-Product",
}

// recordable returns the part of a response to record. It omits cookies and credentials.
func (s *Service) recordable(a receipt.Response) receipt.Response {
	all := a.Header
	a.Header = nil
	for name, values := range all {
		name = http.CanonicalHeaderKey(name)
		wanted := strings.HasSuffix(name, "-Id") || strings.Contains(name, "Error") || slices.Contains(recordedHeaders, name) || slices.ContainsFunc(s.HTTP.KeepHeaders, func(h string) bool {
			return http.CanonicalHeaderKey(h) == name
		})
		if !wanted || headers.Secret(name) || name == "Content-Length" && all.Get("Repr-Digest") == "" {
			continue
		}
		a.Header = with(a.Header, name, values)
	}
	if int64(len(a.Body)) > s.MaxResponse {
		a = detail.Digested(a)
	}
	return a
}
