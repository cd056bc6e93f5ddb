package wrapped_test

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/intent"
)

// A genAllowance is one way in which wrapping may change what a program or a service observes.
type genAllowance struct {
	name   string
	stage  genStage
	phrase string // how docs/clients.md says so
	covers func(genDifference) bool
}

var genAllowed = []genAllowance{
	// Writes that are refused.
	{"a path that begins with //", genSent, "begins with `//`", func(d genDifference) bool {
		return d.isRefused() && strings.HasPrefix(d.path, "//")
	}},
	{"a dot segment", genSent, "a segment `.` or `..`", func(d genDifference) bool {
		return d.isRefused() && genIn(d.path, "/a/../b", "/a/./b", "/a/%2e%2e/b", "/files/..%2Fa")
	}},
	{"an unescaped query", genSent, "a query that isn't ASCII", func(d genDifference) bool {
		return d.isRefused() && d.query == "?q=café"
	}},
	{"an odd method", genSent, "a method that isn't all capital letters", func(d genDifference) bool {
		return d.isRefused() && genIn(d.method, "post", "VERSION-CONTROL")
	}},
	{"an odd header name", genSent, "a header whose name begins with `Intentlog-` or has", func(d genDifference) bool {
		return d.isRefused() && d.sends("Intentlog-Note", "X-Odd!")
	}},
	{"an odd header value", genSent, "whose value has a tab or isn't UTF-8", func(d genDifference) bool {
		return d.isRefused() && d.sends("X-Tab", "X-Latin")
	}},
	{"long headers", genSent, "a path and headers over", func(d genDifference) bool {
		return d.isRefused() && d.sends("X-Long")
	}},
	{"a key with a space", genSent, "an idempotency key that contains a space", func(d genDifference) bool {
		return d.isRefused() && d.header.Get("Idempotency-Key") == "a b"
	}},
	{"a password", genSent, "a text field whose name ends in password", func(d genDifference) bool {
		return d.isRefused() && (d.body.name == "password" || (d.body.name == "token form" && d.method != http.MethodPost))
	}},
	{"a large request", genSent, "a body over [1 MiB]", func(d genDifference) bool {
		return d.isRefused() && len(d.body.text) > 1<<20
	}},

	// What the service gets.
	{"an added key", genSent, "`Wrap` adds an idempotency key", func(d genDifference) bool {
		return d.part == "header Idempotency-Key" && d.keys && genIn(d.want, "", "\n") && d.got == job+"/call\n"
	}},
	{"an empty or a second key", genSent, "An empty key or a second one is dropped", func(d genDifference) bool {
		return d.part == "header Idempotency-Key" && ((d.want == "\n" && d.got == "") || (d.want == "a\nb\n" && d.got == "a\n"))
	}},
	{"a declared length", genSent, "is sent with a `Content-Length`", func(d genDifference) bool {
		return genIn(d.part, "length", "header Content-Length") && d.before.requests[0]["length"] == "-1" && genIsLength(d.got, d.body.text)
	}},
	{"fewer encodings", genSent, "`Accept-Encoding` loses", func(d genDifference) bool {
		return d.part == "header Accept-Encoding" && d.want == "br, gzip\n" && d.got == "gzip,identity\n"
	}},
	{"a followed redirect", genSent, "`Wrap` follows that itself", func(d genDifference) bool {
		return d.part == "requests" && d.got == "2" && genIn(d.status, 307, 308)
	}},

	// What the program sees of the service's response.
	{"the outcome's header", genSeen, "`Intentlog-Outcome`", func(d genDifference) bool {
		return d.part == "header Intentlog-Outcome" && d.want == ""
	}},
	{"a buffered response", genSeen, "only once its whole body has arrived", func(d genDifference) bool {
		return d.part == "time of headers" && !d.isStreamed() && d.got == d.before.response["time of end"]
	}},
	{"a response that breaks off", genSeen, "If that breaks off, the call gets a `HeldError`", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "HeldError" && d.broken && !d.isStreamed()
	}},
	{"no response", genSeen, "a `HeldError` that wraps the transport's error", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "HeldError" && d.status == 0
	}},
	{"a redirect that isn't followed", genSeen, "Otherwise the call gets a `HeldError`", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "HeldError" && genIn(d.status, 307, 308)
	}},
	{"a decompressed stream", genSeen, "A compressed stream is decompressed", func(d genDifference) bool {
		return d.isStreamed() && d.isDecompressed()
	}},
	{"the refusal of a retry", genResent, "refuses a retry while the first request may have taken effect", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "HeldError" && d.keys && d.status/100 == 4 && !genIn(d.status, 401, 407, 429)
	}},

	// What a replay omits or changes.
	{"the outcome's header in a stream", genReplayed, "`Intentlog-Outcome`", func(d genDifference) bool {
		return d.part == "header Intentlog-Outcome" && d.want == "" && d.isStreamed()
	}},
	{"no waits", genReplayed, "comes at once", func(d genDifference) bool {
		return genIn(d.part, "time of headers", "time of end") && d.got == "0s"
	}},
	{"the status line", genReplayed, "as HTTP/1.1 with the standard status text", func(d genDifference) bool {
		isUnnamed := d.part == "status" && http.StatusText(d.status) == "" && strings.HasPrefix(d.want, d.got)
		return isUnnamed || (d.part == "protocol" && d.got == "HTTP/1.1")
	}},
	{"a known length", genReplayed, "with a known length", func(d genDifference) bool {
		return d.part == "length" && genIsLength(d.got, d.after.response["body"])
	}},
	{"a decompressed body", genReplayed, "is decompressed, with", genDifference.isDecompressed},
	{"a byte order mark", genReplayed, "without a byte order mark", func(d genDifference) bool {
		return d.part == "body" && d.reply.name == "BOM" && "\ufeff"+d.got == d.reply.text
	}},
	{"secrets", genReplayed, "cookies and other secrets", genOmits("Set-Cookie", "X-Auth-Token", "Www-Authenticate")},
	{"hop-by-hop headers", genReplayed, "hop-by-hop", genOmits("Connection", "Keep-Alive", "Content-Length")},
	{"dates", genReplayed, "dates, rate limits", genOmits("Date", "Expires")},
	{"rate limits", genReplayed, "rate limits", genOmits("Ratelimit", "X-Ratelimit-Remaining", "X-Rate-Limit-Reset")},
	{"checksums", genReplayed, "checksums", genOmits("Content-Md5", "X-Amz-Checksum-Crc32")},
	{"nonces", genReplayed, "nonces, CSRF values", genOmits("Replay-Nonce", "X-Csrf-Token")},
	{"browser policy", genReplayed, "browser policy", genOmits("Content-Security-Policy", "Access-Control-Allow-Origin")},
	{"a long header", genReplayed, "headers beyond", genOmits("X-Long")},
	{"a value that isn't UTF-8", genReplayed, "Bytes that aren't UTF-8 are replaced", func(d genDifference) bool {
		return d.part == "header X-Latin" && d.got == strings.ToValidUTF8(d.want, "\ufffd")
	}},
	{"joined values", genReplayed, "joined with commas", func(d genDifference) bool {
		values := strings.Split(strings.TrimSuffix(d.want, "\n"), "\n")
		return strings.HasPrefix(d.part, "header ") && d.got == strings.Join(values, ", ")+"\n"
	}},
	{"a secret in a URL", genReplayed, "becomes `xxxxx`", func(d genDifference) bool {
		return d.part == "header Location" && d.got == strings.Replace(d.want, "sig=s", "sig=xxxxx", 1)
	}},
	{"trailers", genReplayed, "Trailers become headers", func(d genDifference) bool {
		isMoved := d.before.response["trailer X-Result"] == d.after.response["header X-Result"]
		return genIn(d.part, "trailer X-Result", "header X-Result") && isMoved
	}},
	{"a large success", genReplayed, "A success over", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "ErrNoBody" && d.status/100 == 2 && len(d.reply.text) > 256<<10
	}},
	{"a large failure", genReplayed, "another response over", func(d genDifference) bool {
		if len(d.reply.text) <= 64<<10 {
			return false
		}
		if d.status == http.StatusMultiStatus { // It may report failures, so it isn't a success.
			return d.part == "outcome" && d.got == "HeldError"
		}
		return d.status >= 300 && genIn(d.part, "body", "length", "end of body") && d.after.response["body"] == "" && d.after.err != nil
	}},
	{"a stream that broke off", genReplayed, "A stream that broke off gets a `HeldError`", func(d genDifference) bool {
		return d.part == "outcome" && d.got == "HeldError" && d.broken && d.isStreamed()
	}},
}

func genIn[T comparable](value T, set ...T) bool { return slices.Contains(set, value) }

func genIsLength(value, body string) bool {
	return strings.TrimSpace(value) == strconv.Itoa(len(body))
}

// genOmits covers the absence of the given headers.
func genOmits(names ...string) func(genDifference) bool {
	return func(d genDifference) bool {
		name, isHeader := strings.CutPrefix(d.part, "header ")
		return isHeader && d.got == "" && slices.Contains(names, name)
	}
}

func (d genDifference) isRefused() bool {
	return d.part == "requests" && d.got == "0" && errors.Is(d.after.err, intent.ErrInvalid)
}

// isDecompressed reports whether a part differs because the program got the plain bytes of a
// response that it had asked to get compressed.
func (d genDifference) isDecompressed() bool {
	if d.before.response["header Content-Encoding"] != "gzip\n" {
		return false
	}

	switch d.part {
	case "header Content-Encoding", "header Content-Length":
		return d.got == ""
	case "length":
		return d.got == "-1" && d.stage == genSeen
	case "body":
		return d.got == d.reply.text || (d.broken && d.got == d.reply.text[:len(d.reply.text)/2])
	}
	return false
}

func (c *genCase) sends(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return c.header[name] != nil })
}

func (c *genCase) isStreamed() bool { return c.status/100 == 2 && c.reply.isStream() }
