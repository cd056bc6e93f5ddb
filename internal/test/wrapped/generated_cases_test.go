package wrapped_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A genCase is one request of a program, and the service's response to it.
type genCase struct {
	http2 bool
	keys  bool // The contract has a KeyTTL.

	method, path, query string
	host                string // Request.Host
	header              http.Header
	body                genBody
	unknownLength       bool
	trailer             bool

	status        int // 0 if the service drops the request
	replyHeader   http.Header
	reply         genBody
	gzip          bool // if the request accepts it
	declareLength bool
	replyTrailer  bool
	slow          bool // The second half of the reply comes a second after the first.
	broken        bool // It never comes.
}

type genBody struct{ name, contentType, text string }

func (b genBody) isStream() bool { return strings.Contains(b.name, "stream") }

func (c *genCase) String() string {
	short := *c
	short.body.text = ""
	short.reply.text = ""
	return fmt.Sprintf("%+v", short)
}

// genChoices has common values, and rare ones that would hide other differences if they were
// frequent, because they end a call early.
type genChoices[T any] struct{ common, rare []T }

func (c genChoices[T]) pick(r *rand.Rand) T {
	if len(c.rare) > 0 && r.IntN(10) == 0 {
		return c.rare[r.IntN(len(c.rare))]
	}
	return c.common[r.IntN(len(c.common))]
}

var genMethods = genChoices[string]{
	common: []string{"POST", "POST", "POST", "PUT", "PATCH", "DELETE"},
	rare:   []string{"GET", "HEAD", "OPTIONS", "MKCOL", "VERSION-CONTROL", "post"},
}

var genPaths = genChoices[string]{
	common: []string{
		"/tickets", "/tickets/", "/", "", "/v1/a%2Fb", "/a%20b", "/a b", "/caf%C3%A9", "/café", "/a%2fb%7e",
		"/a//b", "/v1/messages:send", "/Items('a')/$ref", "/a;v=1", "/a.../.b", "/100%25", "/a+b@c", "/a[0]",
	},
	rare: []string{"//tickets", "/a/../b", "/a/./b", "/a/%2e%2e/b", "/files/..%2Fa", "/a|b"},
}

var genQueries = genChoices[string]{
	common: []string{
		"", "", "", "?a=1", "?b=2&a=1&b=1", "?a", "?a=&&b=", "?q=a+b%20c", "?api_key=k&a=1", "?a=1;b=2",
		"?a[]=1&a[]=2", `?f={"a":1}`, "?next=/a/../b?c", "?sig=s&expires=1", "?a=%zz", "?a=1#part",
	},
	rare: []string{"?", "?q=café"},
}

// The names are sent as they are spelled here.
var genHeaders = genChoices[[]string]{
	common: [][]string{
		{"Authorization", "Bearer program"},
		{"Cookie", "a=1; b=2"},
		{"X-Api-Key", "k"},
		{"X-Signature", "s"},
		{"X-Tag", "b", "a", "b"},
		{"x-lower", "1"},
		{"SOAPAction", `"urn:a"`},
		{"X_Under.Score", "1"},
		{"X-Empty", ""},
		{"X-Padded", " a\t"},
		{"X-Name", "café"},
		{"X-Tenant-Id", "7"},
		{"Accept", "application/json", "*/*"},
		{"User-Agent", "sdk/1"},
		{"User-Agent", ""},
		{"Accept-Encoding", "gzip"},
		{"Accept-Encoding", "identity"},
		{"Accept-Encoding", "br, gzip"},
		{"Idempotency-Key", "own"},
		{"idempotency-key", "own"},
		{"X-Idempotency-Key", "own"},
		{"Expect", "100-continue"},
		{"Connection", "close"},
		{"Te", "trailers"},
		{"If-Match", `"v1"`},
		{"Traceparent", "00-1-2-01"},
		{"Date", "Sat, 01 Jan 2000 00:00:00 GMT"},
		{"Range", "bytes=0-"},
	},
	rare: [][]string{
		{"Idempotency-Key", "a b"},
		{"Idempotency-Key", ""},
		{"Idempotency-Key", "a", "b"},
		{"Idempotency-Key", `"quoted"`},
		{"X-Tab", "a\tb"},
		{"X-Latin", "caf\xe9"},
		{"X-Odd!", "1"},
		{"Intentlog-Note", "1"},
		{"X-Long", strings.Repeat("a", 65<<10)},
	},
}

const (
	genJSON   = "application/json"
	genForm   = "application/x-www-form-urlencoded"
	genBinary = "application/octet-stream"
	genSSE    = "text/event-stream"
	genLines  = "application/x-ndjson"
)

func genLargeJSON(size int) string { return `{"text":"` + strings.Repeat("a", size) + `"}` }

var genBodies = genChoices[genBody]{
	common: []genBody{
		{"none", "", ""},
		{"empty", genJSON, ""},
		{"JSON", genJSON, ticket},
		{"loose JSON", genJSON + "; charset=utf-8", "{ \"b\": 1.0,\n\"a\": \"\\u00e9\", \"a\": 2 }\n"},
		{"invalid JSON", genJSON, `{"a":`},
		{"form", genForm, "b=2&a=%7e+x&a=&token=t"},
		{
			"multipart", "multipart/form-data; boundary=B",
			"--B\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\n\x00\xff\r\n--B--\r\n",
		},
		{"binary", genBinary, "\x00\xff\xfe\r\n"},
		{"untyped", "", "text"},
	},
	rare: []genBody{
		{"large", genJSON, genLargeJSON(100 << 10)},
		{"1 MiB", genBinary, strings.Repeat("\xff", 1<<20)},
		{"too large", genBinary, strings.Repeat("\xff", 1<<20+1)},
		{"password", genJSON, `{"password":"p"}`},
		{"token form", genForm, "grant_type=client_credentials"},
	},
}

var genStatuses = genChoices[int]{
	common: []int{
		200, 200, 200, 200, 200, 200, 200, 200, 200, 200, 201, 201, 201, 202, 204, 207,
		400, 401, 404, 409, 422, 429, 500, 503,
	},
	rare: []int{0, 205, 206, 299, 301, 302, 303, 304, 307, 308, 402, 403, 407, 408, 412, 502, 599},
}

var genReplyHeaders = genChoices[[]string]{
	common: [][]string{
		{"OData-EntityId", "http://desk.example/Items(1)"},
		{"X-Message-Id", "m1"},
		{"X-Request-Id", "r1"},
		{"Location", "/tickets/1"},
		{"Operation-Location", "/operations/1?api-version=2"},
		{"Etag", `W/"v2"`},
		{"Link", "</a>; rel=next", "</b>; rel=last"},
		{"X-Tag", "b", "a", "b"},
		{"x-lower", "1"},
		{"X-Empty", ""},
		{"X-Name", "café"},
		{"Upload-Offset", "70"},
		{"X-Amz-Version-Id", "v1"},
		{"Content-Disposition", `attachment; filename="a b.txt"`},
		{"Retry-After", "1"},
		{"Last-Modified", "Fri, 31 Dec 1999 00:00:00 GMT"},
		{"Expires", "Sun, 02 Jan 2000 00:00:00 GMT"},
		{"X-RateLimit-Remaining", "9"},
		{"RateLimit", "r=9"},
		{"X-Rate-Limit-Reset", "9"},
		{"Set-Cookie", "a=1", "b=2"},
		{"X-Auth-Token", "t"},
		{"X-Csrf-Token", "c"},
		{"Replay-Nonce", "n"},
		{"Content-Md5", "AAAA"},
		{"X-Amz-Checksum-Crc32", "AAAA"},
		{"Keep-Alive", "timeout=5"},
		{"Content-Security-Policy", "default-src 'none'"},
		{"Access-Control-Allow-Origin", "*"},
	},
	rare: [][]string{
		{"X-Tab", "a\tb"},
		{"X-Latin", "caf\xe9"},
		{"X-Odd!", "1"},
		{"X-Long", strings.Repeat("a", 65<<10)},
		{"Location", "/uploads/1?sig=s"},
		{"Www-Authenticate", `Bearer realm="desk"`},
	},
}

const genEvent = `{"delta":"` + "0123456789012345678901234567890123456789012345678901234567890123456789" + `"}`

var genReplies = genChoices[genBody]{
	common: []genBody{
		{"none", "", ""},
		{"empty", genJSON, ""},
		{"JSON", genJSON, `{ "id": "t1" }` + "\n"},
		{"JSON", genJSON, `{"id":"t1","token":"t"}`},
		{"text", "text/plain", "filed"},
		{"XML", "application/xml", "<id>t1</id>"},
		{"binary", genBinary, "\x00\xff\xfe\r\n"},
		{"event stream", genSSE, strings.Repeat("data: "+genEvent+"\n\n", 4)},
		{"line stream", genLines, strings.Repeat(genEvent+"\n", 4)},
	},
	rare: []genBody{
		{"large", genJSON, genLargeJSON(70 << 10)},
		{"too large", genJSON, genLargeJSON(257 << 10)},
		{"long event stream", genSSE, strings.Repeat("data: "+genEvent+"\n\n", 3000)},
		{"long line stream", genLines, strings.Repeat(genEvent+"\n", 3300)},
		{"failed stream", genSSE, "data: " + genEvent + "\n\nevent: error\ndata: {\"error\":\"busy\"}\n\n"},
		{"empty stream", genSSE, ""},
		{"failure", genJSON, `{"ok":false,"error":"busy"}`},
		{"web page", "text/html", "<!DOCTYPE html><html></html>"},
		{"BOM", genJSON, "\ufeff" + `{"id":"t1"}`},
	},
}

// genCaseOf returns the case of a seed.
func genCaseOf(seed uint64) *genCase {
	r := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	header := func(choices genChoices[[]string]) http.Header {
		h := http.Header{}
		for range r.IntN(5) {
			field := choices.pick(r)
			h[field[0]] = field[1:]
		}
		return h
	}

	c := &genCase{
		http2: oneIn(2), keys: oneIn(3),
		method: genMethods.pick(r), path: genPaths.pick(r), query: genQueries.pick(r),
		header: header(genHeaders), body: genBodies.pick(r), unknownLength: oneIn(4),
		status: genStatuses.pick(r), replyHeader: header(genReplyHeaders), reply: genReplies.pick(r),
		gzip: oneIn(3), declareLength: oneIn(3), replyTrailer: oneIn(6), slow: oneIn(5), broken: oneIn(12),
	}
	c.trailer = c.unknownLength && c.body.text != "" && oneIn(4)
	c.declareLength = c.declareLength && !c.replyTrailer
	if oneIn(10) {
		c.host = "tenant.example"
	}
	if c.status/100 == 3 && c.status != http.StatusNotModified {
		c.replyHeader["Location"] = []string{genChoices[string]{common: []string{"/other", genMoved + c.path}}.pick(r)}
	}
	if c.status == http.StatusNoContent || c.status == http.StatusNotModified {
		c.reply = genBody{name: "none"}
		c.replyTrailer = false
	}
	if c.reply.text == "" {
		c.gzip = false
		c.slow = false
		c.broken = false
	}

	// HTTP/2 sends names that differ only in case in the order of a map.
	if c.header["Idempotency-Key"] != nil {
		delete(c.header, "idempotency-key")
	}
	return c
}

// genMoved begins the paths to which a router redirects.
const genMoved = "/moved"

func (c *genCase) newRequest() (*http.Request, error) {
	var body io.Reader
	if c.body.name != "none" {
		body = strings.NewReader(c.body.text)
		if c.unknownLength {
			body = struct{ io.Reader }{body}
		}
	}
	req, err := http.NewRequest(c.method, deskURL+c.path+c.query, body)
	if err != nil {
		return nil, err
	}

	req.Header = c.header.Clone()
	if c.body.contentType != "" {
		req.Header.Set("Content-Type", c.body.contentType)
	}
	if c.host != "" {
		req.Host = c.host
	}
	if c.trailer {
		req.Trailer = http.Header{"X-Sum": {"1"}}
	}
	return req, nil
}

// genGzip is reused, because a new compressor costs more than a whole case.
var genGzip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed)

// respond writes the service's response.
func (c *genCase) respond(w http.ResponseWriter, req *http.Request) {
	if c.status == 0 {
		panic(http.ErrAbortHandler)
	}
	if strings.HasPrefix(req.URL.Path, genMoved) {
		return
	}

	h := w.Header()
	h.Set("Date", "Sat, 01 Jan 2000 00:00:00 GMT") // Otherwise a repeat would differ in it.
	for name, values := range c.replyHeader {
		h[name] = slices.Clone(values)
	}
	if c.reply.contentType != "" {
		h.Set("Content-Type", c.reply.contentType)
	}
	if c.replyTrailer {
		h.Set("Trailer", "X-Result")
	}

	half := len(c.reply.text) / 2
	head := []byte(c.reply.text[:half])
	tail := []byte(c.reply.text[half:])
	if c.gzip && strings.Contains(req.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		head, tail = genCompress(head, tail)
	}
	if c.declareLength {
		h.Set("Content-Length", strconv.Itoa(len(head)+len(tail)))
	}

	w.WriteHeader(c.status)
	_, _ = w.Write(head)
	if c.slow || c.broken || c.reply.isStream() {
		_ = http.NewResponseController(w).Flush()
	}
	if c.slow || c.broken {
		time.Sleep(time.Second)
	}
	if c.broken {
		panic(http.ErrAbortHandler)
	}
	_, _ = w.Write(tail)
	if c.replyTrailer {
		h.Set("X-Result", "done")
	}
}

// genCompress returns one gzip stream in two parts, of which the first decompresses to head.
func genCompress(head, tail []byte) (_, _ []byte) {
	var buf bytes.Buffer
	genGzip.Reset(&buf)
	_, _ = genGzip.Write(head)
	_ = genGzip.Flush()
	n := buf.Len()

	_, _ = genGzip.Write(tail)
	_ = genGzip.Close()
	return buf.Bytes()[:n], buf.Bytes()[n:]
}
