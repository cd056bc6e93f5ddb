package receipt

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
)

// Judge applies the contract to a response, and returns what it proves about the one request that
// it answers: a receipt if the request took effect, and otherwise a [*ResponseError]. With
// [ErrPending] or [ErrRejected] it may return both.
//
// Claim.Send, Claim.Do and a Worker call Judge for you. Call it yourself in a Target's Send, or to
// test a contract. resp must be complete, with its body decompressed and any trailers merged into
// Header.
//
// The first rule that applies decides:
//
//  1. A status in HTTP.RetryStatuses is [ErrUnprocessed].
//  2. A response that fails HTTP.FromService proves nothing, and neither does one whose body is
//     needed but was omitted.
//  3. HTTP.ParseResponse decides, unless it returns nil and nil.
//  4. A 2xx status proves nothing if its stream or gRPC call ends in an error.
//  5. Any other 2xx is a receipt. But if the contract has no ParseObject, one that
//     [looks like a failure] proves nothing: a 207, a web page that the request didn't ask for, a
//     body that reports an error or a failed state, or one too long to find its Reference in.
//  6. A status in HTTP.FinalStatuses is [ErrRejected].
//  7. A 307 or 308 is [ErrRedirect].
//  8. A 409 is [ErrInFlight] if the request has a KeyTTL.
//  9. Anything else proves nothing, including 403, 408 and every 5xx.
//
// The body of a receipt is then passed to [Contract.JudgeObject].
//
// [looks like a failure]: https://github.com/intentlog/intentlog/blob/main/docs/contracts.md#errors-with-status-200
func (c Contract) Judge(r Request, resp Response) (*Receipt, error) {
	resp.Body = httpbody.WithoutBOM(resp.Body)
	got, err := c.judge(r, resp)
	if got != nil {
		got.Response = c.HTTP.recordable(got.Response)
	}
	if err == nil {
		return got, nil
	}

	// Without FromService, the rejection may have come from a gateway, which stores nothing.
	stored := errors.Is(err, ErrRejected) && c.HTTP.FromService != nil
	if stored && c.HTTP.Stored != nil {
		stored = c.HTTP.Stored(resp)
	}
	wait, _ := headers.RetryAfter(resp.Header)
	return got, &ResponseError{Response: c.HTTP.recordable(resp), RetryAfter: wait, Stored: stored, Err: err}
}

func (c Contract) judge(r Request, resp Response) (*Receipt, error) {
	h := c.HTTP
	switch {
	case slices.Contains(h.retryStatuses(), resp.StatusCode):
		reason := ReasonThrottled
		if headers.RefusesCredentials(resp.StatusCode) {
			reason = ReasonAuth
		}
		return nil, statusError(resp, ErrUnprocessed, reason)
	case resp.BodyOmitted && (c.readsBodies() || httpbody.IsFramed(resp.Header.Get("Content-Type"))):
		return nil, withMessage(ReasonUnexpectedResponse, "status %d: the body is too long or can't be decoded", resp.StatusCode)
	case h.FromService != nil && !h.FromService(resp):
		return nil, withMessage(reasonOfStatus(resp.StatusCode), "status %d, but not from the service: %s", resp.StatusCode, h.describeFromService(resp))
	}

	var got *Receipt
	var err error
	if h.ParseResponse != nil {
		got, err = h.ParseResponse(r, resp)
	}
	if got == nil && err == nil {
		err = c.judgeStatus(r, resp)
	}
	if got == nil && err != nil && !errors.Is(err, ErrPending) {
		return nil, err
	}

	// Work on a copy, because ParseResponse may return the same receipt every time.
	found := *cmp.Or(got, &Receipt{})
	if found.StatusCode == 0 && found.Body == nil {
		found.Response = resp
	}
	if err != nil {
		found.Reference = cmp.Or(found.Reference, c.referenceIn(found.Body))
		return &found, err
	}
	return c.JudgeObject(r, found)
}

// describeFromService explains why a response may have failed FromService.
func (h HTTP) describeFromService(resp Response) string {
	switch {
	case httpbody.MediaType(resp.Header.Get("Content-Type")) == "text/html":
		return "it is an HTML page, probably from a gateway"
	case h.FromServiceHint != "":
		return "the contract's HTTP.FromService requires " + h.FromServiceHint
	}
	return "the contract's HTTP.FromService doesn't accept it"
}

// readsBodies reports whether an outcome may depend on the body of a response.
func (c Contract) readsBodies() bool {
	return c.HTTP.FromService != nil || c.HTTP.ParseResponse != nil || c.ParseObject != nil
}

// judgeStatus decides by the status, for a response that ParseResponse hasn't decided.
func (c Contract) judgeStatus(r Request, resp Response) error {
	switch status := resp.StatusCode; {
	case status/100 == 2:
		if err := httpbody.StreamError(resp.Header, resp.Body); err != nil {
			return withMessage(reasonOfStream(err), "%v", err)
		}
		if c.ParseObject == nil {
			return c.doubtSuccess(r, resp)
		}
		return nil
	case slices.Contains(c.HTTP.FinalStatuses, status):
		return statusError(resp, ErrRejected)
	case headers.RepeatsRequest(status):
		return statusError(resp, ErrRedirect, ReasonUnexpectedResponse)
	case status == http.StatusConflict && c.EndpointOf(r.Intent).KeyTTL > 0:
		// This is the usual response to a key whose first request is still in progress.
		return statusError(resp, ErrInFlight)
	case status/100 == 4 && reasonOfStatus(status) == ReasonUnexpectedResponse:
		return statusError(resp, ReasonUnclearRefusal)
	}
	return statusError(resp, reasonOfStatus(resp.StatusCode))
}

// doubtSuccess returns an error if a 2xx response doesn't look like a success, for a contract that
// doesn't say what one looks like.
func (c Contract) doubtSuccess(r Request, resp Response) error {
	contentType := resp.Header.Get("Content-Type")
	sent := httpbody.Request{Path: r.Intent.Path, Header: r.Intent.Header, Body: r.Intent.Payload}
	isPage := httpbody.IsPage(contentType, resp.Body)

	// A page may be a gateway's, and gone a moment later, so the contract may allow a retry after it.
	// A failure is the service's answer, and its request is never sent again without a decision.
	switch {
	case resp.StatusCode == http.StatusMultiStatus:
		return withMessage(ReasonUnclearRefusal, "status 207: any part of the request may have failed (handle that in HTTP.ParseResponse)")
	case resp.BodyOmitted && c.Reference != "" && !httpbody.IsStream(contentType):
		return withMessage(ReasonUnexpectedResponse, "status %d, but the body is too long or can't be decoded, so its ID is unknown; "+
			"ask for a shorter response, or use a contract without Reference and HTTP.ParseResponse", resp.StatusCode)
	case isPage && c.Reference == "" && sent.PrefersPage(): // A Reference shows that the service answers in JSON.
		return nil
	case isPage:
		return withMessage(ReasonUnexpectedResponse, "status %d, but with a web page; check the URL (Target.Base and the intent's path), "+
			"or accept the page in HTTP.ParseResponse", resp.StatusCode)
	}

	sign, found := httpbody.Failure(resp.Body, c.Reference, sent)
	if !found {
		return nil
	}

	// The service's message must come last. A credential that it quotes may be cut off, and is then
	// redacted only at the end of the text.
	text := fmt.Sprintf("status %d: %s (handle that in HTTP.ParseResponse)", resp.StatusCode, sign.Text)
	if sign.Message != "" {
		text += fmt.Sprintf(": %.200s", sign.Message)
	}
	return withMessage(ReasonUnclearRefusal, "%s", text)
}

// JudgeObject applies ParseObject and Reference to the service's object in found.Body. It returns a
// copy of found with its Reference set, and ParseObject's verdict as the error. The receipt
// accompanies [ErrPending] and [ErrRejected] too, to identify the object that they are about.
//
// The library calls JudgeObject for responses, lookups and reports. It is useful for testing a
// contract against sample objects.
func (c Contract) JudgeObject(r Request, found Receipt) (*Receipt, error) {
	found.Body = httpbody.WithoutBOM(found.Body)

	var reference string
	var err error
	if c.ParseObject != nil {
		reference, err = c.ParseObject(r, found.Body)
	}
	if err != nil && !errors.Is(err, ErrPending) && !errors.Is(err, ErrRejected) {
		// An object exists, so the request may have been processed, whatever the error says.
		reason, _ := errors.AsType[Reason](err)
		return nil, withMessage(cmp.Or(reason, ReasonUnexpectedResponse), "%v", err)
	}

	found.Reference = cmp.Or(reference, found.Reference)
	if found.Reference == "" {
		found.Reference = c.referenceIn(found.Body)
	}
	return &found, err
}

func (c Contract) referenceIn(object []byte) string {
	if c.Reference == "" {
		return ""
	}
	return httpbody.Field(object, c.Reference)
}

// reasonOfStatus returns the reason to show for a status that proves nothing.
func reasonOfStatus(status int) Reason {
	switch {
	case headers.RefusesCredentials(status):
		return ReasonAuth
	case status == http.StatusTooManyRequests:
		return ReasonThrottled
	case status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooEarly:
		return ReasonTransport
	}
	return ReasonUnexpectedResponse
}

// reasonOfStream returns the reason to show for a stream that ended in an error.
func reasonOfStream(err error) Reason {
	if rpc, ok := errors.AsType[*httpbody.RPCError](err); ok {
		switch rpc.Code {
		case "unauthenticated", "permission_denied":
			return ReasonAuth
		case "invalid_argument", "not_found", "already_exists", "failed_precondition", "out_of_range":
			return ReasonUnclearRefusal
		}
	}
	return ReasonTransport
}

// statusError returns an error that matches kinds. Its text is the status, followed by the
// service's message if there is one.
func statusError(resp Response, kinds ...error) error {
	if text := httpbody.Message(resp.Body); text != "" {
		return withMessage(errors.Join(kinds...), "status %d: %.200s", resp.StatusCode, text)
	}
	return withMessage(errors.Join(kinds...), "status %d", resp.StatusCode)
}

// withMessage returns an error that matches kind but has its own text.
func withMessage(kind error, format string, args ...any) error {
	return &messageError{kind, fmt.Sprintf(format, args...)}
}

type messageError struct {
	kind error
	text string
}

func (e *messageError) Error() string { return e.text }
func (e *messageError) Unwrap() error { return e.kind }

// recordedHeaders lists the response headers to record. Headers that name an ID or contain
// "Error" are recorded too: AWS and Azure clients read the error code from them.
var recordedHeaders = []string{
	"Azure-Asyncoperation", "Operation-Location", // clients poll these URLs
	"Connect-Content-Encoding", "Content-Type", "Etag", "Grpc-Encoding", "Grpc-Message", "Grpc-Status",
	"Grpc-Status-Details-Bin", "Last-Modified", "Link", "Location", "Retry-After", "X-Elastic-Product",
}

// recordable returns resp with only the headers that should be recorded.
func (h HTTP) recordable(resp Response) Response {
	kept := http.Header{}
	for name, values := range resp.Header {
		name = http.CanonicalHeaderKey(name)
		common := strings.HasSuffix(name, "-Id") || strings.HasSuffix(name, "-Requestid") || strings.Contains(name, "Error") || slices.Contains(recordedHeaders, name)
		if (common || headers.Contains(h.KeepHeaders, name)) && !headers.Secret(name) {
			kept[name] = append(kept[name], values...)
		}
	}
	resp.Header = kept
	return resp
}
