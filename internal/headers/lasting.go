package headers

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// These name the headers of a response that go stale or only take room, in lowercase and without
// separators. A client that finds an old Date corrects its clock by it, one that finds an exhausted
// rate limit stops sending, and a checksum may be that of the compressed body.
var (
	passingNames = []string{
		"date", "expires", "age", "servertiming", "altsvc",
		"contentencoding", "contentmd5", "digest", "contentdigest", "reprdigest", "xgooghash", "xamzcontentsha256",
		"stricttransportsecurity", "xframeoptions", "xxssprotection", "xcontenttypeoptions", "xdownloadoptions", "xdnsprefetchcontrol",
		"referrerpolicy", "permissionspolicy", "featurepolicy", "expectct", "nel", "reportto", "reportingendpoints", "p3p",
		"originagentcluster", "timingalloworigin", "xpermittedcrossdomainpolicies",
	}
	passingWords = []string{
		"ratelimit", "calllimit", "limitremaining", "limitinfo", "quotaremaining", "quotareset", "throttl",
		"checksum", "crc32", "crc64", "nonce", "csrf", "xsrf",
		"contentsecuritypolicy", "accesscontrolallow", "accesscontrolexpose", "accesscontrolmaxage", "crossorigin",
	}

	separators = strings.NewReplacer("-", "", "_", "")
)

// IsLasting reports whether a header of a response is still true and useful if the response is
// replayed days later. It doesn't check for secrets.
func IsLasting(name string, response http.Header) bool {
	if Connection(name) || httpguts.HeaderValuesContainsToken(response["Connection"], name) {
		return false
	}
	name = separators.Replace(strings.ToLower(name))
	return !slices.Contains(passingNames, name) && !contains(name, passingWords)
}
