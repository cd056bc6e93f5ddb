package httpcall

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// streams reports whether responses of a media type are read as they arrive.
func streams(media string) bool {
	if isRPC(media) {
		return true
	}
	media, _, _ = strings.Cut(media, ";")
	switch strings.ToLower(strings.TrimSpace(media)) {
	case "text/event-stream", "application/x-ndjson", "application/jsonl", "application/json-seq", "application/vnd.amazon.eventstream":
		return true
	}
	return false
}

// lastEvent finds the final event of a text/event-stream, whose name or data equals word.
type lastEvent struct {
	word  string
	line  []byte
	match bool
	found bool
}

// scan reports whether p has the end of that event.
func (e *lastEvent) scan(p []byte) (now bool) {
	for _, c := range p {
		if c != '\n' {
			if len(e.line) <= len(e.word)+len("event: \r") {
				e.line = append(e.line, c)
			}
			continue
		}
		line := strings.TrimSuffix(string(e.line), "\r")
		e.line = e.line[:0]
		name, value, _ := strings.Cut(line, ":")
		switch {
		case line == "" && e.match && !e.found:
			e.found, now = true, true
		case (name == "event" || name == "data") && strings.TrimPrefix(value, " ") == e.word:
			e.match = true
		}
	}
	return now
}

// isRPC reports whether a media type is that of gRPC or of a Connect stream. Such
// responses always have status 200, and report the outcome at their end.
func isRPC(media string) bool {
	return strings.HasPrefix(media, "application/grpc") || strings.HasPrefix(media, "application/connect+")
}

// rpcStatus returns the HTTP status that corresponds to the outcome of an RPC, or 502
// if the response is truncated.
func rpcStatus(a receipt.Response) (status int, is bool) {
	media := a.Header.Get("Content-Type")
	if !isRPC(media) || a.Code != http.StatusOK {
		return 0, false
	}
	if strings.HasPrefix(media, "application/connect+") {
		return connectStatus(a.Body), true
	}
	code := a.Header.Get("Grpc-Status")
	if status, ok := rpcCodes[code]; ok {
		return status, true
	}
	return http.StatusBadGateway, true
}

// rpcCodes maps gRPC codes, by number and by Connect name, to HTTP statuses.
var rpcCodes = map[string]int{
	"0": 200,
	"1": 499, "canceled": 499,
	"2": 500, "unknown": 500,
	"3": 400, "invalid_argument": 400,
	"4": 504, "deadline_exceeded": 504,
	"5": 404, "not_found": 404,
	"6": 409, "already_exists": 409,
	"7": 403, "permission_denied": 403,
	"8": 429, "resource_exhausted": 429,
	"9": 400, "failed_precondition": 400,
	"10": 409, "aborted": 409,
	"11": 400, "out_of_range": 400,
	"12": 501, "unimplemented": 501,
	"13": 500, "internal": 500,
	"14": 503, "unavailable": 503,
	"15": 500, "data_loss": 500,
	"16": 401, "unauthenticated": 401,
}

// connectStatus reads the last message of a Connect stream, which a flag marks.
func connectStatus(body []byte) int {
	const compressed, last = 1, 2
	for len(body) >= 5 {
		flags, size := body[0], int64(binary.BigEndian.Uint32(body[1:]))
		if body = body[5:]; int64(len(body)) < size {
			break
		}
		message := body[:size]
		body = body[size:]
		if flags&last == 0 {
			continue
		}
		if flags&compressed != 0 {
			message = unzip(message)
		}
		var end struct {
			Error *struct {
				Code string `json:"code"`
			} `json:"error"`
		}
		if json.Unmarshal(message, &end) != nil {
			break
		}
		if end.Error == nil {
			return http.StatusOK
		}
		if status, ok := rpcCodes[end.Error.Code]; ok {
			return status
		}
		return http.StatusInternalServerError
	}
	return http.StatusBadGateway
}

// decoded decompresses a gzip body for the receipt. A client that requested gzip still
// gets the original.
func decoded(a receipt.Response) receipt.Response {
	if a.Header.Get("Content-Encoding") != "gzip" {
		return a
	}
	if plain := unzip(a.Body); plain != nil {
		a.Header, a.Body = a.Header.Clone(), plain
		a.Header.Del("Content-Encoding")
		a.Header.Del("Content-Length")
	}
	return a
}

// unzip returns nil if body is not gzip or unpacks to more than maxRead bytes.
func unzip(body []byte) []byte {
	z, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil
	}
	plain, err := io.ReadAll(io.LimitReader(z, maxRead+1))
	if err != nil || len(plain) > maxRead {
		return nil
	}
	return plain
}
