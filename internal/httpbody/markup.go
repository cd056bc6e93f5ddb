package httpbody

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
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
	text := bytes.TrimSpace(toUTF8(body[:min(len(body), maxSize)]))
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
		return strings.EqualFold(root.XMLName.Local, "html")
	default:
		return isHTML(media) || isHTML(MediaType(http.DetectContentType(text)))
	}
}

// An element is an XML element with everything in it.
type element struct {
	XMLName    xml.Name
	Attributes []xml.Attr `xml:",any,attr"`
	Text       string     `xml:",chardata"`
	Children   []element  `xml:",any"`
}

// parseXML returns as much of a document as it can read.
func parseXML(body []byte) (root element, isXML bool) {
	text := markupOf(body)
	if text == nil {
		return element{}, false
	}

	// Only ASCII matters here, so the encoding doesn't.
	dec := xml.NewDecoder(bytes.NewReader(bytes.ToValidUTF8(text, []byte("?"))))
	dec.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	dec.Strict = false
	_ = dec.Decode(&root)
	return root, root.XMLName.Local != ""
}

// child returns the first child with a name, or the zero element.
func (e element) child(name string) element {
	for _, c := range e.Children {
		if c.XMLName.Local == name {
			return c
		}
	}
	return element{}
}

// fields returns an element's attributes and children, in the form of decoded JSON. It leaves out
// the attributes that only describe the format.
func (e element) fields() map[string]any {
	fields := map[string]any{}
	for _, a := range e.Attributes {
		if a.Name.Space != "xmlns" && !slices.Contains([]string{"xmlns", "type", "nil"}, a.Name.Local) {
			fields[a.Name.Local] = a.Value
		}
	}
	for _, c := range e.Children {
		value := c.value()
		if earlier, isRepeated := fields[c.XMLName.Local]; isRepeated {
			list, isList := earlier.([]any)
			if !isList {
				list = []any{earlier}
			}
			value = append(list, value)
		}
		fields[c.XMLName.Local] = value
	}
	return fields
}

// value returns an element's text or, if it has none, its fields.
func (e element) value() any {
	if text := strings.TrimSpace(e.Text); text != "" {
		return text
	}
	return e.fields()
}

// xmlFailure is [Failure] for XML. It reads the root element, its attributes and its children.
func xmlFailure(root element, body []byte, req Request) (Sign, bool) {
	name := root.XMLName.Local
	soapFault := root.child("Body").child("Fault")
	switch {
	case name == "Envelope" && soapFault.XMLName.Local != "":
		message := soapFault.child("faultstring").Text + soapFault.child("Reason").child("Text").Text
		return Sign{Text: "the body is a SOAP fault", Message: strings.TrimSpace(message)}, true
	case name == "methodResponse" && root.child("fault").XMLName.Local != "":
		return Sign{Text: "the body is an XML-RPC fault"}, true
	}

	// The root itself may be the sign, as in <error>…</error>.
	for _, fields := range []map[string]any{{name: root.value()}, root.fields()} {
		text, _ := json.Marshal(fields) // Strings always encode.
		top := levelsOf(text, "")
		if sign, found := top[0].failure(idIn(top, "", Request{}), req); found {
			sign.Text = fmt.Sprint("the XML's ", sign.Text)
			sign.Message = Message(body)
			return sign, true
		}
	}
	return Sign{}, false
}
