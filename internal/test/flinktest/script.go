package flinktest

import (
	"errors"
	"fmt"
	"strings"
)

// ErrUnterminated reports that a script ends inside a quote, a comment or a statement.
var ErrUnterminated = errors.New("unterminated")

// Statement is one statement of a script.
type Statement struct {
	Text string // without comments around it and without the semicolon
	Line int    // where it begins, from 1
}

// space is SQL's white space. Other Unicode spaces are left for the parser to reject.
const space = " \t\n\v\f\r"

// Split splits a script at semicolons outside quotes ('text', "text", `name`) and
// comments (--, // and /* */). It replaces comments with spaces, but keeps hints (/*+
// */). If the script ends in a quote or a comment, or without a semicolon, the error
// wraps [ErrUnterminated].
func Split(script string) ([]Statement, error) {
	var statements []Statement
	var text strings.Builder
	line := 1
	begin := 0 // begin is 0 until the statement's first character
	for i := 0; i < len(script); {
		piece, what, err := next(script[i:])
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		switch what {
		case semicolon:
			if begin > 0 {
				statements = append(statements, Statement{strings.Trim(text.String(), space), begin})
			}
			text.Reset()
			begin = 0
		case comment:
			text.WriteByte(' ')
		case words:
			if begin == 0 && strings.Trim(piece, space) != "" {
				begin = line
			}
			text.WriteString(piece)
		}
		line += strings.Count(piece, "\n")
		i += len(piece)
	}
	if begin > 0 {
		return nil, fmt.Errorf("line %d: %w statement: no semicolon after %.40q", begin, ErrUnterminated, strings.Trim(text.String(), space))
	}
	return statements, nil
}

type token int

const (
	words token = iota // a character or a quoted text
	comment
	semicolon
)

// next returns the first token of s, which must not be empty.
func next(s string) (piece string, what token, err error) {
	switch {
	case s[0] == ';':
		return s[:1], semicolon, nil
	case s[0] == '\'', s[0] == '"', s[0] == '`':
		// An escaped (doubled) quote is read as the end of one string and the start of another,
		// which has the same effect.
		end := strings.IndexByte(s[1:], s[0])
		if end < 0 {
			return "", 0, fmt.Errorf("%w quote %.40q", ErrUnterminated, s)
		}
		return s[:end+2], words, nil
	case strings.HasPrefix(s, "--"), strings.HasPrefix(s, "//"):
		end := strings.IndexByte(s, '\n')
		if end < 0 {
			end = len(s)
		}
		return s[:end], comment, nil
	case strings.HasPrefix(s, "/*"):
		end := strings.Index(s[2:], "*/")
		if end < 0 {
			return "", 0, fmt.Errorf("%w comment %.40q", ErrUnterminated, s)
		}
		if strings.HasPrefix(s, "/*+") {
			return s[:end+4], words, nil
		}
		return s[:end+4], comment, nil
	default:
		return s[:1], words, nil
	}
}
