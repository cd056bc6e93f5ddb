package payload

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"io"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/intentlog/intentlog/internal/httpbody"
)

// Values returns the values of a document with a name, and of the documents within those.
// Text in no known format is one value.
func Values(name, contentType string, body []byte) iter.Seq[Field] {
	return func(yield func(Field) bool) { (&walker{yield: yield}).body(name, contentType, body) }
}

// walker passes values to an iterator's function, until that has had enough.
type walker struct {
	yield  func(Field) bool
	isDone bool
	depth  int // of the documents within values
}

func (v *walker) add(name, value string) {
	v.isDone = v.isDone || (value != "" && !v.yield(Field{name, value}))
}

// dataKey matches a field's name that is itself data, as in a map from invoice numbers to amounts.
var dataKey = regexp.MustCompile(`\d{3}|@`)

// formStart matches the start of a form. curl gives that type to any body, including JSON and XML.
var formStart = regexp.MustCompile(`^[^\s<{\["=&][^\s=&]*=`)

func (v *walker) body(name, contentType string, body []byte) {
	const maxDepth = 4
	if len(body) == 0 || v.isDone {
		return
	}
	v.depth++
	defer func() { v.depth-- }()

	if !isMultipart(contentType) { // Each part has its own encoding.
		body = decodeText(body)
	}
	trimmed := bytes.TrimSpace(body)
	addField := func(f Field) { v.body(strings.Trim(name+"."+f.Name, "."), "", []byte(f.Value)) }
	addKey := func(key string) {
		if dataKey.MatchString(key) {
			v.add(cmp.Or(name, "body"), key)
		}
	}

	switch isNested := v.depth > 1; {
	case v.depth > maxDepth:
		v.add(name, string(body))
	case isMultipart(contentType):
		v.parts(name, contentType, body)
	case httpbody.IsForm(contentType) && formStart.Match(body) && FormFields(string(body)) != nil:
		for _, f := range FormFields(string(body)) {
			addKey(f.Name)
			addField(f)
		}
	case len(trimmed) > 0 && strings.IndexByte(`{["`, trimmed[0]) >= 0 && json.Valid(body) && (!isNested || trimmed[0] != '"'):
		walkJSON(body, addField, addKey)
	case bytes.HasPrefix(trimmed, []byte("<")) && v.markup(name, body) && !isNested:
	default: // This includes a value that only looks like markup, such as <ann@example.com>.
		v.add(cmp.Or(name, "body"), string(body))
	}
}

// decodeText returns a text in UTF-8. It reads stray bytes as Windows-1252, in which Excel saves CSV
// and many banks write XML.
func decodeText(text []byte) (decoded []byte) {
	text = httpbody.ToUTF8(text)
	if utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 { // The latter is no text.
		return text
	}

	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if size == 1 {
			r = charmap.Windows1252.DecodeByte(text[0])
		}
		decoded = utf8.AppendRune(decoded, r)
		text = text[size:]
	}
	return decoded
}

// parts adds the fields and the files of a multipart body.
func (v *walker) parts(name, contentType string, body []byte) {
	isEmpty := true
	for part, content := range partsOf(contentType, body) {
		isEmpty = false
		partName := strings.Trim(name+"."+part.FormName(), ".")
		if strings.EqualFold(part.Header.Get("Content-Transfer-Encoding"), "base64") {
			content, _ = io.ReadAll(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(content))) // Any start of it is worth searching.
		}
		v.add(partName, part.FileName())
		v.body(partName, part.Header.Get("Content-Type"), content)
	}
	if isEmpty {
		v.add(cmp.Or(name, "body"), string(body))
	}
}

// markup adds the texts, attributes and comments of XML or HTML, and reports whether it could read all.
func (v *walker) markup(name string, body []byte) (isComplete bool) {
	dec := xml.NewDecoder(bytes.NewReader(body))
	dec.Strict = false
	dec.Entity = xml.HTMLEntity
	dec.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }

	element := name
	for !v.isDone {
		token, err := dec.RawToken()
		if err != nil {
			return err == io.EOF
		}

		switch token := token.(type) {
		case xml.StartElement:
			element = strings.Trim(name+"."+token.Name.Local, ".")
			for _, a := range token.Attr {
				if a.Name.Space != "xmlns" && a.Name.Local != "xmlns" {
					v.add(element+"."+a.Name.Local, a.Value)
				}
			}
		case xml.Comment:
			v.add("comment", string(bytes.TrimSpace(token)))
		case xml.CharData:
			v.body(element, "", bytes.TrimSpace(token))
		}
	}
	return true
}
