package httpbody

import (
	"bytes"
	"cmp"
	"maps"
	"mime"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds all the fields in which two requests differ.
//
// A field's name is its path with dots, and without the positions in lists: items.at stands for
// items[0].at and items[1].at in JSON, and for items[0][at] in a form.

// Differences returns the names of the fields in which the queries and the bodies of two requests
// differ, apart from the ignored ones and all that is inside those. ok is false if they differ in a
// way that no name describes, or if parsing could hide a difference.
func Differences(a, b Request, ignored []string) (names []string, ok bool) {
	d := differ{ignored: ignored, names: map[string]bool{}}
	_, queryA, _ := strings.Cut(a.Path, "?")
	_, queryB, _ := strings.Cut(b.Path, "?")

	ok = (queryA == queryB || d.compareParsed(formTree(queryA), formTree(queryB))) && d.compareBodies(a, b)
	return slices.Sorted(maps.Keys(d.names)), ok && !d.names[""]
}

// compareBodies reports whether two bodies are the same, or differ only in fields.
func (d differ) compareBodies(a, b Request) bool {
	typeA := a.Header.Get("Content-Type")
	typeB := b.Header.Get("Content-Type")
	return (typeA == typeB && bytes.Equal(a.Body, b.Body)) || d.compareParsed(bodyTree(a), bodyTree(b)) || Equal(typeA, a.Body, typeB, b.Body)
}

// FieldNames returns the names that [Differences] uses for fields as people write them, as in
// metadata[sent_at] or items[].at. It keeps the original too, because a key in JSON can be any text.
func FieldNames(typed []string) (names []string) {
	dotted := strings.NewReplacer("[]", "", "[", ".", "]", "")
	for _, name := range typed {
		names = append(names, name, dotted.Replace(strings.TrimSpace(name)))
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// A node is a parsed body, or a field in it. nil is a field that isn't there.
type node struct {
	value    string           // a text that only equal values share, without fields and elements
	fields   map[string]*node // by name
	elements map[string]*node // by position
}

// isOnlyFields reports whether n exists only to hold other fields.
func (n *node) isOnlyFields() bool {
	return len(n.fields) > 0 && len(n.elements) == 0 && (n.value == "" || n.value == jsonObject)
}

type differ struct {
	ignored []string
	names   map[string]bool
}

// compareParsed compares two bodies or queries, and reports whether both could be parsed.
func (d differ) compareParsed(a, b *node) bool {
	if a != nil && b != nil {
		d.compare("", a, b)
	}
	return a != nil && b != nil
}

func (d differ) compare(name string, a, b *node) {
	switch {
	case slices.Contains(d.ignored, name):
		return
	case a == nil || b == nil:
		if !d.ignoresAllOf(name, cmp.Or(a, b)) {
			d.names[name] = true
		}
		return
	case a.value != b.value || !slices.Equal(slices.Sorted(maps.Keys(a.elements)), slices.Sorted(maps.Keys(b.elements))):
		d.names[name] = true
		return
	}

	for position := range a.elements {
		d.compare(name, a.elements[position], b.elements[position])
	}
	for field := range a.fields {
		d.compare(below(name, field), a.fields[field], b.fields[field])
	}
	for field := range b.fields {
		if a.fields[field] == nil {
			d.compare(below(name, field), nil, b.fields[field])
		}
	}
}

// ignoresAllOf reports whether a field that only one side has is ignored, or holds only such fields.
// A release that adds meta.sent_at usually adds meta too.
func (d differ) ignoresAllOf(name string, n *node) bool {
	if slices.Contains(d.ignored, name) {
		return true
	}
	for field, inner := range n.fields {
		if !d.ignoresAllOf(below(name, field), inner) {
			return false
		}
	}
	return n.isOnlyFields()
}

// below returns the name of a field in another. One with an empty key must not pass for its parent.
func below(parent, field string) string {
	field = cmp.Or(field, `""`)
	if parent == "" {
		return field
	}
	return parent + "." + field
}

// bodyTree parses a body. It returns nil if that fails.
func bodyTree(r Request) *node {
	media, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case IsForm(media):
		return formTree(string(r.Body))
	case media == "multipart/form-data":
		return partsTree(r.Body, params["boundary"])
	}

	if value, ok := parseJSON(r.Body); ok {
		return jsonTree(value)
	}
	return nil
}

const jsonObject = "{}"

func jsonTree(value any) *node {
	switch value := value.(type) {
	case map[string]any:
		n := &node{value: jsonObject, fields: make(map[string]*node, len(value))}
		for name, field := range value {
			n.fields[name] = jsonTree(field)
		}
		return n
	case []any:
		n := &node{value: "[]", elements: make(map[string]*node, len(value))}
		for i, element := range value {
			n.elements[strconv.Itoa(i)] = jsonTree(element)
		}
		return n
	}
	return &node{value: spell(value)}
}

// formTree doesn't use url.ParseQuery, for which "a" and "a=" are the same.
func formTree(form string) *node {
	if strings.Contains(form, ";") { // Some servers end a field there.
		return nil
	}

	root := &node{}
	for pair := range strings.FieldsFuncSeq(form, func(c rune) bool { return c == '&' }) {
		escaped, _, _ := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(escaped)
		value, valueErr := url.QueryUnescape(pair[len(escaped):])
		if nameErr != nil || valueErr != nil || !root.add(name, spell(value)) {
			return nil
		}
	}
	return root
}

func partsTree(body []byte, boundary string) *node {
	form, ok := parseMultipartForm(body, boundary)
	if !ok {
		return nil
	}

	root := &node{}
	for name, parts := range form {
		if !root.add(name, spell(parts)) {
			return nil
		}
	}
	return root
}

var nestedName = regexp.MustCompile(`^[^\[\]]+(\[[^\[\]]*\]){1,100}$`)

// add adds a value to a form. It reports false for a name such as items[][id], where only the order
// of the form's fields says which element is meant.
func (n *node) add(name, value string) bool {
	keys := []string{name}
	if nestedName.MatchString(name) {
		keys = strings.Split(strings.ReplaceAll(name, "]", ""), "[")
	}

	for i, key := range keys {
		children := &n.fields
		if i > 0 && strings.Trim(key, "0123456789") == "" {
			children = &n.elements
		}
		if *children == nil {
			*children = map[string]*node{}
		}
		if (*children)[key] == nil {
			(*children)[key] = &node{}
		}
		n = (*children)[key]
	}
	n.value += value
	return !strings.Contains(name, "[][")
}
