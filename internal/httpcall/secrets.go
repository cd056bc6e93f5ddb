package httpcall

import (
	"bytes"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// field is a form pair or a JSON member that carries a credential, in its original encoding.
type field struct {
	name string
	text []byte
}

// withoutSecrets removes the fields that carry credentials from a form or a JSON body.
func (s *Service) withoutSecrets(contentType string, body []byte) (rest []byte, taken []field, err error) {
	names := s.secretFields(body)
	if len(names) == 0 || len(body) == 0 {
		return body, nil, nil
	}
	rest, taken, ok := cut(contentType, body, names)
	if !ok {
		for _, name := range s.HTTP.SecretFields {
			if bytes.Contains(body, []byte(`name="`+name+`"`)) { // multipart
				return nil, nil, invalid("the field %q carries a credential and cannot be taken out of %q", name, contentType)
			}
		}
	}
	return rest, taken, nil
}

// secretFields returns the names of the fields that carry credentials: those of the contract,
// and those of OAuth 2.0 (RFC 6749 and 7521) if the body has them.
func (s *Service) secretFields(body []byte) []string {
	names := slices.Clip(s.HTTP.SecretFields)
	for _, name := range []string{"client_secret", "client_assertion", "refresh_token"} {
		if bytes.Contains(body, []byte(name)) {
			names = append(names, name)
		}
	}
	return names
}

// cut takes fields out of a body; ok is false for a body that is neither a form nor JSON.
func cut(contentType string, body []byte, names []string) (rest []byte, taken []field, ok bool) {
	switch media, _, _ := mime.ParseMediaType(contentType); {
	case media == "application/x-www-form-urlencoded":
		rest, taken = cutForm(body, names)
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		rest, taken = cutJSON(body, names)
	default:
		return body, nil, false
	}
	return rest, taken, true
}

func cutForm(body []byte, names []string) (rest []byte, taken []field) {
	var kept [][]byte
	for pair := range bytes.SplitSeq(body, []byte("&")) {
		name, _, _ := bytes.Cut(pair, []byte("="))
		if plain, err := url.QueryUnescape(string(name)); err == nil && slices.Contains(names, plain) {
			taken = append(taken, field{plain, pair})
			continue
		}
		kept = append(kept, pair)
	}
	return bytes.Join(kept, []byte("&")), taken
}

// cutJSON removes the named members from the outermost object.
func cutJSON(body []byte, names []string) (rest []byte, taken []field) {
	dec := json.NewDecoder(bytes.NewReader(body))
	if first, err := dec.Token(); err != nil || first != json.Delim('{') {
		return body, nil
	}
	rest = append(rest, body[:dec.InputOffset()]...)
	for some := false; dec.More(); {
		from := dec.InputOffset()
		name, err := dec.Token()
		var value json.RawMessage
		if err != nil || dec.Decode(&value) != nil {
			return body, nil // not JSON; the service will refuse it
		}
		member := bytes.TrimLeft(body[from:dec.InputOffset()], ", \t\r\n")
		if text, _ := name.(string); slices.Contains(names, text) {
			taken = append(taken, field{text, member})
			continue
		}
		if some {
			rest = append(rest, ',')
		}
		rest, some = append(rest, member...), true
	}
	if len(taken) == 0 {
		return body, nil
	}
	return append(rest, body[dec.InputOffset():]...), taken
}

// put adds fields to a body of the same kind as the one that they were taken from.
func put(body []byte, fields []field) []byte {
	for _, f := range fields {
		object, inner, _ := bytes.Cut(body, []byte("{"))
		switch {
		case f.text[0] != '"' && len(body) == 0:
			body = f.text
		case f.text[0] != '"':
			body = slices.Concat(body, []byte("&"), f.text)
		case bytes.HasPrefix(bytes.TrimSpace(inner), []byte("}")):
			body = slices.Concat(object, []byte("{"), f.text, inner)
		default:
			body = slices.Concat(object, []byte("{"), f.text, []byte(","), inner)
		}
	}
	return body
}

// SetField puts a credential into the body of a request, which must be a form or a JSON
// object. Without a body it does nothing, as with the requests of lookups.
func SetField(req *http.Request, name, value string) error {
	if req.Body == nil || req.Body == http.NoBody {
		return nil
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return err
	}
	_ = req.Body.Close()
	contentType := req.Header.Get("Content-Type")
	body, _, ok := cut(contentType, body, []string{name})
	if !ok {
		return invalid("a body of type %q has no field %q", contentType, name)
	}
	text := []byte(url.QueryEscape(name) + "=" + url.QueryEscape(value))
	if !strings.HasPrefix(contentType, "application/x-www-form-urlencoded") {
		text, _ = json.Marshal(map[string]string{name: value}) // strings always encode
		text = text[1 : len(text)-1]
	}
	setBody(req, put(body, []field{{name, text}}))
	return nil
}

// setBody gives a request a body that can be read again.
func setBody(req *http.Request, body []byte) {
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	req.Body, _ = req.GetBody()
	req.ContentLength = int64(len(body))
}
