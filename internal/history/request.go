package history

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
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
// The first line holds the format version, the method, the target and the path. An empty value
// is written as "-". The next lines are headers. Those with a "~" are sent, but ignored when
// two requests are compared. The lines that start with "intentlog-" hold the [Terms] and the
// other fields. The body follows after an empty line. It is unchanged if it is UTF-8 without NUL.
// Otherwise it is in standard base64, and there is a line "intentlog-body: base64".
//
// An erased request has the version 2, so that a program that doesn't know about erasing can't take
// it for a request without a body. It has no path, headers or body, and its first lines are [Hashes].
type Request struct {
	intent.Intent
	Terms Terms
	Also  http.Header // headers that are sent, but ignored when requests are compared
	Trace string      // W3C traceparent of the call that recorded the action; Encode drops an invalid one

	// Missing names the secrets that were removed from the request before it was recorded: NAME
	// for a header, ?NAME for a query parameter, and body:NAME for a field of the body.
	Missing []string

	// FromSDK reports that a program's HTTP client made the request, and expects a response whenever
	// it makes it again.
	FromSDK bool
	// Wrapped reports that it did so through Worker.Wrap, so that recovery must never send it.
	Wrapped bool

	// Erased is nil unless the request is erased. PayloadOmitted is then set too, so that the
	// Intent can't be sent.
	Erased *Hashes
}

var (
	// ErrMalformed reports an event that has an invalid format, or is not valid at its
	// position in the history.
	ErrMalformed = errors.New("malformed event")
	// ErrUnsupported reports an event of an unknown type or format version. A newer
	// version of the library wrote it, and can continue the job. The job is not damaged, so
	// an error never matches both this and [ErrMalformed].
	ErrUnsupported = errors.New("written by a newer version of intentlog (upgrade this program to read it)")
)

const (
	docMagic   = "intentlog/"
	docVersion = "1"
	docField   = "intentlog-"
	docTrace   = "trace"
	docMissing = "missing"
	docExpires = "expires" // in Unix milliseconds
	docSDK     = "sdk"
	also       = "~"

	// wrappedMark is how Wrapped is recorded: among the missing secrets, as a header that no request
	// can have. A release that doesn't know the mark therefore can't send the request either.
	wrappedMark = "@wrapped"

	erasedVersion  = "2"
	docHead        = "head"
	docFingerprint = "fingerprint"
)

// Encode encodes the request as the detail of ACTION_REQUESTED.
func (r Request) Encode() (string, error) {
	fields := r.Terms.fields()
	missing := r.Missing
	if r.Wrapped {
		missing = append(slices.Clip(missing), wrappedMark)
	}
	if len(missing) > 0 {
		fields = append(fields, [2]string{docMissing, strings.Join(missing, " ")})
	}
	if r.FromSDK && len(missing) == 0 && len(r.Also) == 0 { // Only an SDK's request has either.
		fields = append(fields, [2]string{docSDK, "yes"})
	}
	if !r.Expires.IsZero() {
		fields = append(fields, [2]string{docExpires, strconv.FormatInt(r.Expires.UnixMilli(), 10)})
	}
	if traceparent.MatchString(r.Trace) {
		fields = append(fields, [2]string{docTrace, r.Trace})
	}
	if r.Erased != nil { // The rest was checked when it was recorded, by the rules of that time.
		return r.encodeErased(fields), nil
	}
	if err := r.check(fields); err != nil {
		return "", err
	}

	plain := readable(r.Payload)
	needsHead := r.Target != "" || len(fields) > 0 || bytes.HasPrefix(r.Payload, []byte(docMagic))
	if plain && !needsHead {
		return string(r.Payload), nil
	}

	var b strings.Builder
	b.Grow(len(r.Payload) + 256)
	b.WriteString(firstLine(docVersion, r.Intent))
	b.WriteByte('\n')
	writeHeader(&b, "", r.Header)
	writeHeader(&b, also, r.Also)
	writeFields(&b, fields)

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

func (r Request) encodeErased(fields [][2]string) string {
	var b strings.Builder
	b.WriteString(erasedHead(r.Intent, r.Erased.Head))
	writeFields(&b, slices.Insert(fields, 0, [2]string{docFingerprint, r.Erased.Fingerprint}))
	b.WriteByte('\n')
	return b.String()
}

func firstLine(version string, in intent.Intent) string {
	return docMagic + version + " " + cmp.Or(in.Method, "-") + " " + cmp.Or(in.Target, "-") + " " + cmp.Or(in.Path, "-")
}

func writeFields(b *strings.Builder, fields [][2]string) {
	for _, f := range fields {
		b.WriteString(docField + f[0] + ": " + f[1] + "\n")
	}
}

// check validates everything that Encode writes: the intent, the other headers, and the
// terms.
func (r Request) check(fields [][2]string) error {
	err := r.Intent.Check()
	if err == nil && len(r.Also) > 0 {
		err = r.AsSent().Check()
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

// AsSent returns the intent with all its headers, significant or not.
func (r Request) AsSent() intent.Intent {
	in := r.Intent
	if len(r.Also) > 0 {
		in.Header = r.Also.Clone()
		maps.Copy(in.Header, r.Header)
	}
	return in
}

func writeHeader(b *strings.Builder, prefix string, h http.Header) {
	if len(h) == 0 {
		return
	}
	h = headers.Canonical(h)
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

// ParseRequest decodes the result of [Request.Encode]. The result shares no memory with detail,
// because even its path or its target would keep all of detail in memory.
func ParseRequest(action, detail string) (Request, error) {
	r, body, err := readRequest(action, detail)
	if err == nil {
		r.Payload = []byte(body)
	}
	return r, err
}

// readRequest is like ParseRequest, but returns the payload separately, and copies it only if it is
// encoded.
func readRequest(action, detail string) (Request, string, error) {
	n := headLength(detail)
	r, body, err := parseRequest(strings.Clone(detail[:n]), detail[n:])
	r.Action = action

	// Check only the syntax. Intent.Check would apply today's rules for credentials to an old
	// request.
	for _, h := range []http.Header{r.Header, r.Also} {
		if err == nil {
			err = headers.Check(r.Method, r.Path, h)
		}
	}

	switch {
	case errors.Is(err, ErrUnsupported):
		return Request{}, "", fmt.Errorf("request of action %q: %w", action, err)
	case err != nil:
	case len(body) > intent.MaxPayload:
		err = fmt.Errorf("payload has %d bytes, at most %d", len(body), intent.MaxPayload)
	case r.Target != "":
		err = ids.Check("target", r.Target, ids.Max)
	case r.Method != "" || r.Path != "" || len(r.AsSent().Header) > 0:
		err = errors.New("target is empty")
	}
	if err != nil {
		return Request{}, "", fmt.Errorf("%w: request of action %q: %w", ErrMalformed, action, err)
	}
	return r, body, nil
}

// targetOf returns a copy of the target of a recorded request, without decoding the rest.
func targetOf(detail string) string {
	line, ok := strings.CutPrefix(detail, docMagic+docVersion+" ")
	if !ok {
		line, ok = strings.CutPrefix(detail, docMagic+erasedVersion+" ")
	}
	if !ok {
		return ""
	}
	_, line, _ = strings.Cut(line, " ")
	target, _, _ := strings.Cut(line, " ")
	if target == "-" {
		return ""
	}
	return strings.Clone(target)
}

// headLength returns the number of bytes that precede the body in a recorded request.
func headLength(detail string) int {
	if !strings.HasPrefix(detail, docMagic) {
		return 0
	}
	_, body, _ := strings.Cut(detail, "\n\n")
	return len(detail) - len(body)
}

// parseRequest decodes the two parts of a request. It returns tail as the body if possible.
func parseRequest(head, tail string) (r Request, body string, err error) {
	rest, ok := strings.CutPrefix(head, docMagic)
	if !ok {
		return r, tail, nil
	}

	// Nothing but the version number is known about a newer format, not even what ends it.
	version := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
	isErased := version == erasedVersion && strings.Contains(rest, "\n"+docField+docFingerprint+": ")
	if version != "" && version != docVersion && !isErased {
		return r, "", fmt.Errorf("%w: document version %.20q", ErrUnsupported, version)
	}

	line, rest, ok := strings.Cut(rest, "\n")
	words := strings.SplitN(line, " ", 4)
	if !ok || len(words) != 4 || version == "" || words[0] != version {
		return r, "", fmt.Errorf("invalid first line %.80q", line)
	}
	for i, to := range []*string{&r.Method, &r.Target, &r.Path} {
		if words[i+1] != "-" {
			*to = words[i+1]
		}
	}

	if isErased {
		r.Erased = &Hashes{}
		r.PayloadOmitted = true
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
			if traceparent.MatchString(value) {
				r.Trace = value
			}
		case strings.HasPrefix(name, docField) && strings.ContainsFunc(value, unicode.IsControl):
			return r, "", fmt.Errorf("%.80q: value has a control character", name)
		case name == docField+docHead && r.Erased != nil:
			r.Erased.Head = value
		case name == docField+docFingerprint && r.Erased != nil:
			r.Erased.Fingerprint = value
		case name == docField+docMissing:
			names := strings.Fields(value)
			r.FromSDK = true
			r.Wrapped = slices.Contains(names, wrappedMark)
			r.Missing = slices.DeleteFunc(names, func(name string) bool { return name == wrappedMark })
		case name == docField+docSDK:
			r.FromSDK = true
		case name == docField+docExpires:
			ms, err := strconv.ParseInt(value, 10, 64)
			if err != nil || ms < 0 || time.UnixMilli(ms).UTC().Year() > 9999 {
				return r, "", fmt.Errorf("%s: invalid time %.40q", name, value)
			}
			r.Expires = time.UnixMilli(ms)
		case strings.HasPrefix(name, docField):
			if err := r.Terms.parse(name[len(docField):], value); err != nil {
				return r, "", err
			}
		case strings.HasPrefix(name, also):
			r.FromSDK = true
			r.Also = add(r.Also, name[len(also):], value)
		default:
			r.Header = add(r.Header, name, value)
		}
	}

	if !encoded {
		return r, tail, nil
	}
	raw, err := base64.StdEncoding.Strict().DecodeString(tail)
	return r, string(raw), err
}

// traceparent matches version 00 of W3C Trace Context.
var traceparent = regexp.MustCompile(`^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// Diff compares two intents. It returns an empty string if they are the same request, or else
// the name of the first part that differs, for an error message. Expires is ignored.
func Diff(saved, now intent.Intent) string {
	switch {
	case saved.Target != now.Target:
		return "the target"
	case saved.Method != now.Method:
		return "the method"
	case saved.Path != now.Path:
		return "the path"
	}

	a := headers.Canonical(saved.Header)
	b := headers.Canonical(now.Header)
	if !bytes.Equal(saved.Payload, now.Payload) {
		if !httpbody.Equal(a.Get("Content-Type"), saved.Payload, b.Get("Content-Type"), now.Payload) {
			if field := httpbody.DifferentField(a.Get("Content-Type"), saved.Payload, b.Get("Content-Type"), now.Payload); field != "" {
				return fmt.Sprintf("the body's %.200q", field)
			}
			return "the body"
		}
		b["Content-Type"] = a["Content-Type"] // the boundary of a multipart body may differ
	}
	for _, name := range slices.Concat(names(a), names(b)) {
		if !slices.Equal(a[name], b[name]) {
			return "the header " + name
		}
	}
	return ""
}

func names(h http.Header) []string { return slices.Sorted(maps.Keys(h)) }

func add(h http.Header, name, value string) http.Header {
	if h == nil {
		h = http.Header{}
	}
	h[name] = append(h[name], value)
	return h
}
