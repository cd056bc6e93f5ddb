// Package quiet keeps the default slog logger out of a test's output. Import it for its side
// effect.
//
// Most tests cause failures on purpose, and the library warns of each one, so a test that fails
// would be buried under thousands of lines. To see those warnings, pass a Logger that writes to
// t.Output. A test about the default logger calls log.SetOutput or slog.SetDefault.
package quiet

import (
	"log"
	"os"
	"regexp"
)

func init() { log.SetOutput(filter{}) }

// slogLine matches what the default slog logger writes to package log: a date, a time and a level.
var slogLine = regexp.MustCompile(`^\S+ \S+ (INFO|WARN|ERROR) `)

// filter keeps all other lines, such as those of log.Fatal, and the panics that an HTTP server
// logs.
type filter struct{}

func (filter) Write(line []byte) (int, error) {
	if slogLine.Match(line) {
		return len(line), nil
	}
	return os.Stderr.Write(line)
}
