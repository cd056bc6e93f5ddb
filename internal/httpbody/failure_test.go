package httpbody_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpbody"
)

// A byte order mark never changes whether a body looks like a failure, and no body causes a panic.
func FuzzFailure(f *testing.F) {
	f.Add(`{"data":{"id":-1,"errors":[{}]},"status":"card_declined"}`, "data.id", `{"method":"a","params":[]}`)
	f.Add(`<r ok="0"><Errors><e/><e>a</e></Errors></r>`, "", `<a b="failed"/>`)
	f.Add("\xff\xfe<\x00p", "0", "run[state]=failed")
	f.Fuzz(func(t *testing.T, body, reference, sent string) {
		req := httpbody.Request{Path: "/reject?" + sent, Body: []byte(sent)}
		_ = httpbody.IsPage("", []byte(body))
		sign, found := httpbody.Failure([]byte(body), reference, req)
		require.Equal(t, found, sign.Text != "")

		if json.Valid([]byte(body)) {
			again, _ := httpbody.Failure(httpbody.WithoutBOM([]byte("\ufeff"+body)), reference, req)
			require.Equal(t, sign.Text, again.Text)
		}
	})
}

// BenchmarkFailureInEcho judges a response that repeats a large request, which looks like a failure.
func BenchmarkFailureInEcho(b *testing.B) {
	body := []byte(`{"status":"failed","rows":[` + strings.Repeat(`{"message":"one more row"},`, 4000) + `{}]}`)
	for b.Loop() {
		_, found := httpbody.Failure(body, "", httpbody.Request{Body: body})
		require.False(b, found)
	}
}
