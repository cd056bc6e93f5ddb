package httpcall

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
)

// This file finds the tokens and passwords in a request. It leaves out the parts of a credential
// that aren't secret, such as a user's name or the scope of a signature, because an error that
// mentions the user's domain or the service's region must stay readable.

// tokensOf returns the tokens and passwords in a request's headers, query and secret fields.
func (s *Service) tokensOf(req *http.Request) (tokens []string) {
	for name, values := range req.Header {
		for _, value := range values {
			switch {
			case strings.EqualFold(name, "Cookie"):
				tokens = append(tokens, namedTokens(value)...)
			case namesToken(name) && !strings.EqualFold(name, KeyHeader(s.Contract)):
				tokens = append(tokens, authorizationSecrets(value)...)
			}
		}
	}

	if req.URL.RawQuery != "" {
		for name, values := range req.URL.Query() {
			if namesToken(name) || (name == "code" && headers.SecretParameter(name, values[0])) {
				tokens = append(tokens, values...)
			}
		}
	}

	if names := s.Contract.HTTP.SecretFields; len(names) > 0 {
		fields := fieldsOf(req.Header.Get("Content-Type"), bodyOf(req))
		for _, name := range names {
			tokens = append(tokens, fields[name]...)
		}
	}
	return tokens
}

// notTokens are the words that mark a name as that of another part of a credential.
var notTokens = []string{"user", "email", "login", "account", "sign", "credential", "method", "version"}

// namesToken reports whether a header, parameter or cookie with this name holds a token or a
// password.
func namesToken(name string) bool {
	if !headers.Secret(name) {
		return false
	}

	name = strings.ToLower(name)
	has := func(word string) bool { return strings.Contains(name, word) }
	return slices.ContainsFunc([]string{"token", "key", "secret", "pass"}, has) || !slices.ContainsFunc(notTokens, has)
}

// authorizationSecrets returns the secrets in the value of Authorization, or of a header like it.
func authorizationSecrets(value string) []string {
	scheme, token, hasScheme := strings.Cut(value, " ")
	if !hasScheme {
		token = value
	}
	token = strings.TrimSpace(token)

	switch {
	case token == "":
		return nil
	case strings.EqualFold(scheme, "Basic"):
		decoded, _ := base64.StdEncoding.DecodeString(token) // A malformed one is a secret as it is.
		user, password, _ := strings.Cut(string(decoded), ":")
		if len(password) <= 1 { // The service takes its API key as the user, and no password or "X".
			return []string{token, user}
		}
		return []string{token, password}
	case hasScheme && !strings.EqualFold(scheme, "Bearer") && strings.Contains(strings.TrimRight(token, "="), "="):
		return namedTokens(token)
	case !strings.EqualFold(scheme, "Bearer"): // It may be USER:KEY.
		return []string{token[strings.LastIndexByte(token, ':')+1:]}
	}
	return []string{token}
}

var namedValue = regexp.MustCompile(`([\w.-]+)="?([^",;\s]+)`)

// namedTokens returns the tokens in a list of names and values, such as token="abc", realm="shop".
func namedTokens(list string) (tokens []string) {
	for _, pair := range namedValue.FindAllStringSubmatch(list, -1) {
		if namesToken(pair[1]) {
			tokens = append(tokens, pair[2])
		}
	}
	return tokens
}
