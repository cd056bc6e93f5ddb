// Package display makes untrusted text safe to show, and formats times and counts.
package display

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
)

// ServiceName returns the display name of a target's service, such as Bank for bank/tenant-17.
func ServiceName(target string) string {
	if target == "" {
		return "Service" // a name, so that it fits anywhere in a sentence
	}
	first, size := utf8.DecodeRuneInString(target)
	return Plain(string(unicode.ToUpper(first)) + ids.Service(target)[size:])
}

// TargetName is like [ServiceName], but returns a name with several parts in full.
func TargetName(target string) string {
	if ids.Service(target) != target {
		return Plain(target)
	}
	return ServiceName(target)
}

// Plain makes untrusted text safe to display. It hides credentials in URLs, and escapes
// characters that are invisible or change the direction of the text.
func Plain(s string) string {
	s = headers.Redact(s)
	if !strings.ContainsFunc(s, isHidden) && utf8.ValidString(s) {
		return s
	}

	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case isHidden(r) && !joinsLetters(s, i, r):
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		default:
			b.WriteString(s[i : i+n])
		}
		i += n
	}
	return b.String()
}

func isHidden(r rune) bool { return !unicode.IsGraphic(r) }

// joinsLetters reports whether the character at s[i] is a joiner or non-joiner that follows a
// character outside ASCII. Persian needs those, and so do emoji.
func joinsLetters(s string, i int, r rune) bool {
	return history.IsPrintable(r) && i > 0 && s[i-1] >= utf8.RuneSelf
}

// Lines is like [Plain], but keeps line breaks and tabs.
func Lines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		cells := strings.Split(line, "\t")
		for c := range cells {
			cells[c] = Plain(cells[c])
		}
		lines[i] = strings.Join(cells, "\t")
	}
	return strings.Join(lines, "\n")
}

// OneLine replaces each run of line breaks and tabs with a space.
func OneLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\r' || r == '\n' || r == '\t' }), " ")
}

// Trim removes what pasting and Windows leave around a text: any kind of space, and invisible
// characters such as a byte order mark.
func Trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}

// Line is like [Plain], but truncates the text to about n characters.
func Line(s string, n int) string {
	// Redact first, because a truncated URL might no longer be recognized.
	s = headers.Redact(s)

	count := 0
	for i := range s {
		if count == n {
			return Plain(s[:i]) + "…"
		}
		count++
	}
	return Plain(s)
}

var lineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// UnifyBreaks replaces the line breaks of browsers and of Windows.
func UnifyBreaks(s string) string { return lineBreaks.Replace(s) }

// invisible matches characters that encoding/json doesn't escape, but that can move a terminal's
// cursor or change the direction of text.
var invisible = regexp.MustCompile(`[^\pL\pM\pN\pP\pS\p{Zs}\n]`)

// EscapeInvisible makes JSON safe to print, without changing its value.
func EscapeInvisible(text string) string {
	if !strings.ContainsFunc(text, isHidden) {
		return text
	}
	return invisible.ReplaceAllStringFunc(text, func(char string) (escaped string) {
		for _, unit := range utf16.Encode([]rune(char)) {
			escaped += fmt.Sprintf(`\u%04x`, unit)
		}
		return escaped
	})
}

// Sentence ends a text with one period.
func Sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }
