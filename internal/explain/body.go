package explain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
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

// Fields returns the values in a request's body, in order and fit for display, if the body is a JSON
// object or a form. For any other body it returns nil.
func Fields(in intent.Intent) []Field {
	fields := rawFields(in)
	for i, f := range fields {
		fields[i] = Field{Line(f.Name, 80), Line(f.Value, maxValue)}
	}
	return fields
}

// rawFields is like [Fields], but leaves the values as they are.
func rawFields(in intent.Intent) []Field {
	contentType := in.Header.Get("Content-Type")
	if httpbody.IsForm(contentType) {
		return formFields(string(in.Payload))
	}
	if httpbody.MediaType(contentType) == "multipart/form-data" {
		return multipartFields(contentType, in.Payload)
	}
	if !utf8.Valid(in.Payload) || !bytes.HasPrefix(bytes.TrimSpace(in.Payload), []byte("{")) || !json.Valid(in.Payload) {
		return nil
	}

	dec := json.NewDecoder(bytes.NewReader(in.Payload))
	dec.UseNumber() // so that 7.10 isn't shown as 7.1
	return appendJSONFields(nil, dec, "")
}

func formFields(body string) (all []Field) {
	for pair := range strings.SplitSeq(body, "&") {
		name, value, _ := strings.Cut(pair, "=")
		n, err1 := url.QueryUnescape(name)
		v, err2 := url.QueryUnescape(value)
		if err1 != nil || err2 != nil {
			return nil
		}
		if n != "" && len(all) < maxFields {
			all = append(all, Field{n, v})
		}
	}
	return all
}

// multipartFields returns the fields of a multipart form. A file is represented by its name.
func multipartFields(contentType string, body []byte) (all []Field) {
	_, params, _ := mime.ParseMediaType(contentType) // Without a boundary, there are no parts.
	parts := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	for len(all) < maxFields {
		part, err := parts.NextPart()
		if err != nil {
			break
		}
		value, _ := io.ReadAll(part) // A part that is cut short is shown as far as it goes.
		all = append(all, Field{part.FormName(), cmp.Or(part.FileName(), string(value))})
	}
	return all
}

// appendJSONFields flattens the decoder's next value, which must be valid JSON, and appends its
// fields. Nested values get dotted names, such as "lines.1.price".
func appendJSONFields(fields []Field, dec *json.Decoder, name string) []Field {
	token, _ := dec.Token()
	if token == nil {
		return fields
	}
	if _, isNested := token.(json.Delim); !isNested {
		return append(fields, Field{name, fmt.Sprint(token)})
	}

	if name != "" {
		name = Line(name, 80) + "."
	}
	for i := 1; len(fields) < maxFields && dec.More(); i++ {
		var key any = i
		if token == json.Delim('{') {
			key, _ = dec.Token()
		}
		fields = appendJSONFields(fields, dec, name+fmt.Sprint(key))
	}
	_, _ = dec.Token() // the closing bracket
	return fields
}

// keyFields lists words to look for in field names, starting with those that best help an operator
// recognize a request.
var keyFields = []string{"amount", "total", "price", "name", "beneficiary", "customer", "recipient", "email", "to", "reference", "invoice", "number", "subject"}

var (
	money   = keyFields[:3]  // words for an amount
	parties = keyFields[3:9] // words for a person or a company
)

// rank returns the index of the first word that appears in the field's name, or len(words) if none
// does.
func (f Field) rank(words []string) int {
	last := strings.ToLower(f.Name[strings.LastIndexByte(f.Name, '.')+1:])
	if i := slices.IndexFunc(words, func(word string) bool { return last == word || (len(word) > 2 && strings.Contains(last, word)) }); i >= 0 {
		return i
	}
	return len(words)
}

// partyOf returns the person or company that a request is about, or an empty string. It looks at the
// fields of the body, and then at headers such as To or X-Recipient.
func partyOf(fields []Field, header http.Header) string {
	if party := bestParty(fields); party != "" {
		return party
	}

	var named []Field
	for _, name := range slices.Sorted(maps.Keys(header)) {
		named = append(named, Field{name[strings.LastIndexByte(name, '-')+1:], strings.Join(header[name], ", ")})
		if strings.Contains(strings.ToLower(name), "recipient") {
			named[len(named)-1].Name = "recipient"
		}
	}
	// A header such as X-App-Name is about the sender.
	return bestParty(slices.DeleteFunc(named, func(f Field) bool { return strings.EqualFold(f.Name, "name") }))
}

func bestParty(fields []Field) string {
	best := Field{}
	for _, f := range fields {
		if f.Value != "" && f.rank(parties) < best.rank(parties) {
			best = f
		}
	}
	return best.Value
}

// distinctive returns at most n fields that distinguish a request from similar ones.
func distinctive(fields []Field, n int) []Field {
	all := slices.DeleteFunc(slices.Clone(fields), func(f Field) bool { return f.Value == "" })
	slices.SortStableFunc(all, func(a, b Field) int { return cmp.Compare(a.rank(keyFields), b.rank(keyFields)) })
	return all[:min(n, len(all))]
}

// An amount is the sum of money in a request. The zero amount means that none was found.
type amount struct {
	value    float64
	text     string // the number as written in the request
	currency string // may be empty
	unit     string // such as "cents", if the field's name says so
}

// String formats the amount as "17.99 EUR" or "1799 EUR cents".
func (a amount) String() string {
	return strings.Join(strings.Fields(a.text+" "+a.currency+" "+a.unit), " ")
}

// subunits maps the words in a field's name to the units that they stand for. Without the unit, an
// operator would read 1799 cents as a hundred times as much.
var subunits = map[string]string{"cents": "cents", "pence": "pence", "minor": "minor units", "micros": "micros"}

// nameWords matches the words of a name in snake case, camel case or upper case.
var nameWords = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)

// unitOf returns the subunit that a field's name mentions, or an empty string.
func unitOf(name string) string {
	for _, word := range nameWords.FindAllString(name, -1) {
		if unit := subunits[strings.ToLower(word)]; unit != "" {
			return unit
		}
	}
	return ""
}

// amountOf returns the amount of a request, judging by the names of its fields. It prefers "amount"
// to "fee_amount", and "total" to "items.1.amount". It never returns a currency without a number.
func amountOf(fields []Field) amount {
	var best amount
	var currency string
	bestRank := math.MaxInt
	for _, f := range fields {
		if strings.Contains(strings.ToLower(f.Name), "currency") {
			currency = cmp.Or(currency, f.Value)
			continue
		}

		rank := moneyRank(f.Name)
		value, err := strconv.ParseFloat(f.Value, 64)
		isFinite := err == nil && !math.IsNaN(value) && !math.IsInf(value, 0)
		if isFinite && rank < bestRank {
			best = amount{value: value, text: f.Value, unit: unitOf(f.Name)}
			bestRank = rank
		}
	}

	if best.text != "" {
		best.currency = currency
	}
	return best
}

// moneyRank returns a lower number the more a field's name suggests the request's amount, and
// [math.MaxInt] if it doesn't suggest money at all.
func moneyRank(name string) int {
	lower := strings.ToLower(name)
	for i, word := range money {
		if at := strings.Index(lower, word); at >= 0 {
			return at*len(money) + i
		}
	}

	// These units imply money. The others don't: "minor" can be a version, and "micros" a duration.
	if unit := unitOf(name); unit == "cents" || unit == "pence" {
		return math.MaxInt - 1
	}
	return math.MaxInt
}

// titleOf returns a label that distinguishes a request from similar ones. If hide is true, the
// label contains nothing from the body.
func titleOf(in intent.Intent, hide bool) string {
	var parts []string
	if !hide {
		for _, f := range distinctive(Fields(in), 2) {
			parts = append(parts, f.Name+" "+Line(f.Value, 60))
		}
	}

	if party := partyOf(nil, in.Header); party != "" && len(parts) < 2 {
		parts = append(parts, "to "+Line(party, 60))
	}

	switch {
	case len(parts) > 0:
		return strings.Join(parts, " · ")
	case hide || len(in.Payload) == 0 || !utf8.Valid(in.Payload):
		return in.Action[strings.LastIndexByte(in.Action, '/')+1:] + " · " + Count(len(in.Payload), "byte", "bytes")
	}
	return Line(string(in.Payload), 80)
}

// Route returns the method and path of a request.
func Route(in intent.Intent) string {
	if in.Method == "" && in.Path == "" {
		return "a request"
	}
	return Line(strings.TrimSpace(in.Method+" "+in.Path), 200)
}
