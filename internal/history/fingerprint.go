package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
)

// Hashes stand in for the path, the headers and the body of an erased request. The digest alone
// won't do: two DELETEs have the same empty body, and one JSON value has many spellings.
//
// Logs store them, so the way in which they are computed must never change.
type Hashes struct {
	// Head covers the method, the target, the path and the headers, exactly. SQL's enqueue compares
	// it along with the digest, and PostgreSQL computes it in the function enqueue_request.
	Head string
	// Fingerprint covers all that [Diff] compares, however the body is spelled.
	Fingerprint string
}

func headHash(in intent.Intent) string {
	lines := []string{firstLine(docVersion, in)}
	for name, values := range in.Header {
		for _, value := range values {
			lines = append(lines, strings.ToLower(name)+": "+value)
		}
	}
	slices.Sort(lines)
	return intent.Digest([]byte(strings.Join(lines, "\n")))
}

func fingerprint(in intent.Intent) string {
	header := headers.Canonical(in.Header)
	body, isCanonical := httpbody.Canonical(header.Get("Content-Type"), in.Payload)
	if isCanonical {
		delete(header, "Content-Type") // It is part of body, without a multipart boundary.
	} else {
		body = string(in.Payload)
	}

	var b strings.Builder
	b.WriteString(firstLine(docVersion, in) + "\n")
	writeHeader(&b, "", header)
	fmt.Fprintf(&b, "\n%t\n%s", isCanonical, body)
	return intent.Digest([]byte(b.String()))
}

// ErasedHead returns how the recorded form of a request begins once it is erased.
func ErasedHead(in intent.Intent) string {
	return erasedHead(in, headHash(in))
}

func erasedHead(in intent.Intent, hash string) string {
	in.Path = ""
	return firstLine(erasedVersion, in) + "\n" + docField + docHead + ": " + hash + "\n"
}

// Diff is like the function [Diff], and also works if the recorded request is erased.
func (r Request) Diff(now intent.Intent) string {
	switch {
	case r.Erased == nil, r.Target != now.Target, r.Method != now.Method:
		return Diff(r.Intent, now)
	case r.Erased.Fingerprint == fingerprint(now):
		return ""
	case r.Erased.Head == headHash(now):
		return "the body"
	}
	return "the path, a header or the body"
}
