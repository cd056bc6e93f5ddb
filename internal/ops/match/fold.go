package match

import (
	"bytes"
	"html"
	"iter"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// folded is a text without its case, accents, spaces and punctuation. People don't type an ID or a
// name as the program has it.
type folded struct {
	chars   []byte // letters and digits, in UTF-8
	isBreak []bool // for each byte, whether it begins the text or follows a space or punctuation
	isRaw   bool   // the text may have several values
}

// foldedASCII has the folded form of each ASCII letter and digit, and 0 for any other byte.
var foldedASCII = func() (table [256]byte) {
	for c := range rune(utf8.RuneSelf) {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			table[c] = byte(unicode.ToLower(c))
		}
	}
	return table
}()

// plainLetters replaces the letters whose stroke Unicode doesn't treat as an accent.
var plainLetters = strings.NewReplacer("ø", "o", "ł", "l", "đ", "d", "ı", "i", "æ", "ae", "œ", "oe")

func fold(text string) (f folded) {
	f.set(text)
	return f
}

// set folds a text, and reuses the memory of the last one.
func (f *folded) set(text string) {
	chars := f.chars[:0]
	breaks := f.isBreak[:0]
	isBreak := true
	for i := 0; i < len(text); i++ {
		if c := foldedASCII[text[i]]; c != 0 {
			chars = append(chars, c)
			breaks = append(breaks, isBreak)
			isBreak = false
			continue
		}
		if text[i] < utf8.RuneSelf {
			isBreak = true
			continue
		}

		end := i
		for end < len(text) && text[end] >= utf8.RuneSelf {
			end++
		}
		for _, r := range plainLetters.Replace(foldCase(norm.NFKD.String(text[i:end]))) {
			if !unicode.In(r, unicode.Letter, unicode.Number, unicode.Mc) {
				isBreak = isBreak || !unicode.Is(unicode.Mn, r)
				continue
			}
			for chars = utf8.AppendRune(chars, r); len(breaks) < len(chars); isBreak = false {
				breaks = append(breaks, isBreak)
			}
		}
		i = end - 1
	}
	f.chars = chars
	f.isBreak = breaks
}

// endsWord reports whether a space, punctuation or the end of the text comes before a position.
func (f *folded) endsWord(i int) bool { return i == len(f.chars) || f.isBreak[i] }

// hasWordStart reports whether a word of the folded text begins with some characters.
func (f *folded) hasWordStart(chars []byte) bool {
	for start := range f.indexes(chars) {
		if f.isBreak[start] {
			return true
		}
	}
	return false
}

// indexes returns each position at which the folded text has some characters.
func (f *folded) indexes(chars []byte) iter.Seq[int] {
	return func(yield func(int) bool) {
		for from := 0; ; from++ {
			i := bytes.Index(f.chars[from:], chars)
			from += i
			if i < 0 || !yield(from) {
				return
			}
		}
	}
}

// foldCase returns text in a form in which neither case nor the encoding of accents matters.
func foldCase(text string) string { return norm.NFD.String(cases.Fold().String(text)) }

// unescape undoes one level of the escapes of JSON, URLs and XML, wherever they occur. It returns
// text itself unless that can change what a search finds.
func unescape(text string) string {
	if strings.IndexByte(text, '&') >= 0 {
		if plain := html.UnescapeString(text); plain != text {
			return plain
		}
	}
	if strings.IndexByte(text, '%') < 0 && !hasLetterEscape(text) {
		return text
	}

	var plain []byte
	for rest := text; ; {
		i := strings.IndexAny(rest, `\%`)
		if i < 0 {
			return string(append(plain, rest...))
		}
		plain, rest = appendUnescaped(append(plain, rest[:i]...), rest[i:])
	}
}

// hasLetterEscape reports whether a text has a backslash that is followed by more than punctuation.
func hasLetterEscape(text string) bool {
	for {
		i := strings.IndexByte(text, '\\')
		if i < 0 || i == len(text)-1 {
			return false
		}
		if foldedASCII[text[i+1]] != 0 {
			return true
		}
		text = text[i+1:]
	}
}

// appendUnescaped appends what the escape at the start of text stands for, and returns the rest.
func appendUnescaped(plain []byte, text string) (_ []byte, rest string) {
	hexAt := func(prefix string, at, digits int) rune {
		if end := at + len(prefix) + digits; end <= len(text) && strings.HasPrefix(text[at:], prefix) {
			if n, err := strconv.ParseUint(text[end-digits:end], 16, 16); err == nil {
				return rune(n)
			}
		}
		return -1
	}

	switch octet, unit := hexAt("%", 0, 2), hexAt(`\u`, 0, 4); {
	case octet >= 0:
		return append(plain, byte(octet)), text[3:]
	case utf16.IsSurrogate(unit) && hexAt(`\u`, 6, 4) >= 0:
		return utf8.AppendRune(plain, utf16.DecodeRune(unit, hexAt(`\u`, 6, 4))), text[12:]
	case unit >= 0:
		return utf8.AppendRune(plain, unit), text[6:]
	case text[0] == '\\' && len(text) > 1 && strings.IndexByte("bfnrt", text[1]) >= 0:
		return append(plain, ' '), text[2:]
	case text[0] == '\\' && len(text) > 1 && strings.IndexByte(`"/\`, text[1]) >= 0:
		return append(plain, text[1]), text[2:]
	}
	return append(plain, text[0]), text[1:]
}

// Fold returns only the letters and digits of a text, without their case and accents.
func Fold(text string) string { return string(fold(text).chars) }
