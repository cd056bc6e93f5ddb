package httpbody

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"io"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// This file recognizes a login by the names of its fields.

// passwordEndings end the names of fields that hold a password or a key, once those names are in
// lowercase and have only their letters left.
var passwordEndings = []string{"password", "passwd", "passphrase", "pwd", "secret", "apikey", "refreshtoken"}

// PasswordField returns the name of a text field that appears to hold a password, at any depth, or
// "" if there is none. An empty field doesn't count, because typed clients send the ones that they
// don't use.
func PasswordField(header http.Header, body []byte) string {
	if codings := Codings(header); len(codings) > 0 {
		const maxDecoded = 16 << 20
		if plain, err := Decode(bytes.NewReader(body), codings); err == nil {
			body, _ = io.ReadAll(io.LimitReader(plain, maxDecoded)) // The start of it may be enough.
		}
	}

	if _, params, _ := mime.ParseMediaType(header.Get("Content-Type")); params["boundary"] != "" {
		return passwordInParts(body, params["boundary"])
	}
	if name := passwordInDocument(body); name != "" {
		return name
	}

	// Clients often leave out the type of a form, or give a wrong one. Prose has spaces.
	if IsForm(header.Get("Content-Type")) || (!isDocument(body) && !bytes.ContainsRune(body, ' ')) {
		return passwordInForm(body)
	}
	return ""
}

// isPasswordName reports whether the letters of a text end in one of passwordEndings.
func isPasswordName(text []byte) bool {
	for _, ending := range passwordEndings {
		left := len(ending)
		for i := len(text) - 1; i >= 0 && left > 0; i-- {
			c := text[i] | 0x20
			if c == ending[left-1] {
				left--
			} else if 'a' <= c && c <= 'z' {
				break
			}
		}
		if left == 0 {
			return true
		}
	}
	return false
}

func isDocument(body []byte) bool {
	body = bytes.TrimSpace(WithoutBOM(body))
	return len(body) > 0 && strings.IndexByte("{[<", body[0]) >= 0
}

// passwordInDocument searches JSON or XML. Either may be the value of another field.
func passwordInDocument(body []byte) string {
	body = bytes.TrimSpace(WithoutBOM(body))
	switch {
	case !isDocument(body):
		return ""
	case body[0] == '<':
		return cmp.Or(firstPassword(xmlElement, body), firstPassword(xmlAttribute, body))
	case mayHavePassword(body):
		return passwordInJSON(body)
	}
	return ""
}

// mayHavePassword rules out most JSON without parsing it, which would double the time of a call
// with a large body. A name precedes a colon, unless it is escaped or in XML.
func mayHavePassword(text []byte) bool {
	if bytes.Contains(text, []byte(`\u00`)) || bytes.IndexByte(text, '<') >= 0 {
		return true
	}

	for before := range bytes.SplitSeq(text, []byte(":")) {
		if isPasswordName(before) {
			return true
		}
	}
	return false
}

// Each of these captures the name of a field that has a text.
var (
	xmlElement      = regexp.MustCompile(`<([\w.:-]+)[^<>]*>\s*(?:<!\[CDATA\[|[^<\s])`)
	xmlAttribute    = regexp.MustCompile(`\s([\w.:-]+)=["'][^"']`)
	graphQLArgument = regexp.MustCompile(`(\w+)\s*:\s*"[^"]`)
)

func firstPassword(field *regexp.Regexp, text []byte) string {
	for _, match := range field.FindAllSubmatch(text, -1) {
		if isPasswordName(match[1]) {
			return string(match[1])
		}
	}
	return ""
}

// passwordInJSON searches one JSON value, or several on their own lines.
func passwordInJSON(text []byte) string {
	dec := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	var name, value []byte // name is that of the last member, which also stands for a list's elements
	for {
		if dec.PeekKind() != '"' {
			token, err := dec.ReadToken()
			if err != nil {
				return ""
			}
			if token.Kind() != '[' {
				name = name[:0]
			}
			continue
		}

		kind, length := dec.StackIndex(dec.StackDepth())
		quoted, err := dec.ReadValue()
		if err != nil {
			return ""
		}
		switch {
		case kind == '{' && length%2 == 0:
			name, _ = jsontext.AppendUnquote(name[:0], quoted) // Invalid UTF-8 is replaced.
		case len(quoted) > len(`""`) && isPasswordName(name):
			return string(name)
		case isDocument(quoted[1:]) || string(name) == "query":
			value, _ = jsontext.AppendUnquote(value[:0], quoted)
			if found := passwordInValue(string(name), value); found != "" {
				return found
			}
		}
	}
}

// passwordInValue returns the name of a field if it holds a password, or else searches the document
// or the GraphQL query in it.
func passwordInValue(name string, value []byte) string {
	if len(value) > 0 && isPasswordName([]byte(name)) {
		return name
	}
	if found := passwordInDocument(value); found != "" || name != "query" {
		return found
	}
	return firstPassword(graphQLArgument, value)
}

func passwordInForm(body []byte) string {
	for pair := range bytes.SplitSeq(body, []byte("&")) {
		name, value, _ := bytes.Cut(pair, []byte("="))
		if found := passwordInValue(unescaped(name), []byte(unescaped(value))); found != "" {
			return found
		}
	}
	return ""
}

func unescaped(text []byte) string {
	if plain, err := url.QueryUnescape(string(text)); err == nil {
		return plain
	}
	return string(text)
}

func passwordInParts(body []byte, boundary string) string {
	form, _ := parseMultipartForm(body, boundary)
	for name, parts := range form {
		for _, part := range parts {
			if strings.Contains(part.header.Get("Content-Disposition"), "filename") { // An upload isn't a field.
				continue
			}
			if found := passwordInValue(name, []byte(part.content)); found != "" {
				return found
			}
		}
	}
	return ""
}
