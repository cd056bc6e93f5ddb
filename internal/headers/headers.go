// Package headers validates the headers and paths of requests, and recognizes
// credentials, which must not be recorded.
package headers

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

var (
	secrets = []string{
		"auth", "cookie", "token", "secret", "passw", "passphrase", "pwd", "credential",
		"apikey", "signature", "session", "jwt", "bearer", "dpop",
		"honeycomb-team", // an API key by another name
	}
	// Secrets as a whole name, or as its last word: sig, X-GitHub-OTP, CB-ACCESS-SIGN.
	last = []string{"sig", "sign", "otp", "pass"}
	// Prefixes of "key" that don't indicate a secret.
	openKeys = []string{"partition", "surrogate", "cache", "public", "primary", "sort", "dedup"}
	// These contain "auth", but are not credentials.
	authors = strings.NewReplacer("authori", "authori", "author", "")
)

// Secret reports whether a header or query parameter with this name may carry a
// credential. It ignores case. It errs towards true: a false positive costs a line in
// Target.Auth, but a recorded secret stays in the log. Idempotency headers never count
// as secrets, because a retry needs them.
func Secret(name string) bool {
	switch name {
	case "Accept", "Content-Length", "Content-Type", "User-Agent": // nearly every request has them
		return false
	}
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	if strings.Contains(name, "idempoten") || name == "authority" {
		return false
	}
	if key, ok := strings.CutSuffix(name, "key"); ok && !contains(key, openKeys) {
		return true
	}
	if slices.Contains(last, name[strings.LastIndexByte(name, '-')+1:]) {
		return true
	}
	if strings.Contains(name, "author") {
		name = authors.Replace(name)
	}
	return contains(name, secrets)
}

var parameter = regexp.MustCompile(`[?&][\w.%-]+=[^&\s"]+`)

// Redact hides the credentials in the queries of the URLs in a text. The errors of net/http
// contain the whole URL.
func Redact(text string) string {
	return parameter.ReplaceAllStringFunc(text, func(pair string) string {
		if name, value, _ := strings.Cut(pair, "="); SecretParameter(name[1:], value) {
			return name + "=xxxxx"
		}
		return pair
	})
}

// SecretParameter is [Secret] for a query parameter. A long "code" is an access key, as of
// Azure Functions. A short one is a coupon or a country.
func SecretParameter(name, value string) bool {
	return Secret(name) || strings.EqualFold(name, "code") && len(value) >= 40
}

func contains(name string, words []string) bool {
	for _, word := range words {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}

// Connection reports whether a header is specific to one connection or transfer. A
// recorded "Connection: Idempotency-Key" would make a proxy remove the key.
func Connection(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Connection", "Content-Length", "Expect", "Host", "Http2-Settings", "Keep-Alive", "Proxy-Connection",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}
