package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/intentlog/intentlog/internal/ops/display"
)

// This file refuses the blank text that an unset shell variable leaves on a command line. If that
// passed for a flag or a name that was left out, retry --target bank --job "$JOB" would repeat every
// customer's payout, and cancel JOB "$ACTION" would cancel the whole job.

const blankAdvice = "if it comes from a variable, check that the variable is set"

func isBlank(text string) bool { return display.Trim(text) == "" }

// refuseBlankFlags makes each flag that takes a value refuse a blank one, in a command and in those
// below it.
func refuseBlankFlags(cmd *cobra.Command) {
	guard := func(f *pflag.Flag) {
		if takesValue := f.NoOptDefVal == ""; takesValue && !mayBeBlank(cmd, f.Name) {
			f.Value = notBlank{f.Value}
		}
	}
	cmd.Flags().VisitAll(guard)
	cmd.PersistentFlags().VisitAll(guard)

	for _, sub := range cmd.Commands() {
		refuseBlankFlags(sub)
	}
}

// mayBeBlank reports whether a flag is left to its command's own rules. These flags select nothing,
// and an empty end must not delay a pause.
func mayBeBlank(cmd *cobra.Command, flag string) bool {
	return slices.Contains([]string{"by", "why", "message", "reference", "role"}, flag) || (cmd.Name() == "pause" && flag == "until")
}

// notBlank is the value of a flag that refuses blank text.
type notBlank struct{ pflag.Value }

func (v notBlank) Set(text string) error {
	if isBlank(text) {
		return errors.New("the value is empty; " + blankAdvice)
	}
	return v.Value.Set(text)
}

// cleanNames trims a command's arguments, and refuses a blank one. The exception is a list of names,
// as in "delete JOB...", which often comes from a file by way of xargs. Its empty lines are dropped,
// as long as a name remains.
func cleanNames(cmd *cobra.Command, args []string) ([]string, error) {
	var names []string
	for _, arg := range args {
		if !isBlank(arg) {
			names = append(names, display.Trim(arg))
		}
	}

	isList := strings.Contains(cmd.Use, "...") && len(names) > 0
	if i := slices.IndexFunc(args, isBlank); i >= 0 && !isList {
		return nil, usageErrorf("argument %d of %s is empty; %s", i+1, cmd.Name(), blankAdvice)
	}
	return names, nil
}
