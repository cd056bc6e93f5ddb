package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/explain"
)

// print writes a document as JSON. It escapes characters that could move a
// terminal's cursor or change the text direction.
func (c *call) print(doc any) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(doc); err != nil {
		return err
	}
	text := b.Bytes()
	var out bytes.Buffer
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '\n' || unicode.IsGraphic(r):
			out.Write(text[:n])
		default: // can occur only inside a string
			for _, unit := range utf16.Encode([]rune{r}) {
				fmt.Fprintf(&out, `\u%04x`, unit)
			}
		}
		text = text[n:]
	}
	_, err := c.out.Write(out.Bytes())
	return err
}

// progress shows on a terminal how much of the work is done.
func (c *call) progress(at, of int) {
	if at >= of {
		c.statusLine("")
	} else {
		c.statusLine(explain.Number(at) + " of " + explain.Number(of))
	}
}

// statusLine replaces the current line of a terminal. It prints nothing to a file or a pipe.
func (c *call) statusLine(text string) {
	if f, ok := c.err.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
			fmt.Fprint(f, "\r\x1b[K", text)
		}
	}
}
