package sdkcall

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
)

// This file recognizes the logins of a wrapped client. A client that logs in on the way to a write
// passes the write's context on, and with it the ID. If the login were recorded, the log would keep
// its token, and would confirm a write that was never sent.

var installationToken = regexp.MustCompile(`/app/installations/\d+/access_tokens$`)

// isKnownLogin reports whether the request asks for a token as OAuth 2.0, AWS or a GitHub App does.
func (r request) isKnownLogin() bool {
	if r.Method != http.MethodPost {
		return r.Method == http.MethodPut && r.URL.Path == "/latest/api/token" // EC2's metadata service
	}

	fields, _ := url.ParseQuery(r.form.Encoded) // The fields that are well-formed are enough.
	actions := slices.Concat(fields["Action"], r.URL.Query()["Action"])
	assumesRole := len(actions) == 1 && strings.HasPrefix(actions[0], "AssumeRole")
	return assumesRole || r.isTokenRequest() || installationToken.MatchString(r.URL.Path)
}

var (
	loginSegments = []string{"token", "access_token", "login", "signin", "session", "authenticate"}
	authSegments  = []string{"auth", "authn", "authentication", "oauth", "oauth2", "oidc", "openid-connect", "sso", "sts"}

	// rootSegment matches what may precede the root of an API, as in /api/v2, /v1beta1 or /2010-04-01.
	rootSegment = regexp.MustCompile(`^(api|v\d+(\.\d+)*((alpha|beta)\d*)?|\d+\.\d+|\d{4}-\d\d(-\d\d)?)$`)
)

// guessLogin returns the last segment of the request's path if that suggests a login, or else "".
// owners are the targets with the longest Base that it is under.
//
// The segment alone isn't enough, because POST /charge/token pays. And a URL that is itself a Base
// is never a login, which is how a program protects a write that looks like one.
func (r request) guessLogin(owners []*httpcall.Service) string {
	whole := segmentsOf(r.URL.EscapedPath())
	relative := whole
	if len(owners) > 0 {
		path, _, _ := owners[0].Below(r.URL)
		relative = segmentsOf(path)
	}
	if r.Method != http.MethodPost || len(relative) == 0 {
		return ""
	}

	last := relative[len(relative)-1]
	isAtRoot := !slices.ContainsFunc(relative[:len(relative)-1], func(segment string) bool { return !rootSegment.MatchString(segment) })
	isBelowAuth := slices.ContainsFunc(whole, func(segment string) bool { return slices.Contains(authSegments, segment) })
	if slices.Contains(loginSegments, last) && (isAtRoot || isBelowAuth) {
		return last
	}
	return ""
}

// segmentsOf returns the segments of a path in lowercase, without its query.
func segmentsOf(path string) []string {
	path, _, _ = strings.Cut(strings.ToLower(path), "?")
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}

// refusePassword returns an error for a body that would put a password into the log.
func refusePassword(header http.Header, payload []byte) error {
	field := httpbody.PasswordField(header, payload)
	if field == "" {
		return nil
	}
	return fmt.Errorf("%w: the body's field %.80q suggests a login or a password, which can't be recorded; if the request is a login, list it in the contract's HTTP.NoEffect; "+
		"otherwise list the field in HTTP.SecretFields, provided that its value is the same in every delivery, because a repeated call gets the recorded response "+
		"whatever that value is; if it is generated or nested, make the request without an ID", intent.ErrInvalid, field)
}
