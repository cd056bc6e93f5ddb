package httpcall

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/receipt"
)

// These prefixes mark the names of query parameters and body fields in history.Request.Missing. The
// names of headers have no prefix.
const (
	queryPrefix = "?"
	bodyPrefix  = "body:"
)

// Save converts an SDK's request to the form that the log records, leaving the target unset. path
// is the result of [Service.Below].
//
// A request is identified by its method, path, body, Content-Type and significant headers, which
// are the contract's plus those in significant. Other headers are recorded in Also, and may differ
// when the SDK repeats the request. Anything that may be a credential is left out, and only its
// name is recorded in Missing.
func (s *Service) Save(req *http.Request, body []byte, path string, significant []string) history.Request {
	saved := history.Request{
		FromSDK: true,
		Method:  cmp.Or(req.Method, http.MethodGet),
	}

	path, query, _ := strings.Cut(path, "?")
	query, secrets := cutQuery(query)
	saved.Path = path
	if query != "" {
		saved.Path += "?" + query
	}
	for _, pair := range secrets {
		name, _ := parsePair(pair)
		saved.Missing = append(saved.Missing, queryPrefix+url.QueryEscape(name))
	}

	payload, fields := httpbody.Cut(req.Header.Get("Content-Type"), body, s.Contract.HTTP.SecretFields)
	saved.Payload = payload
	for _, f := range fields {
		saved.Missing = append(saved.Missing, bodyPrefix+url.QueryEscape(f.Name))
	}

	saved.Header = http.Header{}
	saved.Also = http.Header{}
	significant = slices.Concat(significant, s.Contract.HTTP.SignificantHeaders, []string{"Content-Type"})
	for name, values := range req.Header {
		name = http.CanonicalHeaderKey(name)
		to := saved.Also
		switch {
		case name == KeyHeader(s.Contract) || headers.Connection(name) || len(values) == 0:
			continue
		case headers.Secret(name):
			saved.Missing = append(saved.Missing, name)
			continue
		case headers.Contains(significant, name):
			to = saved.Header
		case isPerRequest(name):
			continue
		}
		for _, value := range values {
			to[name] = append(to[name], strings.Trim(value, " \t")) // net/http trims it too.
		}
	}
	if len(req.Trailer) > 0 {
		saved.Missing = append(saved.Missing, "Trailer")
	}

	slices.Sort(saved.Missing)
	saved.Missing = slices.Compact(saved.Missing)
	return saved
}

// isPerRequest reports whether a header describes one transmission and not the action, as a trace
// ID, the time of a signature and the accepted encodings do. Such headers aren't recorded.
func isPerRequest(name string) bool {
	switch name {
	case "Accept-Encoding", "Date", "Traceparent", "Tracestate", "Baggage", "B3", "Sentry-Trace", "Uber-Trace-Id",
		"X-Amzn-Trace-Id", "X-Cloud-Trace-Context", "X-Amz-Date", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request", "X-Stainless-Retry-Count":
		return true
	}
	return strings.HasPrefix(name, "X-B3-") || strings.HasPrefix(name, "X-Datadog-")
}

// signatureParams lists the query parameters that change with each signature of a URL. The first
// four are Azure's.
var signatureParams = []string{
	"st", "se", "skt", "ske", "expires", "timestamp", "nonce", "x-amz-date", "x-amz-expires", "x-goog-date", "x-goog-expires",
}

// cutQuery removes the parameters that may be credentials from a query, and returns them
// separately. In a signed URL, that includes the signature's timestamps.
func cutQuery(query string) (rest string, secrets []string) {
	lower := strings.ToLower("&" + query)
	signed := strings.Contains(lower, "&sig=") || strings.Contains(lower, "signature=")

	var kept []string
	for pair := range strings.SplitSeq(query, "&") {
		name, value := parsePair(pair)
		if headers.SecretParameter(name, value) || (signed && slices.Contains(signatureParams, strings.ToLower(name))) {
			secrets = append(secrets, pair)
		} else {
			kept = append(kept, pair)
		}
	}
	return strings.Join(kept, "&"), secrets
}

func parsePair(pair string) (name, value string) {
	name, value, _ = strings.Cut(pair, "=")
	if plain, err := url.QueryUnescape(name); err == nil {
		name = plain
	}
	return name, value
}

// checkSecrets returns an error unless a request contains all the values that were left out of its
// record. They were left out only because their names looked like credentials, and they may well
// carry meaning. Without X-Tenant-Key, or without the query of DELETE /cache?key=a, the service
// would get a different request.
func checkSecrets(req *http.Request, missing []string) error {
	absent := slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return hasSecret(req, name) })
	if len(absent) == 0 {
		return nil
	}
	err := fmt.Errorf("the request had %s, which the log doesn't keep; set it in Target.Auth, or repeat the Call", strings.Join(absent, ", "))
	return decide.Mark(err, receipt.ReasonMissingCredentials)
}

func hasSecret(req *http.Request, name string) bool {
	if name, ok := strings.CutPrefix(name, queryPrefix); ok {
		name, _ = parsePair(name)
		return req.URL.Query().Has(name)
	}
	if name, ok := strings.CutPrefix(name, bodyPrefix); ok {
		name, _ = parsePair(name)
		body, _ := httpreq.ReadBody(req) // If the body can't be read, the field counts as absent.
		_, fields := httpbody.Cut(req.Header.Get("Content-Type"), body, []string{name})
		return len(fields) > 0
	}
	for key := range req.Header {
		if strings.EqualFold(key, name) {
			return true
		}
	}
	return name == "Trailer" && len(req.Trailer) > 0
}
