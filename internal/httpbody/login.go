package httpbody

import (
	"bytes"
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
// lowercase and have only their letters left. The last marks a request for a token.
var passwordEndings = []string{"password", "passwd", "passphrase", "pwd", "secret", "apikey", "refreshtoken", "granttype"}

// PasswordField returns the name of a text field that appears to hold a password, at any depth, or
// "" if there is none. An empty field doesn't count, because typed clients send the ones that they
// don't use.
func PasswordField(header http.Header, body []byte) string {
	if codings := Codings(header); len(codings) > 0 {
		const maxDecoded = 16 << 20
		plain, err := Decode(bytes.NewReader(body), codings)
		if err == nil {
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
	if IsForm(header.Get("Content-Type")) || (!beginsWith(body, "{[<") && !bytes.ContainsRune(body, ' ')) {
		return passwordInForm(body)
	}
	return ""
}

// isPasswordName reports whether the letters of a text end in one of passwordEndings.
func isPasswordName(text []byte) bool {
	isLetter := func(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
	last := len(text) - 1
	for last >= 0 && !isLetter(text[last]) {
		last--
	}

	for _, ending := range passwordEndings {
		left := len(ending)
		for i := last; i >= 0 && left > 0; i-- {
			if text[i]|0x20 == ending[left-1] {
				left--
			} else if isLetter(text[i]) {
				break
			}
		}
		if left == 0 {
			return true
		}
	}
	return false
}

// beginsWith reports whether a document begins with one of some characters.
func beginsWith(body []byte, characters string) bool {
	body = bytes.TrimSpace(WithoutBOM(body))
	return len(body) > 0 && strings.IndexByte(characters, body[0]) >= 0
}

// passwordInDocument searches JSON or XML. Either may be the value of another field.
func passwordInDocument(body []byte) string {
	switch {
	case beginsWith(body, "<"):
		return passwordInXML(body)
	case beginsWith(body, "{[") && mayHavePassword(body):
		return passwordInJSON(WithoutBOM(body))
	}
	return ""
}

// mayHavePassword rules out most JSON without parsing it, which would double the time of a call
// with a large body. A name is what precedes a colon, unless it has an escaped letter.
func mayHavePassword(text []byte) bool {
	for before := range bytes.SplitSeq(text, []byte(":")) {
		if isPasswordName(before) {
			return true
		}
	}
	for after := range bytes.SplitSeq(text, []byte(`\u00`)) {
		if len(after) > 0 && '4' <= after[0] && after[0] <= '7' {
			return true
		}
	}
	return false
}

// passwordInXML searches elements and attributes. It doesn't need the XML to be well-formed.
func passwordInXML(body []byte) string {
	for piece := range bytes.SplitSeq(bytes.ReplaceAll(body, []byte("<![CDATA["), nil), []byte("<")) {
		tag, text, _ := bytes.Cut(piece, []byte(">"))
		if bytes.HasPrefix(tag, []byte("/")) || bytes.HasSuffix(tag, []byte("/")) {
			text = nil
		}

		for word := range bytes.FieldsSeq(tag) {
			name, value, isAttribute := bytes.Cut(word, []byte("="))
			if !isAttribute {
				value = text
			}
			if isPasswordName(name) && len(bytes.Trim(value, "\"'/ \t\r\n")) > 0 {
				return string(name)
			}
		}
	}
	return ""
}

// graphQLArgument captures the name of an argument that is a text.
var graphQLArgument = regexp.MustCompile(`(\w+)\s*:\s*"[^"]`)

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
		case beginsWith(quoted[1:], "{[") || string(name) == "query":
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
	for _, match := range graphQLArgument.FindAllSubmatch(value, -1) {
		if isPasswordName(match[1]) {
			return string(match[1])
		}
	}
	return ""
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
