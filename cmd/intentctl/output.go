package main

import (
	"fmt"
	"io"
	"os"

	"github.com/intentlog/intentlog/internal/ops/display"
)

// This file writes to the terminal.

// printf is like fmt.Fprintf, except that every verb must be %s. It escapes the arguments, because
// text from the log could otherwise move the cursor or forge a line of output.
func printf(w io.Writer, format string, args ...any) {
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = display.Plain(fmt.Sprint(arg))
	}
	fmt.Fprintf(w, format, escaped...)
}

func (t *tool) printf(format string, args ...any) { printf(t.stdout, format, args...) }

func (t *tool) printLines(lines []string) {
	for _, line := range lines {
		t.printf("%s\n", line)
	}
}

// progress returns a function that shows a running count on the terminal's current line, and one
// that clears the line. Both do nothing if stderr is a file or a pipe.
func (t *tool) progress(what string) (show func(int), done func()) {
	if !isTerminal(t.stderr) {
		return func(int) {}, func() {}
	}

	const clearLine = "\r\x1b[K"
	show = func(n int) { fmt.Fprint(t.stderr, clearLine, display.Number(n), " ", what) }
	done = func() { fmt.Fprint(t.stderr, clearLine) }
	return show, done
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
