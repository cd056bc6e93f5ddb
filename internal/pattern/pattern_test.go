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
	got := p.Match(words[0], words[1], header)
	require.Equal(t, got, pattern.MatchAny([]string{"TRACE /other", text}, words[0], words[1], header))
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
		"POST /a (name):1": "not a token",
	} {
		_, err := pattern.Parse(text)
		require.ErrorContains(t, err, want, text)
		require.ErrorContains(t, err, text)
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
		got := p.Match(http.MethodPost, path, http.Header{"D": {path}})
		if !plain.MatchString(text) || !plain.MatchString(path) {
			return
		}
		expr := regexp.MustCompile(`\{\w+\.\.\.\}$`).ReplaceAllString(text, ".*")
		expr = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(expr, "[^/]+")
		require.Equal(t, regexp.MustCompile("^"+expr+"$").MatchString(path), got)
	})
}
