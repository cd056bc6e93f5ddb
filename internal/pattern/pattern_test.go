package pattern_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/pattern"
)

// matches reports whether a request, written like a pattern, matches one.
func matches(t *testing.T, text, request string) bool {
	p, err := pattern.Parse(text)
	require.NoError(t, err)
	words := strings.Split(request, " ")
	header := http.Header{}
	for _, word := range words[2:] {
		name, value, _ := strings.Cut(word, ":")
		header[name] = append(header[name], value)
	}
	r := pattern.Request{Method: words[0], Path: words[1], Header: header}
	got := p.Match(r)
	require.Equal(t, got, pattern.MatchAny([]string{"TRACE /other", text}, r))
	return got
}

func TestMatch(t *testing.T) {
	for text, row := range map[string]struct{ yes, no []string }{
		"POST /v1/charges": {
			yes: []string{"POST /v1/charges", "POST /v1/charges?expand=all", "POST /v1/%63harges", "POST /v1/charges X-Other:1"},
			no:  []string{"GET /v1/charges", "POST /v1/charges/", "POST /v1/charges/1", "POST /v1/charge", "POST /V1/charges", "POST /v1%2Fcharges", "POST //v1/charges"},
		},
		"/charges": {yes: []string{"POST /charges", "DELETE /charges"}},
		"POST /":   {yes: []string{"POST /", "POST ", "POST ?a=b"}, no: []string{"POST /a"}},
		"POST /charges/{id}/capture": {
			yes: []string{"POST /charges/1/capture", "POST /charges/a%2Fb/capture"},
			no: []string{
				"POST /charges//capture", "POST /charges/a/b/capture", "POST /charges/../capture", "POST /charges/%2e%2E/capture",
				"POST /charges/..%2Fx/capture", "POST /charges/..;/capture", `POST /charges/..%5Cx/capture`,
			},
		},
		"POST /topics/{topic}:publish": {
			yes: []string{"POST /topics/a:publish", "POST /topics/a:b:publish", "POST /topics/a%3Apublish"},
			no:  []string{"POST /topics/:publish", "POST /topics/a:publisher", "POST /topics/a:pull"},
		},
		"GET /{a}-{b}.json": {yes: []string{"GET /1-2.json", "GET /---.json"}, no: []string{"GET /-2.json", "GET /1-.json", "GET /12.json"}},
		"PUT /{bucket}/{key...}": {
			yes: []string{"PUT /b/k", "PUT /b/k/l/", "PUT /b/"},
			no:  []string{"PUT /b", "PUT //k", "PUT /b/k/../../c/k"},
		},
		"POST /objects?uploads": {
			yes: []string{"POST /objects?uploads", "POST /objects?a=1&uploads=x"},
			no:  []string{"POST /objects", "POST /objects?uploadsId=1", "POST /objects?a=uploads"},
		},
		// Services differ in which of two values they use.
		"POST /?Action=Get{what}": {
			yes: []string{"POST /?Action=GetUser", "POST /?Action=GetUser&Action=GetRole"},
			no: []string{
				"POST /?Action=Get", "POST /?Action=GetUser&Action=Delete", "POST /?action=GetUser",
				"POST /?Action=GetUser&a=1;Action=Delete", "POST /?Action=GetUser&Action=Delete%",
			},
		},
		// Otherwise the action would pass unrecorded, as any GET does.
		"GET /send?text={text}": {yes: []string{"GET /send?text=a;b", "GET /send?text=100%"}},
		"POST / X-Amz-Target:AmazonSQS.{op}": {
			yes: []string{"POST / X-Amz-Target:AmazonSQS.Send", "POST / x-amz-target:AmazonSQS.Send"},
			no:  []string{"POST /", "POST / X-Amz-Target:amazonsqs.Send", "POST / X-Amz-Target:AmazonSQS.Send x-amz-target:Other"},
		},
		"POST / X-Op:Get X-Op:List": {yes: []string{"POST / X-Op:Get", "POST / X-Op:List"}, no: []string{"POST / X-Op:Put"}},
	} {
		for _, request := range row.yes {
			require.True(t, matches(t, text, request), "%q must match %q", text, request)
		}
		for _, request := range row.no {
			require.False(t, matches(t, text, request), "%q must not match %q", text, request)
		}
	}
}

func TestMatchForm(t *testing.T) {
	for _, row := range []struct {
		pattern, path string
		form          pattern.Form
		want          bool
	}{
		{"/?Action=Publish", "/", pattern.Form{Encoded: "Message=a+b&Action=Publish"}, true},
		{"/?Action=List{what}", "/", pattern.Form{Encoded: "%41ction=List%54opics"}, true},
		{"/?Action=Publish", "/?Action=Publish", pattern.Form{Encoded: "Message=a"}, true},
		{"/?Action=Publish", "/", pattern.Form{Encoded: "Action=Subscribe"}, false},
		{"/?Action=List", "/?Action=List", pattern.Form{Encoded: "Action=Publish"}, false},
		{"/?Action=List", "/?Action=Publish", pattern.Form{Encoded: "Action=List"}, false},
		{"/?Action=List", "/", pattern.Form{Encoded: "Action=List&Action=Publish"}, false},
		{"/?Action=List", "/?Action=List", pattern.Form{Unreadable: true}, false},
		{"/?select", "/", pattern.Form{Encoded: "select=1"}, false},
		{"/?select", "/?select", pattern.Form{Unreadable: true}, true},
	} {
		got := pattern.MatchAny([]string{row.pattern}, pattern.Request{Method: "POST", Path: row.path, Form: row.form})
		require.Equal(t, row.want, got, "%+v", row)
	}
}

func TestDescribe(t *testing.T) {
	r := pattern.Request{
		Method: "POST",
		Path:   "?Action=List&api_key=s3cr3t&select=private&other=private",
		Header: http.Header{"X-Op": {"Send"}, "Authorization": {"s3cr3t"}, "X-Other": {"private"}},
		Form:   pattern.Form{Encoded: "Action=Publish&pin=s3cr3t&Message=private"},
	}
	require.Equal(t, "POST /", r.Describe([]string{"POST /a"}, nil))

	patterns := []string{"/?Action=a&api_key=a X-Op:a", "/?Action=b&pin=a&select&absent=a Authorization:a X-Absent:a"}
	require.Equal(t, `POST / (header Authorization=(hidden), header X-Op="Send", no header X-Absent, no parameter absent, `+
		`parameter Action="List" and "Publish", parameter api_key=(hidden), parameter pin=(hidden), parameter select)`,
		r.Describe(patterns, []string{"pin"}))
}

func TestParseInvalid(t *testing.T) {
	for text, want := range map[string]string{
		"":                 "want [METHOD] /PATH",
		"POST":             "want [METHOD] /PATH",
		"POST /a b":        "want [METHOD] /PATH",
		"post /a":          "upper case",
		"POST a":           "begin with a slash",
		"POST https://a/b": "begin with a slash",
		"POST /{a":         "wildcard",
		"POST /{}":         "wildcard",
		"POST /{a...}/b":   "wildcard",
		"POST /a{b...}":    "wildcard",
		"POST /50%":        "escape",
		"POST /a?b=%":      "escape",
		"POST /a (name):1": "not a valid header name",
	} {
		_, err := pattern.Parse(text)
		require.ErrorContains(t, err, want, text)
		require.ErrorContains(t, err, strings.Replace(text, "//a/b", "//...", 1))
	}
}

// No input panics. For plain paths, a regular expression is the reference.
func FuzzMatch(f *testing.F) {
	for _, seed := range [][2]string{
		{"/a/{b}/c", "/a/1/c"}, {"/{a}-{b}:c", "/---:c"}, {"/a/{b...}", "/a/b/c"}, {"/{a}{b}", "/x"}, {"POST /a?b={c} D:{e}", "/%2e?b=1"},
	} {
		f.Add(seed[0], seed[1])
	}
	plain := regexp.MustCompile(`^/[\w/:{}-]*(\.\.\.\})?$`)
	f.Fuzz(func(t *testing.T, text, path string) {
		p, err := pattern.Parse(text)
		if err != nil {
			return
		}
		got := p.Match(pattern.Request{Method: http.MethodPost, Path: path, Header: http.Header{"D": {path}}})
		if !plain.MatchString(text) || !plain.MatchString(path) {
			return
		}
		expr := regexp.MustCompile(`\{\w+\.\.\.\}$`).ReplaceAllString(text, ".*")
		expr = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(expr, "[^/]+")
		require.Equal(t, regexp.MustCompile("^"+expr+"$").MatchString(path), got)
	})
}
