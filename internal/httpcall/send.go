package httpcall

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/receipt"
)

// Outgoing describes one request of an action.
type Outgoing struct {
	Request   receipt.Request // Its Intent has all the recorded headers, significant or not.
	Missing   []string        // the names of the credentials that weren't recorded; see history.Request
	Client    *Client         // the SDK that is waiting for the response, or nil
	Location  *url.URL        // the redirect to follow, or nil
	Redirects int             // how many in a row have led to Location
	BeginBy   time.Time       // when the request expires, by the local clock; zero if it doesn't

	// Significant has those of the recorded headers that identify the request.
	Significant http.Header

	// AsIs makes a wrapped call send its own headers and bytes, which mean the same as the record.
	AsIs bool
	// IsOnlyEquivalent reports that only Target.Equivalent takes a wrapped call for the record.
	IsOnlyEquivalent bool
	// WithoutKey adds no idempotency key, because the record has none.
	WithoutKey bool
}

// Prepared is a request with its credentials, ready for one call of [Service.Send].
type Prepared struct {
	OnlyIf func() error // see [wire.Sending.OnlyIf]; may be nil

	req       *http.Request
	body      *bytes.Reader // the reader behind req.Body; see [wire.Sending.Identify]
	client    *Client
	beginBy   time.Time
	redirects int
	hideKey   bool // see [wire.Sending.HideKeys]
}

// Prepare builds a request from its record, and calls Auth to add the credentials. It is separate
// from Send because Auth can be slow, and the caller must check the log again afterward. Every
// error wraps a [receipt.Reason].
func (s *Service) Prepare(ctx context.Context, out Outgoing) (*Prepared, error) {
	in := out.Request.Intent
	if in.Method == "" {
		// net/http would send a GET, and its 200 would wrongly confirm the action.
		err := errors.New("the target uses HTTP, but the intent has no method; build it with intent.POST, or set Target.Send")
		return nil, decide.Mark(err, receipt.ReasonUnknownTarget)
	}

	payload, err := s.payload(in.Payload, out)
	if err != nil {
		return nil, decide.Mark(err, receipt.ReasonMissingCredentials)
	}
	body := bytes.NewReader(payload)
	req, err := http.NewRequestWithContext(ctx, in.Method, s.URL(in.Path), body)
	if err != nil {
		return nil, decide.Mark(errors.New("Target.Base and the intent's Path don't form a valid URL"), receipt.ReasonUnknownTarget)
	}

	maps.Copy(req.Header, in.Header.Clone())
	if out.Client != nil {
		out.Client.complete(req, out.AsIs)
	}
	if out.Location != nil {
		req.URL = new(*out.Location)
		req.Host = out.Location.Host
	}
	if !out.Client.signsCodings() {
		limitCodings(req.Header)
	}

	// Replace any key that an SDK has generated, however it spelled the header.
	if name := KeyHeader(s.Contract); name != "" && !out.WithoutKey {
		maps.DeleteFunc(req.Header, func(other string, _ []string) bool { return strings.EqualFold(other, name) })
		req.Header.Set(name, out.Request.Key)
	}

	if !out.Client.IsWrapped() { // A wrapped call has brought its own.
		if err := s.addCredentials(req, out); err != nil {
			return nil, err
		}
	}

	if req.Body != io.NopCloser(body) {
		// Auth has replaced the body. Our reader will stay unread even if the request is sent.
		body = bytes.NewReader(nil)
	}
	return &Prepared{req: req, body: body, client: out.Client, beginBy: out.BeginBy, redirects: out.Redirects, hideKey: shouldHideKey(s.Contract, in)}, nil
}

// addCredentials signs a request, and checks that it has all the secrets that its record lacks.
func (s *Service) addCredentials(req *http.Request, out Outgoing) error {
	if err := s.signAction(req, out); err != nil {
		return err
	}
	if err := s.fillBearerField(req, out.Missing); err != nil {
		return decide.Mark(err, receipt.ReasonMissingCredentials)
	}

	missing := out.Missing
	if out.Location != nil {
		// After a redirect, the query is whatever the service asked for.
		missing = slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return strings.HasPrefix(name, queryPrefix) })
	}
	return checkSecrets(req, missing)
}

// Client returns the SDK that is waiting for the response, or nil.
func (p *Prepared) Client() *Client { return p.client }

// fillBearerField copies a request's bearer token into the contract's BearerField, if that field
// was left out of the record.
func (s *Service) fillBearerField(req *http.Request, missing []string) error {
	name := s.Contract.HTTP.BearerField
	token, hasToken := strings.CutPrefix(req.Header.Get("Authorization"), "Bearer ")
	if s.Auth == nil || !hasToken || name == "" || !slices.Contains(missing, bodyPrefix+url.QueryEscape(name)) {
		return nil
	}

	// SetField needs this context to report that the SDK had another token.
	signed := req.WithContext(httpreq.OnReplaced(req.Context(), s.OnReplacedCredential))
	err := httpreq.SetField(signed, name, token)
	*req = *signed.WithContext(req.Context())
	return err
}

// payload returns the body to send: the recorded one, with the SDK's credentials put back.
func (s *Service) payload(recorded []byte, out Outgoing) ([]byte, error) {
	client := out.Client
	switch {
	case client == nil:
		return recorded, nil
	case out.AsIs:
		return client.body, nil
	case out.IsOnlyEquivalent && client.IsSigned():
		return nil, errors.New("the call is signed, and only Target.Equivalent takes it for the recorded request, so neither can be sent; " +
			"make the recorded call again, or check with the service, and then confirm the action, or reject it and use a new ID")
	}

	rest, secrets := httpbody.Cut(client.req.Header.Get("Content-Type"), client.body, s.Contract.HTTP.SecretFields)
	switch {
	case bytes.Equal(rest, recorded):
		return client.body, nil
	case s.Auth == nil && !client.Wrapped && isSigned(client.req.Header):
		// The SDK's signature doesn't fit the recorded body, so the service would refuse the
		// request with a status that proves nothing.
		return nil, errors.New("the SDK signed a different body than the recorded one; set Target.Auth to sign the request")
	}
	return httpbody.Put(recorded, secrets), nil
}

// limitCodings removes the encodings that this package can't decompress from Accept-Encoding, since
// a response in one of them couldn't be judged.
func limitCodings(h http.Header) {
	offered := strings.Split(strings.Join(h.Values("Accept-Encoding"), ","), ",")
	known := slices.DeleteFunc(slices.Clone(offered), func(offer string) bool {
		coding, _, _ := strings.Cut(offer, ";")
		return !httpbody.CanDecode(coding)
	})
	if len(known) < len(offered) {
		h.Set("Accept-Encoding", strings.TrimSpace(strings.Join(append(known, "identity"), ",")))
	}
}

// Send sends a request once, and returns what its response proves. If the response is a redirect
// that should be followed, Send also returns its location, and the request counts as not processed.
func (s *Service) Send(ctx context.Context, p *Prepared, r receipt.Request) (result *decide.Result, location *url.URL) {
	sending, err := wire.Begin(p.req.WithContext(markSending(ctx)))
	if err != nil {
		return decide.NotSent(receipt.ReasonUnreachable, err), nil
	}
	sending.Identify(KeyHeader(s.Contract), p.body)
	sending.BeginBy(p.beginBy)
	if p.client.IsWrapped() {
		sending.OnlyIf(p.client.onlyIfWanted(p.OnlyIf))
		sending.IdentifyByBody()
	} else {
		sending.OnlyIf(p.OnlyIf)
	}
	if p.hideKey {
		sending.HideKeys()
	}
	if isPlain(s.Transport) {
		sending.ExpectNoDumps()
	}

	result, location = s.exchange(sending, p, r)
	if sending.KeyReplaced() {
		s.noteReplacedKey(ctx, result)
	}
	return result, location
}

// isPlain reports whether a transport is that of net/http, apart from this package's own wrappers.
func isPlain(t http.RoundTripper) bool {
	switch t := t.(type) {
	case *Redactor:
		return isPlain(t.next)
	case clientTransport:
		return isPlain(cmp.Or(t.client.Transport, http.DefaultTransport))
	case burstTransport:
		return isPlain(http.DefaultTransport)
	case *http.Transport:
		return true
	}
	return false
}

// exchange passes a request to the transport, and reads and judges the response.
func (s *Service) exchange(sending *wire.Sending, p *Prepared, r receipt.Request) (_ *decide.Result, location *url.URL) {
	timer := s.startTimer(p.client != nil, sending.End)
	defer timer.stop()
	if p.client.IsWrapped() {
		// A late response spares a review, so the request outlives the program's interest in it. But
		// meanwhile it blocks the next delivery and a connection, and a model keeps writing.
		defer p.client.afterLeaving(func() { timer.endWithin(s.timeout(false)) })()
	}

	resp, err := s.Transport.RoundTrip(sending.Request())
	if err != nil || resp == nil {
		defer sending.End()
		unsent, err := sending.Failed(timer.cause(err))
		if p.client != nil {
			p.client.failure = withoutURL(err)
		}
		if unsent {
			result := decide.NotSent(receipt.ReasonUnreachable, withoutURL(err))
			result.IsRetired = wire.IsRetired(err)
			return result, nil
		}
		return lost(withoutURL(err)), nil
	}

	c := s.Contract
	reader := newResponseReader(resp, timer, c.HTTP.FromService != nil || c.HTTP.ParseResponse != nil || c.ParseObject != nil)
	if reader.isStream && c.HTTP.StreamEnd == headersSuffice {
		return s.openStream(r, resp, p, sending.End), nil
	}
	defer sending.End()

	reader.client = p.client
	reader.lastEvent = c.HTTP.StreamEnd
	got, err := reader.readAll()
	result := s.judge(withAccept(r, p.req), p, got, err)

	if sending.Times() > 1 && result.Proof != decide.Confirmed && result.Proof != decide.Pending {
		// The transport may have sent the request twice. A failure of one says nothing about the
		// other.
		return lost(fmt.Errorf("status %d, after the transport sent more than one request; turn off its retries, or fetch tokens in Target.Auth or before Claim.Do", resp.StatusCode)), nil
	}

	return result, s.redirect(result, resp, p, r.Intent.Path)
}

// withAccept adds the header Accept as it was sent, which may come from Auth or from the program's
// own request. It shows whether a web page is the expected response.
func withAccept(r receipt.Request, sent *http.Request) receipt.Request {
	if accept := sent.Header.Values("Accept"); len(accept) > 0 && r.Intent.Header.Get("Accept") == "" {
		r.Intent = r.Intent.WithHeader("Accept", strings.Join(accept, ", "))
	}
	return r
}

// headersSuffice is the HTTP.StreamEnd of a service whose effect exists as soon as the stream
// begins.
const headersSuffice = "-"

// openStream judges a stream by its headers alone, and leaves the body to the SDK. It calls end
// when the SDK closes the body or cancels the request.
func (s *Service) openStream(r receipt.Request, resp *http.Response, p *Prepared, end func()) *decide.Result {
	client := p.client
	head := receipt.Response{StatusCode: resp.StatusCode, Header: resp.Header.Clone()}
	if head.Header.Get("Grpc-Status") == "" && httpbody.IsFramed(head.Header.Get("Content-Type")) {
		head.Header.Del("Content-Type") // Otherwise Judge would look for the stream's last frame.
	}
	result := s.judge(r, p, head, nil)
	if result.Receipt != nil {
		result.Receipt.BodyOmitted = true
	}

	if client == nil {
		end()
		_ = resp.Body.Close()
		return result
	}

	stop := context.AfterFunc(client.req.Context(), end)
	resp.Body = OnClose(resp.Body, func() {
		stop()
		end()
	})
	client.keep(resp)
	return result
}

// judge returns what a response proves. readErr is not nil if the response is incomplete.
func (s *Service) judge(r receipt.Request, p *Prepared, resp receipt.Response, readErr error) *decide.Result {
	c := s.Contract
	if p.client.IsWrapped() {
		c.HTTP.KeepHeaders = s.headersToReplay(p.req, resp.Header)
	}

	got, err := c.Judge(r, resp)
	if readErr != nil && !errors.Is(err, receipt.ErrUnprocessed) {
		// An incomplete response proves nothing, except through a status such as 429.
		return lost(fmt.Errorf("status %d: %w", resp.StatusCode, readErr))
	}

	// Judge has already applied ParseObject to a success. For a rejection, OfSend still needs it to
	// distinguish a failed object from a refused request.
	if err == nil {
		c.ParseObject = nil
	}
	result := decide.OfSend(c, r, got, err)
	if kept := result.Receipt; kept != nil && (kept.BodyOmitted || int64(len(kept.Body)) > s.MaxResponse) {
		kept.Body = nil
		kept.BodyOmitted = true
	}
	return result
}

// lost returns the result of a request that may have arrived, but got no usable response. It keeps
// only the text of err, so that no error in its chain can be taken for evidence.
func lost(err error) *decide.Result {
	return &decide.Result{Reason: receipt.ReasonTransport, Err: decide.Mark(errors.New(err.Error()), receipt.ReasonTransport)}
}

// OnClose returns a body that calls fn when it is closed.
func OnClose(body io.ReadCloser, fn func()) io.ReadCloser { return &closeHook{body, fn} }

type closeHook struct {
	io.ReadCloser
	fn func()
}

func (b *closeHook) Close() error {
	defer b.fn()
	return b.ReadCloser.Close()
}
