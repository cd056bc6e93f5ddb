package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/explain"
)

// completion prints a shell completion script. The script calls intentctl, so it can
// also complete the log's targets.
func completion(ctx context.Context, c *call) error {
	const ask = "intentctl completion line"
	switch c.args[0] {
	case "bash":
		fmt.Fprintf(c.out, "complete -o default -C %q intentctl\n", ask)
	case "zsh":
		fmt.Fprintf(c.out, "autoload -U +X bashcompinit && bashcompinit\ncomplete -o default -C %q intentctl\n", ask)
	case "fish":
		fmt.Fprintf(c.out, "complete -c intentctl -a '(COMP_LINE=(commandline -cp | string collect) %s)'\n", ask)
	case "line":
		words := strings.Split(os.Getenv("COMP_LINE"), " ")
		all, _ := c.candidates(ctx, words) // an error would garble the command line
		for _, word := range all {
			if strings.HasPrefix(word, words[len(words)-1]) {
				fmt.Fprintln(c.out, word)
			}
		}
	default:
		return misuse(fmt.Sprintf("there is completion for bash, zsh and fish, not for %q", c.args[0]))
	}
	return nil
}

// candidates returns the completions of the last word.
func (c *call) candidates(ctx context.Context, words []string) (all []string, err error) {
	switch before := words[max(0, len(words)-2)]; before {
	case "-log", "-keys", "-by", "-why", "-job", "-older", "-count", "-reference", "-plan", "-decided":
		return nil, nil
	case "-reason":
		return explain.Reasons(), nil
	case "-state":
		return states, nil
	case "-target":
		if i := slices.Index(words, "-log"); i >= 0 && i < len(words)-2 {
			c.log = words[i+1]
		}
		log, err := c.openLog(ctx, false)
		if err != nil {
			return nil, err
		}
		o, err := explain.Look(ctx, log)
		if err == nil {
			all = o.Targets
		}
		return all, errors.Join(err, log.Close())
	}
	var flags func(*call, *flag.FlagSet)
	for _, word := range words[:len(words)-1] {
		if cmd := find(word); cmd != nil {
			flags = cmd.flags
		}
	}
	if flags == nil {
		all = names()
	}
	(&call{}).flags("", flags).VisitAll(func(f *flag.Flag) { all = append(all, "-"+f.Name) })
	return all, nil
}

func names() (all []string) {
	for _, cmd := range commands() {
		all = append(all, cmd.name)
	}
	return all
}
