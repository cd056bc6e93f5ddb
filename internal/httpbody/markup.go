package httpbody

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/xml"
	"io"
	"net/http"
	"slices"
	"strings"
)

// This file reads HTML and XML.

func isHTML(media string) bool { return media == "text/html" || media == "application/xhtml+xml" }

// markupOf returns the start of a body as UTF-8 without leading space, or nil unless it begins with
// a tag.
func markupOf(body []byte) []byte {
	const maxSize = 1 << 20 // Signs of failure come early, and parsing takes far more memory than the text.
	text := bytes.TrimSpace(ToUTF8(body[:min(len(body), maxSize)]))
	if !bytes.HasPrefix(text, []byte("<")) {
		return nil
	}
	return text
}

// IsPage reports whether a body is a web page. The type alone doesn't show that, because some
// services label their JSON or XML as HTML, and some pages have no type or the wrong one.
func IsPage(contentType string, body []byte) bool {
	text := markupOf(body)
	switch media := MediaType(contentType); {
	case text == nil:
		return false
	case bytes.HasPrefix(text, []byte("<?xml")), strings.HasSuffix(media, "xml") && !isHTML(media):
		root, _ := parseXML(text)
		return strings.EqualFold(root.name, "html")
	default:
		return isHTML(media) || isHTML(MediaType(http.DetectContentType(text)))
	}
}

// An element is an XML element with everything in it. Names lack their namespaces.
type element struct {
	name       string
	attributes []xml.Attr
	text       []byte
	children   []*element
}

// parseXML returns as much of a document as it can read. Services often forget to escape a "<" in
// a message, so it continues after a syntax error, and closes the elements that are left open.
func parseXML(body []byte) (root element, isXML bool) {
	const maxDepth = 100

	text := markupOf(body)
	if text == nil {
		return element{}, false
	}

	// Only ASCII matters here, so the encoding doesn't.
	input := bytes.NewReader(bytes.ToValidUTF8(text, []byte("?")))
	dec := newDecoder(input)
	document := &element{}
	open := []*element{document}
	for len(open) <= maxDepth && (len(open) > 1 || document.children == nil) {
		current := open[len(open)-1]
		token, err := dec.RawToken()
		if err != nil && input.Len() == 0 {
			break
		}
		if err != nil {
			token = xml.CharData("?") // The element isn't empty, even if this was all of its text.
			dec = newDecoder(input)
		}

		switch token := token.(type) {
		case xml.StartElement:
			child := &element{name: token.Name.Local, attributes: token.Attr}
			current.children = append(current.children, child)
			open = append(open, child)
		case xml.CharData:
			current.text = append(current.text, token...)
		case xml.EndElement:
			open = closeElement(open, token.Name.Local)
		}
	}

	if document.children == nil {
		return element{}, false
	}
	return *document.children[0], true
}

func newDecoder(input *bytes.Reader) *xml.Decoder {
	dec := xml.NewDecoder(input)
	dec.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	dec.Strict = false
	return dec
}

// closeElement removes the innermost element with a name from a stack, along with those within it.
func closeElement(open []*element, name string) []*element {
	for i, e := range slices.Backward(open) {
		if e.name == name {
			return open[:i]
		}
	}
	return open
}

// child returns the first child with a name, or the zero element.
func (e element) child(name string) element {
	for _, c := range e.children {
		if c.name == name {
			return *c
		}
	}
	return element{}
}

// fields returns an element's attributes and children, in the form of decoded JSON. It leaves out
// the attributes that only describe the format.
func (e element) fields() map[string]any {
	fields := map[string]any{}
	for _, a := range e.attributes {
		if a.Name.Space != "xmlns" && !slices.Contains([]string{"xmlns", "type", "nil"}, a.Name.Local) {
			fields[a.Name.Local] = a.Value
		}
	}
	for _, c := range e.children {
		value := c.value()
		if earlier, isRepeated := fields[c.name]; isRepeated {
			list, isList := earlier.([]any)
			if !isList {
				list = []any{earlier}
			}
			value = append(list, value)
		}
		fields[c.name] = value
	}
	return fields
}

// value returns an element's text or, if it has none, its fields.
func (e element) value() any {
	if text := string(bytes.TrimSpace(e.text)); text != "" {
		return text
	}
	return e.fields()
}

// xmlFailure is [Failure] for XML. It reads the root element, its attributes and its children.
func xmlFailure(root element, body []byte, req Request) (Sign, bool) {
	name := root.name
	soapFault := root.child("Body").child("Fault")
	switch {
	case name == "Envelope" && soapFault.name != "":
		message := string(soapFault.child("faultstring").text) + string(soapFault.child("Reason").child("Text").text)
		return Sign{Text: "the body is a SOAP fault", Message: strings.TrimSpace(message)}, true
	case name == "methodResponse" && root.child("fault").name != "":
		return Sign{Text: "the body is an XML-RPC fault"}, true
	}

	// The root itself may be the sign, as in <error>…</error>.
	var sign Sign
	var found bool
	if value := root.value(); !isStructure(value) || slices.Contains(errorFields, plainName(name)) {
		sign, found = jsonFailure(encodeJSON(map[string]any{name: value}), "", req)
	}
	if !found {
		sign, found = jsonFailure(encodeJSON(root.fields()), "", req)
	}
	if !found {
		return Sign{}, false
	}
	return Sign{Text: "the XML's " + sign.Text, Message: cmp.Or(Message(body), sign.Message), IsState: sign.IsState}, true
}

func isStructure(value any) bool {
	_, ok := value.(map[string]any)
	return ok
}

func encodeJSON(fields map[string]any) []byte {
	text, _ := json.Marshal(fields) // Strings always encode.
	return text
}
