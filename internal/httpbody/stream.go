package httpbody

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

const (
	eventStream    = "text/event-stream"
	awsEventStream = "application/vnd.amazon.eventstream"
)

var jsonLines = []string{"application/x-ndjson", "application/jsonl", "application/json-seq"}

// IsStream reports whether responses of a Content-Type are meant to be read as they arrive.
func IsStream(contentType string) bool {
	media := MediaType(contentType)
	return IsFramed(media) || media == eventStream || slices.Contains(jsonLines, media)
}

// IsFramed reports whether a Content-Type is a stream of binary frames: gRPC, Connect or an AWS
// event stream. Such a response has status 200 even if the call failed, and its last frame can only
// be found by reading from the start.
func IsFramed(contentType string) bool {
	media := MediaType(contentType)
	return strings.HasPrefix(media, "application/grpc") || strings.HasPrefix(media, "application/connect+") || media == awsEventStream
}

// RPCError is the failure that a gRPC or Connect call ended with.
type RPCError struct {
	Code    string // the name that Connect uses, such as resource_exhausted
	Message string
}

func (e *RPCError) Error() string {
	return strings.TrimSuffix("RPC error "+e.Code+": "+e.Message, ": ")
}

// rpcCodes maps gRPC's status codes to their names.
var rpcCodes = map[string]string{
	"1": "canceled", "2": "unknown", "3": "invalid_argument", "4": "deadline_exceeded", "5": "not_found", "6": "already_exists",
	"7": "permission_denied", "8": "resource_exhausted", "9": "failed_precondition", "10": "aborted", "11": "out_of_range",
	"12": "unimplemented", "13": "internal", "14": "unavailable", "15": "data_loss", "16": "unauthenticated",
}

var errNoStatus = errors.New("the stream ended without a status")

// StreamError returns the error with which a stream ended. It returns nil if the stream ended
// normally, or if the response isn't a stream. header must include the trailers. For a stream that
// isn't framed, body may be just the tail.
func StreamError(header http.Header, body []byte) error {
	switch media := MediaType(header.Get("Content-Type")); {
	case strings.HasPrefix(media, "application/grpc"):
		return grpcError(header)
	case strings.HasPrefix(media, "application/connect+"):
		return connectError(body)
	case media == awsEventStream:
		return awsError(body)
	case media == eventStream:
		return eventError(body)
	case slices.Contains(jsonLines, media):
		body = bytes.TrimSpace(body)
		return jsonError(bytes.TrimPrefix(body[bytes.LastIndexByte(body, '\n')+1:], []byte("\x1e")))
	}
	return nil
}

func grpcError(header http.Header) error {
	switch status := header.Get("Grpc-Status"); {
	case status == "0":
		return nil
	case rpcCodes[status] != "":
		return &RPCError{rpcCodes[status], header.Get("Grpc-Message")}
	}
	return errNoStatus
}

// connectError returns the error in the final message of a Connect stream. Each message is preceded
// by one byte of flags and four bytes of length.
func connectError(body []byte) error {
	const (
		headSize   = 5
		compressed = 1 // flag
		last       = 2 // flag
		maxSize    = 1 << 20
	)

	for len(body) >= headSize {
		flags := body[0]
		size := int64(binary.BigEndian.Uint32(body[1:]))
		body = body[headSize:]
		if int64(len(body)) < size {
			break
		}

		var message io.Reader = bytes.NewReader(body[:size])
		body = body[size:]
		if flags&last == 0 {
			continue
		}
		if flags&compressed != 0 {
			unpacked, err := gzip.NewReader(message)
			if err != nil {
				break
			}
			message = io.LimitReader(unpacked, maxSize)
		}

		var end struct{ Error *RPCError }
		if json.NewDecoder(message).Decode(&end) != nil {
			break
		}
		if end.Error == nil {
			return nil
		}
		return end.Error
	}
	return errNoStatus
}

// awsError looks for a frame whose header :message-type is exception or error.
//
// https://smithy.io/2.0/aws/amazon-eventstream.html
func awsError(body []byte) error {
	const preludeSize = 12
	for len(body) > 0 {
		if len(body) < preludeSize {
			return io.ErrUnexpectedEOF
		}
		size := int64(binary.BigEndian.Uint32(body))
		headersEnd := preludeSize + int64(binary.BigEndian.Uint32(body[4:]))
		if size < headersEnd || size > int64(len(body)) {
			return io.ErrUnexpectedEOF
		}

		for _, failure := range []string{":message-type\x07\x00\x09exception", ":message-type\x07\x00\x05error"} {
			if bytes.Contains(body[preludeSize:headersEnd], []byte(failure)) {
				return errors.New("the stream ended in an error")
			}
		}
		body = body[size:]
	}
	return nil
}

// eventError looks at the last two events of a text/event-stream, because many services send
// a closing event such as [DONE] even after an error.
func eventError(body []byte) error {
	var last [2]event
	var events EventScanner
	note := func(e event) { last = [2]event{last[1], e} }
	events.scan(body, note)
	events.scan([]byte("\n\n"), note) // An error counts even if its event is incomplete.

	for _, e := range last {
		if err := jsonError(e.data); err != nil {
			return err
		}
		if e.name == "error" {
			return endedInError(e.data)
		}
	}
	return nil
}

// jsonError returns an error if a stream's item is a JSON object with a field "error".
func jsonError(item []byte) error {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(item, &object) // Anything but an object isn't an error.
	if slices.Contains([]string{"", "null", "false", `""`}, string(object["error"])) {
		return nil
	}
	return endedInError(item)
}

func endedInError(item []byte) error {
	if text := Message(item); text != "" {
		return fmt.Errorf("the stream ended in an error: %.200s", text)
	}
	return errors.New("the stream ended in an error")
}

type event struct {
	name string
	data []byte
}

// EventScanner splits a text/event-stream into events as its bytes arrive.
type EventScanner struct {
	line    []byte
	current event
}

// Find consumes p, and reports whether it completes an event whose name or data is one of words.
func (s *EventScanner) Find(p []byte, words ...string) (found bool) {
	s.scan(p, func(e event) {
		found = found || slices.Contains(words, e.name) || slices.Contains(words, string(e.data))
	})
	return found
}

func (s *EventScanner) scan(p []byte, emit func(event)) {
	const maxSize = 64 << 10 // Longer lines and event data are truncated.
	for line := range bytes.Lines(p) {
		s.line = append(s.line, line[:min(len(line), maxSize-len(s.line))]...)
		if line[len(line)-1] != '\n' {
			return
		}

		text := bytes.TrimRight(s.line, "\r\n")
		name, value, _ := bytes.Cut(text, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch {
		case string(name) == "event":
			s.current.name = string(value)
		case string(name) == "data" && len(s.current.data) < maxSize:
			s.current.data = append(s.current.data, value...)
		case len(text) == 0 && (s.current.name != "" || s.current.data != nil):
			emit(s.current)
			s.current = event{}
		}
		s.line = s.line[:0]
	}
}
