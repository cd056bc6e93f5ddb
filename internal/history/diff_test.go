package history_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
)

func TestDiffEquivalentBodies(t *testing.T) {
	const form = "application/x-www-form-urlencoded"
	part := func(boundary, value string) string {
		return "--" + boundary + "\r\nContent-Disposition: form-data; name=\"to\"\r\n\r\n" + value + "\r\n--" + boundary + "--\r\n"
	}
	const multi = "multipart/form-data; boundary=b"
	parts := func(fields ...string) (body string) {
		for _, field := range fields {
			name, value, _ := strings.Cut(field, ":")
			body += "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + value + "\r\n"
		}
		return body + "--b--\r\n"
	}
	for name, row := range map[string]struct{ typeA, a, typeB, b, differs string }{
		"a random boundary":            {"multipart/form-data; boundary=aaa", part("aaa", "x"), "multipart/form-data; boundary=bbb", part("bbb", "x"), ""},
		"another value in the parts":   {"multipart/form-data; boundary=aaa", part("aaa", "x"), "multipart/form-data; boundary=bbb", part("bbb", "y"), `the body's "to"`},
		"the order of the parts":       {multi, parts("a:1", "b:2", "a:3"), multi, parts("b:2", "a:1", "a:3"), ""},
		"the order of a part's values": {multi, parts("a:1", "a:2"), multi, parts("a:2", "a:1"), `the body's "a"`},
		"another file name":            {multi, parts("a:1", "b; filename=x:2"), multi, parts("b; filename=y:2", "a:1"), `the body's "b"`},
		"a truncated form":             {multi, parts("a:1"), multi, parts("a:1", "b:2")[:len(parts("a:1"))+10], "the body"},
		"the order of mixed parts":     {"multipart/mixed; boundary=b", parts("a:1", "b:2"), "multipart/mixed; boundary=b", parts("b:2", "a:1"), "the body"},
		"spaces in JSON":               {"application/json", `{"a": 1,"b":[2]}`, "application/json", `{"b":[2], "a":1}`, ""},
		"a vendor's JSON":              {"application/x-amz-json-1.0", `{"a":1.0,"b":9007199254740993}`, "application/x-amz-json-1.0", `{"b":9007199254740993,"a":1.0}`, ""},
		"the last digit":               {"application/json", `[9007199254740993]`, "application/json", `[9007199254740992]`, `the body's "[0]"`},
		"a nested field":               {"application/json", `{"a":[{},{"b":{"c":1}}]}`, "application/json", `{"a":[{},{"b":{"c":2}}]}`, `the body's "a[1].b.c"`},
		"lone surrogates":              {"application/json", `["\ud800"]`, "application/json", `["\ud801"]`, "the body"},
		"an escaped U+FFFD":            {"application/json", `["\ufffd\ud83d\ude00"]`, "application/json", "[\"\ufffd😀\"]", ""},
		"a surrogate and U+FFFD":       {"application/json", `["\ud800"]`, "application/json", `["\ufffd"]`, "the body"},
		"invalid UTF-8":                {"application/json", "[\"\xff\"]", "application/json", "[\"\xfe\"]", "the body"},
		"a null and no field":          {"application/json", `{"a":null}`, "application/json", `{}`, `the body's "a"`},
		"a second document":            {"application/x-ndjson", "{}\n1", "application/x-ndjson", "{}\n2", "the body"},
		"another number in JSON":       {"application/json", `{"a":1}`, "application/json", `{"a":2}`, `the body's "a"`},
		"a random token in JSON":       {"application/json", `{"a":1,"token":"x"}`, "application/json", `{"a":1,"token":"y"}`, `the body's "token"`},
		"a duplicate JSON key":         {"application/json", `{"a":1,"a":2}`, "application/json", `{"a":2}`, "the body"},
		"new chunk signatures":         {"text/plain", "4;chunk-signature=" + strings.Repeat("a", 64) + "\r\ndata", "text/plain", "4;chunk-signature=" + strings.Repeat("b", 64) + "\r\ndata", ""},
		"other signed parts":           {"text/plain", "4;chunk-signature=" + strings.Repeat("a", 64) + "\r\ndata", "text/plain", "4;chunk-signature=" + strings.Repeat("b", 64) + "\r\nmore", "the body"},
		"the order of a form":          {form, "a=1&b=%20", form, "b=+&a=1", ""},
		"the order of its values":      {form, "a=1&a=2", form, "a=2&a=1", `the body's "a"`},
		"another type":                 {"application/json", `1`, "text/plain", ` 1`, "the body"},
		"spaces in plain text":         {"text/plain", `a b`, "text/plain", `a  b`, "the body"},
	} {
		t.Run(name, func(t *testing.T) {
			saved := intent.POST("t", "/", []byte(row.a)).WithHeader("Content-Type", row.typeA)
			now := intent.POST("t", "/", []byte(row.b)).WithHeader("Content-Type", row.typeB)
			require.Equal(t, row.differs, history.Diff(saved, now))
			require.Equal(t, row.differs, history.Diff(now, saved))
		})
	}
}
