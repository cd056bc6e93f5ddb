package httpcall

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// A Redactor is a [Service] that remembers the requests it sends, so that their credentials can be
// removed from the result. Credentials are never recorded with a request, but a service that
// refuses one often repeats it: "invalid API key: sk_live_…".
//
// A Redactor serves one send or one lookup.
type Redactor struct {
	Service
	next http.RoundTripper

	mu    sync.Mutex // a lookup may make several requests at once
	sent  []*http.Request
	paths []string // those that the lookup has passed to Get
}

// Redactor returns a new Redactor for the service.
func (s *Service) Redactor() *Redactor {
	r := &Redactor{Service: *s, next: s.Transport}
	r.Transport = r
	return r
}

// RoundTrip implements http.RoundTripper.
func (r *Redactor) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.next.RoundTrip(req)

	// A transport that adds credentials, like that of package oauth2, sends a copy of the request.
	if resp != nil && resp.Request != nil && resp.Request.URL != nil {
		req = resp.Request
	}
	r.remember(req)
	return resp, err
}

// Send is like [Service.Send]. It remembers the prepared request too, because the copy that the
// transport gets has a body that can't be read again.
func (r *Redactor) Send(ctx context.Context, p *Prepared, req receipt.Request) (*decide.Result, *url.URL) {
	r.remember(p.req)
	return r.Service.Send(ctx, p, req)
}

// Get is like [Service.Get]. It remembers the path, so that an object's ID in it isn't taken for a
// credential.
func (r *Redactor) Get(ctx context.Context, req receipt.Request, missing []string, path string) (receipt.Response, error) {
	r.mu.Lock()
	r.paths = append(r.paths, path)
	r.mu.Unlock()
	return r.Service.Get(ctx, req, missing, path)
}

func (r *Redactor) remember(req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, req)
}

// Redact removes the credentials of the requests from a result's error and response. recorded is
// the action's request as it was recorded. r may be nil.
//
// Redact runs after the contract has judged the response, so it can't change an outcome, and it
// never changes a reference.
func (r *Redactor) Redact(result *decide.Result, recorded intent.Intent) {
	if r == nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	if result.Is(decide.Confirmed) || result.Is(decide.Pending) {
		r.redactSuccess(result)
		return
	}

	var found credentials
	for _, path := range append(r.paths, recorded.Path) {
		path, _, _ = strings.Cut(path, "?")
		found.ownPaths = append(found.ownPaths, path)
	}
	for _, req := range r.sent {
		r.findCredentials(&found, req, recorded)
	}
	found.redactResult(result)
	result.SafeText = r.safeText(result.Response.Body, recorded)
}

// redactSuccess overwrites only the whole secret of Authorization. A later call needs the rest as it
// was, perhaps to resume a job, and anything else that Auth adds may be data too, such as the ID of
// an account.
func (r *Redactor) redactSuccess(result *decide.Result) {
	var found credentials
	for _, req := range r.sent {
		for _, secret := range authorizationSecrets(req.Header.Get("Authorization")) {
			found.add(secret, minOtherSecret)
		}
	}

	// Nearly every success is free of them, and shouldn't pay for a copy.
	if slices.ContainsFunc(found.texts, func(secret string) bool { return quotes(result.Receipt.Response, secret) }) {
		result.Unredacted = new(result.Receipt.Response)
		found.redactResult(result)
	}
}

func quotes(resp receipt.Response, text string) bool {
	for _, values := range resp.Header {
		if slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, text) }) {
			return true
		}
	}
	return bytes.Contains(resp.Body, []byte(text))
}

// safeText returns the text of a redacted body whose links are safe to show in an error.
//
// A service may quote a secret URL in a spelling that redaction misses, such as %3a for a colon. So
// if a request's URL has more than its record, the text omits its host, and no link that names that
// host is kept.
func (r *Redactor) safeText(body []byte, recorded intent.Intent) string {
	if len(r.sent) == 0 { // A lookup has used a client of its own, whose credentials are unknown.
		return ""
	}

	text := string(body) + "\n" + httpbody.Message(body) // JSON and XML may escape a link.
	for _, req := range r.sent {
		if req.URL.RequestURI() != recorded.Path {
			text = strings.ReplaceAll(text, req.URL.Hostname(), "\n")
		}
	}
	return text
}

// Replacing a short value would mangle ordinary words. A value that isn't named like a secret may
// be just a setting, such as "X-Environment: sandbox", so it must be longer.
const (
	minNamedSecret = 6
	minOtherSecret = 12
)

// findCredentials adds whatever a request has in addition to its record. Target.Auth may put a
// credential anywhere and under any name, so that is more reliable than a list of names.
func (s *Service) findCredentials(found *credentials, req *http.Request, recorded intent.Intent) {
	if user, password, ok := req.BasicAuth(); ok {
		found.add(user, minOtherSecret) // some services take the API key as the user name
		found.add(password, minNamedSecret)
	}
	found.add(req.URL.User.Username(), minOtherSecret)
	for _, token := range s.tokensOf(req) {
		found.addPieces(token)
	}

	for name, values := range req.Header {
		name = http.CanonicalHeaderKey(name)
		describesFormat := (strings.HasPrefix(name, "Content-") || strings.HasPrefix(name, "Accept")) && !headers.Secret(name)
		describesRequest := describesFormat || name == KeyHeader(s.Contract) || name == "User-Agent" || isPerRequest(name)
		if !describesRequest {
			found.addUnrecorded(name, values, recorded.Header.Values(name))
		}
	}

	_, recordedQuery, _ := strings.Cut(recorded.Path, "?")
	found.addPath(req.URL)
	found.addQuery(req.URL, recordedQuery)

	contentType := req.Header.Get("Content-Type")
	sentFields := fieldsOf(contentType, bodyOf(req))
	if len(sentFields) == 0 {
		return // A lookup has no body, and the payload may be long.
	}

	recordedFields := fieldsOf(contentType, recorded.Payload)
	for name, values := range sentFields {
		found.addUnrecorded(name, values, recordedFields[name])
	}
}

// bodyOf returns the body of a prepared request, or nil if it can't be read again.
func bodyOf(req *http.Request) []byte {
	if req.GetBody == nil {
		return nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil
	}
	sent, _ := io.ReadAll(body) // it is in memory
	return sent
}

// fieldsOf returns the fields of a form, or the strings in the outermost object of a JSON text.
func fieldsOf(contentType string, body []byte) url.Values {
	if httpbody.IsForm(contentType) {
		fields, _ := url.ParseQuery(string(body)) // it returns the pairs that are valid
		return fields
	}

	var object map[string]any
	_ = json.Unmarshal(body, &object) // other bodies have no fields
	fields := url.Values{}
	for name, value := range object {
		if text, ok := value.(string); ok {
			fields.Set(name, text)
		}
	}
	return fields
}

// credentials says what to redact.
type credentials struct {
	texts    []string
	pieces   map[string]byte // maps each piece of a token to its filler
	ownPaths []string        // those of the intent and its lookup, which stay readable within a longer path
}

// addPath adds a URL's path, escaped or not, if the base or Auth has contributed what may be a
// secret.
func (c *credentials) addPath(u *url.URL) {
	own := strings.Join(c.ownPaths, "")
	unescaped, _ := url.PathUnescape(own)
	for segment := range strings.SplitSeq(u.EscapedPath()+u.Path, "/") {
		if len(segment) < minNamedSecret || strings.Contains(own+unescaped, segment) {
			continue
		}
		c.add(u.EscapedPath(), minNamedSecret)
		c.add(u.Path, minNamedSecret)

		// A service may also quote a part of the path, or the segment alone. But a word such as
		// "notifications" may occur in an error code that the caller needs.
		const longestWord = 15
		c.add("/"+segment, 1+minOtherSecret)
		if len(segment) > longestWord || strings.ContainsAny(segment, "0123456789") || strings.ToLower(segment) != segment {
			c.add("/"+segment, minNamedSecret)
			c.add(segment, minOtherSecret)
		}
		if strings.ContainsAny(segment, "0123456789") { // as in /bot<token>/sendMessage
			c.addPieces(segment)
		}
	}
}

// addQuery adds the parameters of a URL that weren't recorded, including any that are malformed or
// have no value.
func (c *credentials) addQuery(u *url.URL, recorded string) {
	unescape := func(text string) string {
		unescaped, _ := url.QueryUnescape(text)
		return cmp.Or(unescaped, text)
	}

	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		if strings.Contains(recorded+unescape(recorded), unescape(pair)) {
			continue
		}
		for _, spelling := range []string{pair, unescape(pair)} {
			name, value, _ := strings.Cut(spelling, "=")
			c.add(spelling, minNamedSecret)
			c.addUnrecorded(name, []string{value}, nil)
		}
	}
}

// addUnrecorded adds the values of a header, parameter or field that weren't recorded.
func (c *credentials) addUnrecorded(name string, values, recorded []string) {
	minLength := minOtherSecret
	if headers.Secret(name) {
		minLength = minNamedSecret
	}

	for _, value := range values {
		if slices.Contains(recorded, value) {
			continue
		}
		c.add(value, minLength)

		// A service may repeat only a part: the token after "Bearer", or the value of one cookie.
		if _, token, ok := strings.Cut(value, " "); ok {
			c.add(token, minLength)
		}
		for part := range strings.FieldsFuncSeq(value, func(r rune) bool { return strings.ContainsRune(` ;,=:"`, r) }) {
			c.add(part, minOtherSecret)
		}
	}
}

// add adds a value in all its spellings.
func (c *credentials) add(value string, minLength int) {
	if len(value) < minLength || slices.Contains(c.texts, value) {
		return
	}

	for _, spelling := range spellingsOf(value) {
		if !slices.Contains(c.texts, spelling) {
			c.texts = append(c.texts, spelling)
		}
	}
}

// pieceLength is how many consecutive bytes of a token are redacted wherever they occur. A service
// may quote a token without its prefix, or only its start.
const pieceLength = 16

// addPieces adds every piece of a token or a password.
func (c *credentials) addPieces(token string) {
	if len(token) < pieceLength {
		return
	}
	if c.pieces == nil {
		c.pieces = map[string]byte{}
	}

	for _, spelling := range spellingsOf(token) {
		for i := 0; i+pieceLength <= len(spelling); i++ {
			c.pieces[spelling[i:i+pieceLength]] = fillerFor(token)
		}
	}
}

// spellingsOf returns a value as it appears in text, in a URL and in JSON.
func spellingsOf(value string) []string {
	if plainBytes.ContainsAll(value) {
		return []string{value}
	}
	quoted, _ := json.Marshal(value) // strings always encode
	return []string{value, url.QueryEscape(value), string(quoted[1 : len(quoted)-1]), strings.ReplaceAll(value, "/", `\/`)}
}

// plainBytes are those that are never escaped.
var plainBytes = ids.BytesOf(ids.Upper + ids.Lower + ids.Digits + "._-")

func fillerFor(secret string) byte {
	if strings.Trim(secret, ids.Digits) == "" {
		return '9' // JSON may repeat it as a number.
	}
	return 'x'
}

// redactResult redacts a result's responses and its error.
func (c *credentials) redactResult(result *decide.Result) {
	if len(c.texts) == 0 && c.pieces == nil {
		return
	}

	// Redact the longest first, or its parts would be replaced and the rest would remain.
	slices.SortFunc(c.texts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })

	result.Response = c.redactResponse(result.Response)
	if result.Receipt != nil { // the failed object of a rejection
		result.Receipt.Response = c.redactResponse(result.Receipt.Response)
	}
	if result.Err != nil {
		text := result.Err.Error()
		if redacted := c.redactMessage(text); redacted != text {
			result.Err = &redactedError{text: redacted, err: result.Err}
		}
	}
}

// redact overwrites each credential. It keeps the length, so that a format with length prefixes,
// such as Protocol Buffers, can still be decoded.
func (c *credentials) redact(original string) string {
	text := original
	for _, secret := range c.texts {
		if !strings.Contains(text, secret) {
			continue
		}

		mask := bytes.Repeat([]byte{fillerFor(secret)}, len(secret))
		for _, own := range c.ownPaths {
			if i := strings.LastIndex(secret, own); i >= 0 && secret[0] == '/' {
				mask[0] = '/'
				copy(mask[i:], own)
			}
		}
		text = strings.ReplaceAll(text, secret, string(mask))
	}
	if c.pieces == nil {
		return text
	}

	// Search the original, because a part of a piece may be overwritten by now.
	redacted := []byte(text)
	for i := 0; i+pieceLength <= len(original); i++ {
		if filler, isPiece := c.pieces[original[i:i+pieceLength]]; isPiece {
			for j := range pieceLength {
				redacted[i+j] = filler
			}
		}
	}
	return string(redacted)
}

// redactMessage is like redact, for a text that may have been cut off within a credential.
func (c *credentials) redactMessage(text string) string {
	text = c.redact(text)
	for _, secret := range c.texts {
		for n := len(secret) - 1; n >= minNamedSecret; n-- {
			if rest, ok := strings.CutSuffix(text, secret[:n]); ok {
				return rest + strings.Repeat("x", n)
			}
		}
	}
	return text
}

// redactResponse returns a redacted copy. An SDK may be reading the original.
func (c *credentials) redactResponse(resp receipt.Response) receipt.Response {
	if redacted := []byte(c.redact(string(resp.Body))); !bytes.Equal(redacted, resp.Body) {
		resp.Body = redacted
	}

	resp.Header = resp.Header.Clone()
	for name, values := range resp.Header {
		if name == "Content-Type" { // It may look like a path, as application/graphql does.
			continue
		}
		for i, value := range values {
			values[i] = c.redact(value)

			// gRPC sends binary headers in base64, and repeats its message in one of them.
			binary, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(value, "="))
			if redacted := c.redact(string(binary)); strings.HasSuffix(name, "-Bin") && err == nil && redacted != string(binary) {
				values[i] = base64.RawStdEncoding.EncodeToString([]byte(redacted))
			}
		}
	}
	return resp
}

// redactedError replaces the text of an error, and keeps what it proves.
type redactedError struct {
	text string
	err  error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.err }
