package detail

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Request is a recorded intent, the detail of ACTION_REQUESTED.
//
// If there is no target and there are no terms, a payload that is text is recorded as is.
// Everything else is recorded as a document:
//
//	intentlog/1 POST payments /v1/charges
//	Content-Type: application/json
//	~Accept: application/json
//	intentlog-key-ttl: 24h0m0s
//
//	{"amount":1299}
//
// The first line has the format version, the method, the target and the path. An empty value
// is written as "-". The next lines are headers. Those with a "~" are sent, but ignored when
// two requests are compared. The lines that start with "intentlog-" are the [Terms]. The body
// follows after an empty line. It is unchanged if it is UTF-8 without NUL. Otherwise it is in
// standard base64, and there is a line "intentlog-body: base64".
type Request struct {
	intent.Intent
	Terms Terms
	Also  http.Header // headers that are sent, but ignored when requests are compared
	Trace string      // W3C traceparent of the call that recorded the action; Encode drops an invalid one
}

// Terms are the guarantees of the service's contract when the intent was recorded. A later
// contract can weaken them for this intent, but never strengthen them.
type Terms struct {
	Key       string        // idempotency key; empty if it is the action ID
	KeyHeader string        // request header for the key; empty for Idempotency-Key
	KeyTTL    time.Duration // how long the service deduplicates by key
	Margin    time.Duration // subtracted from KeyTTL
	Replays   bool          // a repeated request gets the response of the first one
	Settles   time.Duration // time after which a missing effect never appears
	// Repeatable reports whether the request can be repeated without a second effect.
	Repeatable bool
	Missing    []string // headers with the client's credentials, which are not recorded
}

var (
	// ErrMalformed reports an event that has an invalid format, or is not valid at its
	// position in the history.
	ErrMalformed = errors.New("malformed event")
	// ErrUnsupported reports an event of an unknown type or format version. A later
	// version of the library wrote it, and can continue the job.
	ErrUnsupported = errors.New("unsupported event")
)

const (
	docMagic   = "intentlog/"
	docVersion = "1"
	docField   = "intentlog-"
	docTrace   = "trace"
	also       = "~"
)

// Encode encodes the request as the detail of ACTION_REQUESTED.
func (r Request) Encode() (string, error) {
	fields := r.Terms.fields()
	if err := r.check(fields); err != nil {
		return "", err
	}
	if r.Terms.Key != "" {
		if err := CheckKey(r.Terms.Key); err != nil {
			return "", fmt.Errorf("%w %q: %w", intent.ErrInvalid, r.Action, err)
		}
	}
	plain := readable(r.Payload)
	if isTraceparent(r.Trace) {
		fields = append(fields, [2]string{docTrace, r.Trace})
	}
	for _, f := range fields {
		if strings.ContainsAny(f[1], "\n\r\x00") {
			return "", fmt.Errorf("%w %q: contract has an invalid %s: %.80q", intent.ErrInvalid, r.Action, f[0], f[1])
		}
	}
	if r.Target == "" && len(fields) == 0 && plain && !bytes.HasPrefix(r.Payload, []byte(docMagic)) {
		return string(r.Payload), nil
	}
	var b strings.Builder
	b.Grow(len(r.Payload) + 256)
	for i, word := range []string{docMagic + docVersion, r.Method, r.Target, r.Path} {
		if i > 0 {
			b.WriteByte(' ')
		}
		if word == "" {
			word = "-"
		}
		b.WriteString(word)
	}
	b.WriteByte('\n')
	writeHeader(&b, "", r.Header)
	writeHeader(&b, also, r.Also)
	for _, f := range fields {
		b.WriteString(docField + f[0] + ": " + f[1] + "\n")
	}
	if plain {
		b.WriteByte('\n')
		b.Write(r.Payload)
	} else {
		b.WriteString(docField + "body: base64\n\n")
		b.WriteString(base64.StdEncoding.EncodeToString(r.Payload))
	}
	if b.Len() > store.MaxDetail {
		return "", fmt.Errorf("%w %q: request has %d bytes when recorded, at most %d", intent.ErrInvalid, r.Action, b.Len(), store.MaxDetail)
	}
	return b.String(), nil
}

// check validates everything that Encode writes: the intent, the other headers, and the
// terms.
func (r Request) check(fields [][2]string) error {
	err := r.Intent.Check()
	if err == nil && len(r.Also) > 0 {
		err = intent.Intent{Action: r.Action, Target: r.Target, Header: r.Also}.Check()
	}
	if err != nil {
		return err
	}
	for _, f := range fields {
		err := new(Terms).parse(f[0], f[1])
		if err == nil && strings.ContainsFunc(f[1], unicode.IsControl) {
			err = errors.New("value has a control character")
		}
		if err != nil {
			return fmt.Errorf("%w %q: %s%s: %w", intent.ErrInvalid, r.Action, docField, f[0], err)
		}
	}
	return nil
}

func writeHeader(b *strings.Builder, prefix string, h http.Header) {
	if len(h) == 0 {
		return
	}
	h = canonical(h)
	for _, name := range names(h) {
		for _, value := range h[name] {
			b.WriteString(prefix)
			b.WriteString(name)
			b.WriteString(": ")
			b.WriteString(value)
			b.WriteByte('\n')
		}
	}
}

// readable reports whether a payload can be recorded as text.
func readable(payload []byte) bool {
	return utf8.Valid(payload) && bytes.IndexByte(payload, 0) < 0
}

// ParseRequest decodes the result of [Request.Encode]. The payload is a copy.
func ParseRequest(action, detail string) (Request, error) {
	r, body, err := parseRequest(detail, true)
	r.Action, r.Payload = action, []byte(body)
	// Intent.Check would apply the current rules for credentials to an old request.
	for _, h := range []http.Header{r.Header, r.Also} {
		if err == nil {
			err = headers.Check(r.Method, r.Path, h)
		}
	}
	switch {
	case err != nil:
	case len(body) > intent.MaxPayload:
		err = fmt.Errorf("payload has %d bytes, at most %d", len(body), intent.MaxPayload)
	case r.Target != "":
		err = ids.Check("target", r.Target, ids.Max)
	case r.Method != "" || r.Path != "" || len(r.Header) > 0:
		err = errors.New("target is empty")
	}
	if err != nil {
		return Request{}, fmt.Errorf("%w: request of action %q: %w", ErrMalformed, action, err)
	}
	return r, nil
}

// Body returns the payload of a recorded request. It copies only to decode base64.
func Body(detail string) (string, error) {
	_, body, err := parseRequest(detail, false)
	return body, err
}

// Target returns the target of a recorded request without copying it.
func Target(detail string) string {
	line, ok := strings.CutPrefix(detail, docMagic+docVersion+" ")
	if !ok {
		return ""
	}
	_, line, _ = strings.Cut(line, " ")
	target, _, _ := strings.Cut(line, " ")
	if target == "-" {
		return ""
	}
	return target
}

// parseRequest decodes a request. The body is a substring of detail if possible. If whole is
// false, it skips the headers.
func parseRequest(detail string, whole bool) (r Request, body string, err error) {
	rest, ok := strings.CutPrefix(detail, docMagic)
	if !ok {
		return r, detail, nil
	}
	line, rest, ok := strings.Cut(rest, "\n")
	words := strings.SplitN(line, " ", 4)
	if words[0] != docVersion {
		return r, "", fmt.Errorf("%w: document version %.20q", ErrUnsupported, words[0])
	}
	if !ok || len(words) != 4 {
		return r, "", fmt.Errorf("invalid first line %.80q", line)
	}
	for i, to := range []*string{&r.Method, &r.Target, &r.Path} {
		if words[i+1] != "-" {
			*to = words[i+1]
		}
	}
	encoded := false
	for {
		line, rest, ok = strings.Cut(rest, "\n")
		if !ok {
			return r, "", errors.New("empty line before the body is missing")
		}
		if line == "" {
			break
		}
		name, value, ok := strings.Cut(line, ": ")
		if !ok {
			return r, "", fmt.Errorf("invalid header line %.80q", line)
		}
		switch {
		case name == docField+"body" && value == "base64":
			encoded = true
		case name == docField+"body":
			return r, "", fmt.Errorf("%w: body encoding %.20q", ErrUnsupported, value)
		case name == docField+docTrace:
			if isTraceparent(value) {
				r.Trace = value
			}
		case strings.HasPrefix(name, docField):
			if err := r.Terms.parse(name[len(docField):], value); err != nil {
				return r, "", err
			}
		case !whole:
		case strings.HasPrefix(name, also):
			r.Also = add(r.Also, name[len(also):], value)
		default:
			r.Header = add(r.Header, name, value)
		}
	}
	if !encoded {
		return r, rest, nil
	}
	raw, err := base64.StdEncoding.Strict().DecodeString(rest)
	return r, string(raw), err
}

// isTraceparent reports whether text is a traceparent of version 00 of W3C Trace Context.
func isTraceparent(text string) bool {
	const form = "00-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx"
	if len(text) != len(form) {
		return false
	}
	for i := range len(form) {
		hex := '0' <= text[i] && text[i] <= '9' || 'a' <= text[i] && text[i] <= 'f'
		if form[i] == 'x' && !hex || form[i] != 'x' && text[i] != form[i] {
			return false
		}
	}
	return true
}

func add(h http.Header, name, value string) http.Header {
	if h == nil {
		h = http.Header{}
	}
	h[name] = append(h[name], value)
	return h
}
