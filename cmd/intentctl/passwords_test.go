package main

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/intentlog/intentlog/internal/test/passwords"
)

func TestErrorsQuoteNoArgumentsPassword(t *testing.T) {
	f := filled(t, 1)
	t.Chdir(t.TempDir())
	t.Setenv("INTENTLOG_LOG", f.path)
	t.Setenv("PGHOST", "127.0.0.1") // for a --log without a host
	t.Setenv("PGPORT", "1")

	for _, text := range passwords.Texts {
		lines := [][]string{{text}, {"list", "--log", text}, {"list", "--" + text}, {"list", "-" + text}, {"report", "failed", text}}
		for _, cmd := range (&tool{stdout: io.Discard, stderr: io.Discard}).root().Commands() {
			if slices.Contains([]string{"serve", "proxy"}, cmd.Name()) { // They would listen.
				continue
			}

			command := []string{cmd.Name()}
			if cmd.Flags().Lookup("by") != nil {
				command = append(command, "--by=ada", "--why=test")
			}
			lines = append(lines, append(slices.Clone(command), text), append(slices.Clone(command), "order", text))
			cmd.Flags().VisitAll(func(flag *pflag.Flag) { lines = append(lines, append(slices.Clone(command), "--"+flag.Name+"="+text)) })
		}
		lines = append(lines, []string{"proxy", "--config", text}, []string{"proxy", text}, []string{"serve", text})

		for _, args := range lines {
			var stderr bytes.Buffer
			run(t.Context(), args, io.Discard, &stderr)
			passwords.Check(t, stderr.String(), strings.Join(args, " "))
		}
	}
}
