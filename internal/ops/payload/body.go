// Package payload lists the values in a body, and guesses which of them are a request's amount and
// the person that it is about.
package payload

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"mime"
	"mime/multipart"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/ops/display"
)

// Field is a named value, such as one in the body of a request.
type Field struct{ Name, Value string }

// JoinFields formats fields as one line.
func JoinFields(fields []Field) string {
	var parts []string
	for _, f := range fields {
		parts = append(parts, f.Name+": "+f.Value)
	}
	return strings.Join(parts, "; ")
}

const (
	maxFields = 40
	maxValue  = 300 // characters
)

// Fields returns the first values in a request's body, in order and fit for display, if the body is
// a JSON object or a form. For any other body it returns nil.
func Fields(in intent.Intent) (shown []Field) {
	for _, f := range FirstFields(RawFields(in)) {
		shown = append(shown, Field{display.Line(f.Name, 80), display.Line(f.Value, maxValue)})
	}
	return shown
}

// FirstFields returns as many of the fields as the tools show.
func FirstFields(all []Field) []Field { return all[:min(len(all), maxFields)] }

// RawFields is like [Fields], but returns all values, and leaves them as they are. A file is
// represented by its name.
func RawFields(in intent.Intent) (all []Field) {
	switch contentType := in.Header.Get("Content-Type"); {
	case httpbody.IsForm(contentType):
		return FormFields(string(in.Payload))
	case httpbody.MediaType(contentType) == "multipart/form-data":
		for part, content := range partsOf(contentType, in.Payload) {
			all = append(all, Field{part.FormName(), cmp.Or(part.FileName(), string(content))})
		}
	case utf8.Valid(in.Payload) && bytes.HasPrefix(bytes.TrimSpace(in.Payload), []byte("{")) && json.Valid(in.Payload):
		walkJSON(in.Payload, func(f Field) { all = append(all, f) }, func(string) {})
	}
	return all
}

// FormFields returns nil if a form is malformed.
func FormFields(body string) (all []Field) {
	for pair := range strings.SplitSeq(body, "&") {
		name, value, _ := strings.Cut(pair, "=")
		n, err1 := url.QueryUnescape(name)
		v, err2 := url.QueryUnescape(value)
		if err1 != nil || err2 != nil {
			return nil
		}
		if n != "" {
			all = append(all, Field{n, v})
		}
	}
	return all
}

func isMultipart(contentType string) bool {
	return strings.HasPrefix(httpbody.MediaType(contentType), "multipart/")
}

// partsOf returns the parts of a multipart body, with their contents.
func partsOf(contentType string, body []byte) iter.Seq2[*multipart.Part, []byte] {
	_, params, _ := mime.ParseMediaType(contentType) // Without a boundary, there are no parts.
	return func(yield func(*multipart.Part, []byte) bool) {
		parts := multipart.NewReader(bytes.NewReader(body), params["boundary"])
		for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
			content, _ := io.ReadAll(part) // A part that is cut short counts as far as it goes.
			if !yield(part, content) {
				return
			}
		}
	}
}

// walkJSON calls field for each value of valid JSON, and key for each key. Nested values get dotted
// names, such as "lines.1.price".
func walkJSON(text []byte, field func(Field), key func(string)) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber() // so that 7.10 isn't shown as 7.1

	var walk func(name string)
	walk = func(name string) {
		token, _ := dec.Token()
		if _, isNested := token.(json.Delim); !isNested {
			if token != nil {
				field(Field{name, fmt.Sprint(token)})
			}
			return
		}

		if name != "" {
			name = display.Line(name, 80) + "."
		}
		for i := 1; dec.More(); i++ {
			member := strconv.Itoa(i)
			if token == json.Delim('{') {
				next, _ := dec.Token()
				member = fmt.Sprint(next)
				key(member)
			}
			walk(name + member)
		}
		_, _ = dec.Token() // the closing bracket
	}
	walk("")
}

// Distinctive returns at most n fields that distinguish a request from similar ones.
func Distinctive(fields []Field, n int) []Field {
	all := slices.DeleteFunc(slices.Clone(fields), func(f Field) bool { return f.Value == "" })
	slices.SortStableFunc(all, func(a, b Field) int { return cmp.Compare(a.rank(keyFields), b.rank(keyFields)) })
	return all[:min(n, len(all))]
}

// TitleOf returns a label that distinguishes a request from similar ones. fields are those of
// its body. If hide is true, there are none, and the label contains nothing from the body.
func TitleOf(in intent.Intent, fields []Field, hide bool) string {
	var parts []string
	for _, f := range Distinctive(FirstFields(fields), 2) {
		parts = append(parts, display.Line(f.Name, 80)+" "+display.Line(f.Value, 60))
	}

	if party := PartyOf(nil, in.Header).Value; party != "" && len(parts) < 2 {
		parts = append(parts, "to "+display.Line(party, 60))
	}

	switch {
	case len(parts) > 0:
		return strings.Join(parts, " · ")
	case hide || len(in.Payload) == 0 || !utf8.Valid(in.Payload):
		return in.Action[strings.LastIndexByte(in.Action, '/')+1:] + " · " + display.Count(len(in.Payload), "byte", "bytes")
	}
	return display.Line(string(in.Payload), 80)
}

// Route returns the method and path of a request.
func Route(in intent.Intent) string {
	if in.Method == "" && in.Path == "" {
		return "a request"
	}
	return display.Line(strings.TrimSpace(in.Method+" "+in.Path), 200)
}
