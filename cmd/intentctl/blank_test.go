package main

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var blanks = []string{"", " ", "\r", "\u00a0\ufeff\u200b"}

// eachCommand calls fn for each command in the tree that does something.
func eachCommand(cmd *cobra.Command, fn func(*cobra.Command)) {
	if cmd.Runnable() {
		fn(cmd)
	}
	for _, sub := range cmd.Commands() {
		eachCommand(sub, fn)
	}
}

// The flags are only parsed, so that a failure can't start a server, or reach $INTENTLOG_LOG.
func TestEveryFlagRefusesBlanks(t *testing.T) {
	t.Parallel()
	exceptions := []string{"by", "why", "message", "reference", "role"}
	var refused []string
	eachCommand((&tool{stdout: io.Discard, stderr: io.Discard}).root(), func(cmd *cobra.Command) {
		require.NoError(t, cmd.ParseFlags(nil)) // adds the global flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			name := cmd.Name() + " --" + f.Name
			for _, blank := range blanks {
				switch err := cmd.ParseFlags([]string{"--" + f.Name + "=" + blank}); {
				case slices.Contains(exceptions, f.Name), name == "pause --until":
					assert.NoError(t, err, name)
				case f.NoOptDefVal != "":
					assert.Error(t, err, name)
				default:
					assert.ErrorContains(t, err, "the value is empty", name)
					refused = append(refused, name)
				}
			}
		})
	})
	require.Subset(t, refused, []string{"serve --listen", "proxy --listen", "migrate --dir", "expire --log", "list --schema", "cancel --until"})
}

func TestEveryCommandRefusesBlankNames(t *testing.T) {
	t.Parallel()
	lists := []string{"confirm", "reject", "retry", "recover", "erase", "delete"}
	missing := t.TempDir() + "/missing/intents.db"
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // A command that accepts the name must not get far.

	eachCommand((&tool{stdout: io.Discard, stderr: io.Discard}).root(), func(cmd *cobra.Command) {
		for _, blank := range blanks {
			rows := [][]string{{blank}, {blank, blank}}
			if !slices.Contains(lists, cmd.Name()) {
				rows = append(rows, []string{"failed", blank}, []string{blank, "job"}, []string{"failed", "job", blank})
			}
			for _, names := range rows {
				var out bytes.Buffer
				args := slices.Concat([]string{"--log", missing}, strings.Fields(cmd.CommandPath())[1:], names)
				if cmd.Name() == "report" {
					args = append(args, "--by", "ada")
				}
				assert.Equal(t, exitUsage, run(ctx, args, &out, &out), "%q", args)
				if cmd.ValidateArgs(names) == nil {
					assert.Contains(t, out.String(), "is empty", "%q", args)
				}
			}
		}
	})
}

func TestEmptyVariableSelectsNothing(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.do("lost", "payout", "bank", "/lose", "Ann")
		o.enqueue("queued", "payout", "bank", "Bob")
		for _, args := range [][]string{
			{"retry", "--target", "bank", "--job", "", "--by", "ada", "--why", "absent"},
			{"retry", "--job", "", "--job", "lost"},
			{"retry", "", "--target", "bank"},
			{"cancel", "queued", "", "--by", "ada", "--why", "a mistake"},
			{"erase", "", "--older", "90d", "--yes"},
			{"find", ""},
		} {
			require.Contains(t, o.run(exitUsage, args...), "is empty", args)
		}
		require.ElementsMatch(t, []string{"lost On hold", "queued In progress"}, o.export("job state", "find", "--target", "bank"))

		o.run(exitOK, "confirm", "", "lost", "\r", "--by", "ada", "--why", "on the statement", "--reference", "")
		o.run(exitOK, "pause", "bank", "--by", "ada", "--why", "wrong prices", "--until", "")
		o.run(exitOK, "resume", "bank", "--by", "", "--why", "")
	})
}
