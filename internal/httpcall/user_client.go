package httpcall

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file lets a program send an action with its own http.Client and http.Request.

// Differs says how a program's request differs from the recorded one and what to do about it, or
// returns "" if they match. It reads the request's body, but doesn't close it.
//
// A request without a body stands for the recorded payload. An intent without a method matches any
// method and URL.
func Differs(req *http.Request, r receipt.Request, c receipt.Contract) (difference string, err error) {
	in := r.Intent
	body := in.Payload
	if req.Body != nil && req.Body != http.NoBody {
		body, err = io.ReadAll(io.LimitReader(req.Body, 2*intent.MaxPayload)) // An equal body may be longer.
		if err != nil {
			return "", fmt.Errorf("read the request's body: %w", err)
		}
	}

	if HasOtherKey(req, r, c) {
		return fmt.Sprintf("the header %s isn't the recorded key; pass your key to Record, with Intent.WithHeader or HTTP.Key", KeyHeader(c)), nil
	}

	part := cmp.Or(differentContent(req.Header, body, in, c), differentURL(req, in))
	switch {
	case part != "":
		return part + " differs; build the request from Claim.Intent, because Target.Equivalent doesn't apply to Claim.Do", nil
	case !bytes.Equal(body, in.Payload) && coversBody(req.Header):
		return "the request's signature covers a body that differs from the recorded one; sign Claim.Intent.Payload", nil
	}
	return "", nil
}

// HasOtherKey reports whether a program's request has an idempotency key that isn't the action's.
func HasOtherKey(req *http.Request, r receipt.Request, c receipt.Contract) bool {
	keys := KeysIn(c, req.Header)
	return keys != nil && !slices.Equal(keys, []string{r.Key})
}

// differentContent compares a program's body and headers with the recorded ones, as Worker.Call
// does with an SDK's. The program may omit any header, and add those that aren't significant.
func differentContent(header http.Header, body []byte, saved intent.Intent, c receipt.Contract) (part string) {
	now := saved
	now.Payload = body
	now.Header = http.Header{}
	for name, values := range header {
		name = http.CanonicalHeaderKey(name)
		if name != KeyHeader(c) && (saved.Header[name] != nil || headers.Contains(c.HTTP.SignificantHeaders, name)) {
			now.Header[name] = append(now.Header[name], values...)
		}
	}
	for name, values := range saved.Header {
		if now.Header[name] == nil {
			now.Header[name] = values
		}
	}

	if respellsJSON(header, saved) {
		now.Header["Content-Type"] = saved.Header["Content-Type"]
	}

	// Bodies are compared by their type. intent.New records none, but its payload is JSON.
	if now.Header["Content-Type"] == nil {
		contentType := header.Get("Content-Type")
		if saved.Method == "" {
			contentType = cmp.Or(contentType, "application/json")
		}
		saved = saved.WithHeader("Content-Type", contentType)
		now = now.WithHeader("Content-Type", contentType)
	}
	return history.Diff(saved, now)
}

// respellsJSON reports whether a program's Content-Type means the same as the application/json that
// intent.POST has added by itself. The program's spelling is then sent, because it may have signed
// that.
func respellsJSON(header http.Header, saved intent.Intent) bool {
	media, params, err := mime.ParseMediaType(header.Get("Content-Type"))
	if strings.EqualFold(params["charset"], "utf-8") {
		delete(params, "charset")
	}
	return err == nil && media == "application/json" && len(params) == 0 && saved.Header.Get("Content-Type") == media
}

// coversBody reports whether a request appears to have a signature or a checksum of its body.
func coversBody(h http.Header) bool {
	for name := range h {
		for _, word := range []string{"signature", "hmac", "digest", "checksum", "md5", "sha256"} {
			if strings.Contains(strings.ToLower(name), word) {
				return true
			}
		}
	}
	return isSigned(h)
}

// differentURL compares a program's method and URL with the recorded ones.
func differentURL(req *http.Request, in intent.Intent) (part string) {
	if in.Method == "" {
		return ""
	}

	// The recorded path is relative to a base that only the program knows, and credentials in the
	// query are never recorded.
	path, query, _ := strings.Cut(in.Path, "?")
	ownQuery, _ := cutQuery(req.URL.RawQuery)
	switch {
	case cmp.Or(req.Method, http.MethodGet) != in.Method:
		return "the method"
	case !strings.HasSuffix(req.URL.EscapedPath(), path):
		return "the path"
	case in.Path != "" && ownQuery != query: // Without a path, the whole URL is the base.
		return "the query"
	}
	return ""
}

// Own returns a Service that sends with the program's own client, and the Outgoing to pass to it.
// The request that is sent combines the URL and the headers of req with the recorded headers,
// payload and key of r.
func Own(c receipt.Contract, client *http.Client, req *http.Request, r receipt.Request) (*Service, Outgoing, error) {
	if !isAbsolute(req.URL) {
		return nil, Outgoing{}, errors.New(`the request's URL must be an absolute http or https URL, such as "https://api.example.com/charges"`)
	}

	// The program's own timeouts apply. Without any, these keep a silent service from blocking
	// forever.
	timeout := max(client.Timeout, 10*time.Minute)
	if deadline, ok := req.Context().Deadline(); ok {
		timeout = max(timeout, time.Until(deadline))
	}

	// Whatever precedes the recorded path is the base.
	path, _, _ := strings.Cut(r.Intent.Path, "?")
	s := &Service{
		Contract:    c,
		Base:        req.URL.Scheme + "://" + req.URL.Host + strings.TrimSuffix(req.URL.EscapedPath(), path),
		Transport:   clientTransport{client},
		Timeout:     timeout,
		MaxDuration: max(timeout, time.Hour),
		isOwnClient: true,

		// Auth is the last step of Prepare, so it can substitute the program's exact URL, whose
		// query may hold credentials.
		Auth: func(sent *http.Request) error {
			sent.URL = new(*req.URL)
			sent.Host = req.Host
			sent.Close = req.Close
			copyTrailer(sent, req)
			return nil
		},
	}
	if err := s.Check(); err != nil {
		return nil, Outgoing{}, err
	}

	// Where both have a header, [Differs] has found them equal.
	header := http.Header{}
	for name, values := range req.Header {
		if r.Intent.Header.Values(name) == nil {
			header[name] = values
		}
	}
	maps.Copy(header, r.Intent.Header)
	if respellsJSON(req.Header, r.Intent) {
		header.Set("Content-Type", req.Header.Get("Content-Type"))
	}
	r.Intent.Header = header

	if r.Intent.Method == "" {
		if _, isSet := header["Content-Type"]; !isSet && json.Valid(r.Intent.Payload) { // as from intent.New
			header.Set("Content-Type", "application/json")
		}

		// The method is new, so it wasn't checked when the intent was recorded.
		r.Intent.Method = cmp.Or(req.Method, http.MethodGet)
		if err := CheckEmptyBody(c, r.Intent); err != nil {
			return nil, Outgoing{}, err
		}
	}
	return s.WithLongResponses(), Outgoing{Request: r}, nil
}

// clientTransport sends a request with an http.Client, so that its Transport, Jar and Timeout
// apply. It follows no redirects, because the page at the end of one says nothing about the
// request.
type clientTransport struct{ client *http.Client }

func (t clientTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	client := *t.client
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

	resp, err := client.Do(req)
	if err != nil {
		return nil, withoutURL(err)
	}
	return resp, nil
}
