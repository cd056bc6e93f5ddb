// Package headers validates the headers and paths of requests, and recognizes credentials by their
// names so that they can be kept out of the log. It also reads the wait that a response asks for.
package headers

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

var (
	// secretWords mark a credential wherever they appear in a name.
	secretWords = []string{
		"auth", "cookie", "token", "secret", "passw", "passphrase", "pwd", "credential",
		"apikey", "signature", "session", "jwt", "bearer", "dpop",
		"honeycomb-team", // an API key by another name
	}

	// secretLastWords mark one only as the last word, as in sig, X-GitHub-OTP and CB-ACCESS-SIGN.
	secretLastWords = []string{"sig", "sign", "otp", "pass"}

	// publicKeys are the words that make a name ending in "key" harmless, as in Partition-Key.
	publicKeys = []string{"partition", "surrogate", "cache", "public", "primary", "sort", "dedup"}

	// authors removes "author", which contains "auth", but leaves "authorization" alone.
	authors = strings.NewReplacer("authori", "authori", "author", "")
)

// Secret reports whether a header or query parameter with this name may carry a credential,
// ignoring case. It errs toward true, because a false positive only costs a line in Target.Auth,
// while a recorded secret stays in the log. Idempotency headers never count as secrets, because a
// retry needs them.
func Secret(name string) bool {
	switch name {
	case "Accept", "Content-Length", "Content-Type", "User-Agent": // a fast path for the most common ones
		return false
	}

	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	if strings.Contains(name, "idempoten") || name == "authority" {
		return false
	}
	if key, ok := strings.CutSuffix(name, "key"); ok && !contains(key, publicKeys) {
		return true
	}
	if slices.Contains(secretLastWords, name[strings.LastIndexByte(name, '-')+1:]) {
		return true
	}
	if strings.Contains(name, "author") {
		name = authors.Replace(name)
	}
	return contains(name, secretWords)
}

var (
	userinfo = regexp.MustCompile(`(://[^\s:/@"]*:)[^\s/@"]+@`)
	query    = regexp.MustCompile(`(\?|%3[Ff])[^\s"<>]+`)

	// Each pattern matches the text before a value, the name in it, and the value.
	parameters = []*regexp.Regexp{
		regexp.MustCompile(`((?:[?&;]|\\u0026)([\w.%\[\]-]+)=)((?:[^&\\]|\\+/)+)`),     // also in JSON and HTML
		regexp.MustCompile(`([?;]([\w.%\[\]-]+)=)((?:[^&?;\\]|\\+/)+)`),                // within another value
		regexp.MustCompile(`(?i)((?:%3F|%26)([\w.-]+)%3D)((?:[^%&\\]|%[^2]|%2[^6])+)`), // in an escaped URL
	}
)

// Redact hides the credentials in any URLs that a text contains. Errors from net/http quote the
// whole URL, and error pages often do too.
func Redact(text string) string { return RedactFunc(text, SecretParameter) }

// RedactFunc is like [Redact], but secret selects the query parameters to hide.
func RedactFunc(text string, secret func(name, value string) bool) string {
	if strings.Contains(text, "://") {
		text = userinfo.ReplaceAllString(text, "${1}xxxxx@")
	}
	if !strings.Contains(text, "?") && !strings.Contains(text, "%3") {
		return text
	}

	return query.ReplaceAllStringFunc(text, func(query string) string {
		for _, parameter := range parameters {
			query = parameter.ReplaceAllStringFunc(query, func(pair string) string {
				if m := parameter.FindStringSubmatch(pair); secret(m[2], m[3]) {
					return m[1] + "xxxxx"
				}
				return pair
			})
		}
		return query
	})
}

// absoluteURL matches a URL in quotes, which may contain spaces, or a bare one without the
// punctuation after it.
var absoluteURL = regexp.MustCompile(`"\w+://(?:[^"\\]|\\.)+|\w+://[^\s"]*[^\s"'>).,:;]`)

// HideURLs reduces each absolute URL in the text of an error to its scheme, its host and, if it
// contains that, the intent's own path. Any other part may be a credential, as in
// /bot<token>/sendMessage. ownPath may be empty.
//
// A URL without a user name is kept whole if it also occurs in one of the safe texts, from which
// the credentials were already removed. That is usually a service's link to the remedy.
func HideURLs(text, ownPath string, safe ...string) string {
	hide := func(part string) string {
		secret := strings.TrimLeft(part, "/?&#")
		if secret == "" {
			return part
		}
		return strings.TrimSuffix(part, secret) + "xxxxx"
	}

	return absoluteURL.ReplaceAllStringFunc(text, func(url string) string {
		scheme, rest, _ := strings.Cut(url, "://")
		end := strings.IndexAny(rest+"/", "/?#")
		host := rest[strings.LastIndexByte(rest[:end], '@')+1 : end]
		hasURL := func(other string) bool { return strings.Contains(other, strings.TrimPrefix(url, `"`)) }
		if host == rest[:end] && slices.ContainsFunc(safe, hasURL) {
			return url
		}

		before, after, found := strings.Cut(rest[end:], ownPath)
		if !found {
			return scheme + "://" + host + hide(before)
		}
		return scheme + "://" + host + hide(before) + ownPath + hide(after)
	})
}

// SecretParameter is like [Secret] for a query parameter, and also considers its value. A long
// "code" is an access key, as in Azure Functions, but a short one is a coupon or a country.
func SecretParameter(name, value string) bool {
	return Secret(name) || (strings.EqualFold(name, "code") && len(value) >= 40)
}

func contains(name string, words []string) bool {
	for _, word := range words {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}

// Connection reports whether a header is specific to one connection or transfer, and so must not be
// recorded. For example, "Connection: Idempotency-Key" would make a proxy remove the key.
func Connection(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Connection", "Content-Length", "Expect", "Host", "Http2-Settings", "Keep-Alive", "Proxy-Connection",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

// ValidName reports whether name can be sent as the name of a header.
func ValidName(name string) bool { return httpguts.ValidHeaderFieldName(name) }

// Clone is like [http.Header.Clone], but also copies the bytes of the names and the values.
func Clone(h http.Header) http.Header {
	if h == nil {
		return nil
	}

	clone := make(http.Header, len(h))
	for name, values := range h {
		values = slices.Clone(values)
		for i, value := range values {
			values[i] = strings.Clone(value)
		}
		clone[strings.Clone(name)] = values
	}
	return clone
}

// Canonical returns a copy of a header with canonical names.
func Canonical(h http.Header) http.Header {
	out := make(http.Header, len(h))
	for _, name := range slices.Sorted(maps.Keys(h)) {
		key := http.CanonicalHeaderKey(name)
		out[key] = append(out[key], h[name]...)
	}
	return out
}

// Contains reports whether names includes the given header name, ignoring case.
func Contains(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

// RefusesCredentials reports whether a status means that the request's credentials were refused.
func RefusesCredentials(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusProxyAuthRequired
}

// RepeatsRequest reports whether a status is a redirect that makes a client send the same write to
// another URL.
func RepeatsRequest(status int) bool {
	return status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect
}
