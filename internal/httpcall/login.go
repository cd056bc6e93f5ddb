package httpcall

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// IsLogin reports whether a request appears to only fetch credentials. SDKs log in with
// the context of the call that needs them. A login is not an effect, and its response
// must not be recorded. IsLogin replaces req.Body, so the caller must own req.
func IsLogin(req *http.Request) bool {
	where := req.URL.Path
	last := strings.ToLower(path.Base(where))
	switch {
	case Safe(req.Method):
		return false
	case strings.HasSuffix(where, "/latest/api/token"), // of an EC2 instance
		strings.Contains(where, "/app/installations/") && last == "access_tokens", // of a GitHub App
		strings.HasSuffix(last, ":generateaccesstoken"), strings.HasSuffix(last, ":generateidtoken"),
		strings.HasSuffix(last, ":signjwt"), strings.HasSuffix(last, ":signblob"): // of a Google service account
		return true
	case strings.Contains(last, "token") && strings.Contains(req.URL.RawQuery, "grant_type="): // Zoom, Supabase
		return true
	case slices.Contains([]string{"login", "signin", "sign_in", "sign-in", "authenticate", "api-token-auth"}, last):
		return password.Match(peek(req))
	case !strings.Contains(last, "token") && last != "/" && last != ".":
		return false
	}
	start := peek(req)
	media, _, _ := strings.Cut(strings.ToLower(req.Header.Get("Content-Type")), ";")
	media = strings.TrimSpace(media)
	switch {
	case strings.HasSuffix(media, "json"):
		return strings.Contains(last, "token") && (bytes.Contains(start, []byte(`"grant_type"`)) || bytes.Contains(start, []byte(`"grantType"`)))
	case media != "application/x-www-form-urlencoded" && media != "":
		return false
	}
	form, _ := url.ParseQuery(string(start))
	action := form.Get("Action") // of AWS' security token service
	return form.Has("grant_type") || form.Has("Version") && (strings.HasPrefix(action, "AssumeRole") || action == "GetSessionToken")
}

// password finds a field with a credential, in JSON or in a form.
var password = regexp.MustCompile(`(?i)(^|["&])(password|jwt|api_?key|(client_?)?secret(_id)?)("\s*:|=)`)

// peek returns the start of a request's body, and leaves the body as it was.
func peek(req *http.Request) []byte {
	if req.Body == nil {
		return nil
	}
	start := make([]byte, 4<<10)
	n, err := io.ReadFull(req.Body, start)
	rest := io.Reader(req.Body)
	if err != nil && err != io.ErrUnexpectedEOF && err != io.EOF {
		rest = errReader{err} // the next reader gets the error too
	}
	req.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start[:n]), rest), req.Body}
	return start[:n]
}

type errReader struct{ error }

func (f errReader) Read([]byte) (int, error) { return 0, f.error }

// ReasonLogin is the reason for rejecting an action that turned out to be a login. Its
// response holds only a token, and is not recorded.
const ReasonLogin receipt.Reason = "login"

// tokenFields lists the fields of login responses.
var tokenFields = []string{
	"access_token", "accessToken", "token", "token_type", "tokenType", "refresh_token", "refreshToken", "id_token", "idToken", "scope",
	"expires", "expires_in", "expires_at", "expires_on", "expiresIn", "expiresAt", "expireTime", "ext_expires_in", "refresh_expires_in",
	"refresh_token_expires_in", "issued_at", "issued_token_type", "not_before", "not-before-policy", "session_state", "instance_url", "resource",
	"permissions", "repository_selection", "repositories",
}

// isToken reports whether a response is a credential that expires, of a kind that only logins
// return: an access token as in RFC 6749, section 5.1, or any token from a path that names a
// login. Other tokens may be what the caller wants, such as gift cards. A response that also
// names something else, such as an account, may have created that.
func isToken(path string, a receipt.Response) bool {
	var doc map[string]json.RawMessage
	if len(a.Body) == 0 || a.Body[0] != '{' || !bytes.Contains(a.Body, []byte("oken")) || json.Unmarshal(a.Body, &doc) != nil {
		return false
	}
	token, expires := false, false
	for name := range doc {
		if !slices.Contains(tokenFields, name) {
			return false
		}
		token = token || name == "access_token" || name == "accessToken" || name == "token" && namesLogin(path)
		expires = expires || strings.HasPrefix(name, "expire") || name == "token_type"
	}
	return token && expires
}

func namesLogin(path string) bool {
	path, _, _ = strings.Cut(strings.ToLower(path), "?")
	return strings.Contains(path, "auth") || strings.Contains(path, "login") || strings.Contains(path, "session")
}

type signingKey struct{}

// Signing reports whether ctx belongs to a Target.Auth that is fetching credentials.
// Its requests are neither authenticated nor recorded.
func Signing(ctx context.Context) bool { return ctx.Value(signingKey{}) != nil }
