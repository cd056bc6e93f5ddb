package explain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"mime"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
)

// Field is a value in the body of a request.
type Field struct{ Name, Value string }

const (
	maxFields = 40
	maxValue  = 300 // characters
)

// Fields returns the values of a JSON object or a form, in order. There are none if
// the body is something else.
func Fields(in intent.Intent) []Field {
	kind, _, _ := mime.ParseMediaType(in.Header.Get("Content-Type"))
	if kind == "application/x-www-form-urlencoded" {
		return formFields(string(in.Payload))
	}
	if !utf8.Valid(in.Payload) || !bytes.HasPrefix(bytes.TrimSpace(in.Payload), []byte("{")) || !json.Valid(in.Payload) {
		return nil
	}
	all := make([]Field, 0, 8)
	jsonFields(string(in.Payload), "", &all)
	return all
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
			all = append(all, Field{Line(n, 80), Line(v, maxValue)})
		}
	}
	return all
}

// jsonFields adds the fields of the first value in text, which must be valid JSON, and returns
// the rest. Nested values have names with dots. With a json.Decoder, this took a quarter of the
// time to sort by amount.
func jsonFields(text, name string, all *[]Field) (rest string) {
	token, rest := jsonToken(text)
	if token != "{" && token != "[" {
		if token != "null" {
			*all = append(*all, Field{Line(name, 80), Line(unquote(token), maxValue)})
		}
		return rest
	}
	if name != "" {
		name = Line(name, 80) + "."
	}
	for i := 1; len(*all) < maxFields; i++ {
		switch next, after := jsonToken(rest); {
		case next == "}" || next == "]":
			return after
		case token == "{":
			rest = jsonFields(after, name+unquote(next), all)
		default:
			rest = jsonFields(rest, name+strconv.Itoa(i), all)
		}
	}
	return ""
}

// jsonToken cuts the next token from the rest of a valid JSON object. It skips separators.
func jsonToken(text string) (token, rest string) {
	text = strings.TrimLeft(text, ",: \t\r\n")
	end := 1
	switch text[0] {
	case '{', '}', '[', ']':
	case '"':
		for ; text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end++
	default:
		end = strings.IndexAny(text, ",}] \t\r\n")
	}
	return text[:end], text[end:]
}

func unquote(token string) string {
	if !strings.Contains(token, `\`) {
		return strings.Trim(token, `"`)
	}
	var text string
	_ = json.Unmarshal([]byte(token), &text) // the token is valid
	return text
}

// keyFields lists substrings of field names, the most useful to an operator first.
var keyFields = []string{"amount", "total", "price", "name", "beneficiary", "customer", "recipient", "email", "to", "reference", "invoice", "number", "subject"}

// money lists the words for an amount, and parties those for a person or a company.
var money, parties = keyFields[:3], keyFields[3:9]

// rank returns the index of the first word that is part of the field's name, or len(words).
func (f Field) rank(words []string) int {
	last := strings.ToLower(f.Name[strings.LastIndexByte(f.Name, '.')+1:])
	if i := slices.IndexFunc(words, func(word string) bool { return last == word || len(word) > 2 && strings.Contains(last, word) }); i >= 0 {
		return i
	}
	return len(words)
}

// Party returns the person or company that a request is about, or an empty string.
func Party(fields []Field) string {
	best := Field{}
	for _, f := range fields {
		if f.Value != "" && f.rank(parties) < best.rank(parties) {
			best = f
		}
	}
	return best.Value
}

// Distinctive returns at most n fields that distinguish a request from similar ones.
func Distinctive(fields []Field, n int) []Field {
	all := slices.DeleteFunc(slices.Clone(fields), func(f Field) bool { return f.Value == "" })
	slices.SortStableFunc(all, func(a, b Field) int { return cmp.Compare(a.rank(keyFields), b.rank(keyFields)) })
	return all[:min(n, len(all))]
}

// Amount returns the amount of a request and its currency, judging by the names of its fields.
// It prefers "amount" to "fee_amount", and "total" to "items.1.amount".
func Amount(fields []Field) (amount float64, text, currency string) {
	best := math.MaxInt
	for _, f := range fields {
		name := strings.ToLower(f.Name)
		if strings.Contains(name, "currency") {
			currency = cmp.Or(currency, f.Value)
			continue
		}
		word := slices.IndexFunc(money, func(word string) bool { return strings.Contains(name, word) })
		if word < 0 {
			continue
		}
		rank := len(money)*strings.Index(name, money[word]) + word
		if v, err := strconv.ParseFloat(f.Value, 64); err == nil && rank < best && !math.IsNaN(v) && !math.IsInf(v, 0) {
			best, amount, text = rank, v, f.Value
		}
	}
	return amount, text, currency
}

// Title returns a label that distinguishes a request from similar ones. If hide is
// true, it omits values from the body.
func Title(in intent.Intent, hide bool) string {
	var parts []string
	if !hide {
		for _, f := range Distinctive(Fields(in), 2) {
			parts = append(parts, f.Name+" "+Line(f.Value, 60))
		}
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
