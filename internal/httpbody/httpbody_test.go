package httpbody_test

import (
	"encoding/binary"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpbody"
)

const form = "application/x-www-form-urlencoded"

func awsFrame(messageType string) string {
	header := "\x0d:message-type\x07\x00" + string(rune(len(messageType))) + messageType
	frame := binary.BigEndian.AppendUint32(nil, uint32(12+len(header)+4))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	return string(frame) + "crc1" + header + "crc2"
}

func TestStreamError(t *testing.T) {
	const aws, events = "application/vnd.amazon.eventstream", "text/event-stream; charset=utf-8"
	for _, row := range []struct {
		contentType, body string
		fails             bool
	}{
		{aws, awsFrame("event") + awsFrame("event"), false},
		{aws, awsFrame("event") + awsFrame("exception"), true},
		{aws, awsFrame("event")[:20], true},
		{events, "data: {\"text\":\"event: error\"}\n\n", false},
		{events, "event: error\r\ndata: x\r\n\r\n: ping\r\n\r\n: ping\r\n\r\n", true},
		{events, "data: {\ndata: \"error\": 1}", true},
		{"application/json-seq", "\x1e{}\n\x1e{\"error\":\"x\"}\n", true},
		{"application/json", `{"error":"no stream"}`, false},
	} {
		err := httpbody.StreamError(http.Header{"Content-Type": {row.contentType}}, []byte(row.body))
		require.Equal(t, row.fails, err != nil, "%q: %v", row.body, err)
	}
}

// No body makes a function panic. A field that was cut out is gone, and can be put back.
func FuzzBody(f *testing.F) {
	f.Add("application/json", `{"a":[1,{"b":2}], "token":"x"}`)
	f.Add(form, "a=1&token=x")
	f.Add("application/connect+json", "\x02\x00\x00\x00\x02{}")
	f.Add("application/vnd.amazon.eventstream", awsFrame("error"))
	f.Add("text/event-stream", "event: error\n\n")
	f.Fuzz(func(t *testing.T, contentType, text string) {
		body := []byte(text)
		header := http.Header{"Content-Type": {contentType}}
		_ = httpbody.StreamError(header, body)
		_ = httpbody.Message(body)
		rest, fields := httpbody.Cut(contentType, body, []string{"token"})
		_, again := httpbody.Cut(contentType, rest, []string{"token"})
		require.Empty(t, again)
		if len(fields) > 0 && contentType == "application/json" && json.Valid(body) {
			require.True(t, httpbody.MayHaveField(header, body, "token"))
			isComparable := httpbody.Equal(contentType, body, contentType, body)
			require.Equal(t, isComparable, httpbody.Equal(contentType, body, contentType, httpbody.Put(rest, fields)))
		}
	})
}

// Logs store hashes of these texts, and of the bytes where there is none.
func TestCanonicalJSON(t *testing.T) {
	inLists := func(n int, value string) string { return strings.Repeat("[", n) + value + strings.Repeat("]", n) }
	for body, want := range map[string]string{
		` {"b":[1.0,1e400,null], "\u0061":"\ud83d\ude00\ufffd", "c":{}}`: "{1:a=7:😀\ufffd,1:b=[1.0,1e400,null],1:c={}}",
		inLists(100, "1"):    inLists(100, "1"),
		inLists(101, ""):     inLists(101, ""),
		inLists(101, "1"):    "",
		inLists(102, ""):     "",
		`{"a":1,"\u0061":1}`: "",
		`"\ud800"`:           "",
		"\"\xff\"":           "",
		`{} {}`:              "",
	} {
		text, ok := httpbody.Canonical("application/json", []byte(body))
		require.Equal(t, want != "", ok, body)
		if ok {
			require.Equal(t, "[16:application/json,{},"+want+"]", text)
		}
	}
}
