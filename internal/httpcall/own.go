package httpcall

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// This file lets a program send an action with its own http.Client and http.Request.

// Differs names the part in which a program's request differs from the recorded one, or returns "" if
// they match. It reads the request's body, but doesn't close it.
//
// A nil body stands for the recorded payload. An intent without a method matches any method and URL.
func Differs(req *http.Request, in intent.Intent, c receipt.Contract) (part string, err error) {
	if req.Body != nil {
		body, err := io.ReadAll(io.LimitReader(req.Body, int64(len(in.Payload))+1))
		if err != nil {
			return "", fmt.Errorf("read the request's body: %w", err)
		}
		if !bytes.Equal(body, in.Payload) {
			return "the body", nil
		}
	}

	// Such a header may select another account, in which the service doesn't know the key.
	for name, values := range req.Header {
		if headers.Contains(c.HTTP.SignificantHeaders, name) && !slices.Equal(values, in.Header.Values(name)) {
			return "the header " + name, nil
		}
	}
	if in.Method == "" {
		return "", nil
	}

	// The recorded path is relative to a base that only the program knows, and credentials in the
	// query are never recorded.
	path, query, _ := strings.Cut(in.Path, "?")
	ownQuery, _ := cutQuery(req.URL.RawQuery)
	switch {
	case cmp.Or(req.Method, http.MethodGet) != in.Method:
		return "the method", nil
	case !strings.HasSuffix(req.URL.EscapedPath(), path):
		return "the path", nil
	case ownQuery != query:
		return "the query", nil
	}
	return "", nil
}

// Own returns a Service that sends with the program's own client, and the Outgoing to pass to it.
// The request that is sent combines the URL and the headers of req with the recorded headers, payload
// and key of r.
func Own(c receipt.Contract, client *http.Client, req *http.Request, r receipt.Request) (*Service, Outgoing, error) {
	// The client's own timeouts apply. This one only keeps a silent service from blocking forever.
	const idleTimeout = 10 * time.Minute
	s := &Service{
		Contract:    c,
		Base:        req.URL.Scheme + "://" + req.URL.Host,
		Transport:   clientTransport{client},
		Timeout:     max(client.Timeout, idleTimeout),
		isOwnClient: true,

		// Auth is the last step of Prepare, so it can substitute the program's exact URL, whose query
		// may hold credentials.
		Auth: func(sent *http.Request) error {
			sent.URL = new(*req.URL)
			sent.Host = req.Host
			sent.Close = req.Close
			return nil
		},
	}
	if err := s.Check(); err != nil {
		return nil, Outgoing{}, err
	}

	// Where both have a header, the recorded value wins.
	header := http.Header{}
	for name, values := range req.Header {
		if r.Intent.Header.Values(name) == nil {
			header[name] = values
		}
	}
	for name, values := range r.Intent.Header {
		header[name] = values
	}
	r.Intent.Method = cmp.Or(req.Method, http.MethodGet)
	r.Intent.Header = header
	return s, Outgoing{Request: r}, nil
}

// clientTransport sends a request with an http.Client, so that its Transport, Jar and Timeout apply.
// It follows no redirects, because the page at the end of one says nothing about the request.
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
