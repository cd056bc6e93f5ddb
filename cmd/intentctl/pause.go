package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

func pauseCommand(t *tool) *cobra.Command {
	signature := rulings.Ruling{Verdict: jobs.Cancel} // Its reason has the same limits.
	var until string
	cmd := &cobra.Command{
		Use:   "pause TARGET",
		Args:  oneTarget,
		Short: "Stop sending to a target, in every process",
		Long: `Stop sending to a target, in every process that uses the log.

The command takes two seconds. From then until you resume the target or --until has passed, no
request starts. One exception: if the log takes over half a second to answer, a request that it
already shows in flight may still go out.

Requests that have begun still finish. New ones are recorded, and are sent after the pause unless
you cancel them. Lookups go on. No worker sends the request of a wrapped client, so queue its
message again afterward.

TARGET is a name or its leading parts, in any case: bank covers bank and bank/acme, but not banking.
A final * matches any rest, and '*' covers all targets. If the same TARGET is already paused, you join
that pause, and the later end applies. You can shorten a pause only if it is yours alone.

Time doesn't stop. Requests expire, and one that is in doubt can outlive its idempotency key, and
then needs a decision. If an SDK brings a request's credentials, and the program's target has none,
the program must repeat that call after the pause.

"intentctl trace ` + ids.Pauses + `" shows all pauses so far.`,
		Example: "  intentctl pause bank --by ada --why \"wrong prices\"\n  intentctl pause '*' --by ada --why \"moving the database\" --until 4h",
		RunE: t.run(func(ctx context.Context, args []string) error {
			if signature.By == "" || signature.Why == "" {
				return usageErrorf(`a pause needs a name and a reason: add --by ada --why "wrong prices"`)
			}
			signature, err := cleanRuling(signature)
			if err := cmp.Or(err, checkPattern(args[0])); err != nil {
				return err
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error { return pause(ctx, t, log, args[0], signature, until) })
		}),
	}
	registerSignature(cmd, &signature)
	cmd.Flags().StringVar(&until, "until", "", `end the pause by itself after a duration, such as 4h, or at a time in UTC, such as "2026-12-28 14:05"`)
	return cmd
}

func resumeCommand(t *tool) *cobra.Command {
	var signature rulings.Ruling
	cmd := &cobra.Command{
		Use:   "resume TARGET",
		Args:  oneTarget,
		Short: "End a pause",
		Long: `End the pause that was given the same TARGET. Workers start on its backlog within two seconds.
The command says whose pause it has ended, and counts the requests that it releases, by action.
It counts those of wrapped clients separately: queue their messages again, or cancel them.

If a wider pause, such as '*', still covers the target, the command names it and exits with status 1.
Narrower pauses stay, and the command lists them.

The count can take ten seconds. If somebody pauses the same TARGET meanwhile, the command resumes
nothing, shows their reason, and exits with status 1.`,
		Example: "  intentctl resume bank --by ada",
		RunE: t.run(func(ctx context.Context, args []string) error {
			if err := checkPattern(args[0]); err != nil {
				return err
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error { return resume(ctx, t, log, args[0], signature) })
		}),
	}
	registerSignature(cmd, &signature)
	return cmd
}

// oneTarget is like cobra.ExactArgs(1), but names the usual cause of too many.
func oneTarget(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("name one target, not %d; put * in quotes, or the shell replaces it with the names of files", len(args))
	}
	return nil
}

func checkPattern(pattern string) error {
	if err := ids.CheckPattern(pattern); err != nil {
		return usageError{err}
	}
	return nil
}

func pause(ctx context.Context, t *tool, log store.WorkerStore, target string, signature rulings.Ruling, until string) error {
	before, now, err := engine.ViewPauses(ctx, log)
	if err != nil {
		return err
	}
	end, err := filters.ParseEnd(until, now)
	if err != nil {
		return usageErrorf("--until: %w", err)
	}

	p, err := rulings.Pause(ctx, log, target, signature, end)
	if err != nil {
		return err
	}
	old := before.At(now).Named(target)
	switch notApplied := explain.EndNotApplied(p, end, now); {
	case notApplied != "":
		t.printf("%s\n", notApplied)
	case old == nil:
	case !old.MayShorten(signature.By):
		t.printf("The target was already paused by somebody else, so the later end applies.\n")
	case !old.End.Equal(end):
		t.printf("This replaces an earlier pause: %s\n", display.Plain(old.String()))
	}

	// The pause holds, so nothing below may look like a failure.
	o, err := backlog.ReadOverview(ctx, log)
	var warning string
	if err == nil {
		printPauses(t, o.Pauses(target))
		warning, err = o.MissesEveryTarget(ctx, log, target)
	}
	if err != nil {
		warning = "the pause holds, but what it covers could not be read: " + t.log.redact(err.Error())
	}
	if warning != "" {
		printf(t.stderr, "intentctl: warning: %s\n", warning)
	}
	return nil
}

func resume(ctx context.Context, t *tool, log store.WorkerStore, target string, signature rulings.Ruling) error {
	before, now, err := engine.ViewPauses(ctx, log)
	if err != nil {
		return err
	}

	r, err := rulings.Resume(ctx, log, before.At(now), target, signature)
	if r.Ended != nil {
		t.printf("%s\n", r.Release.Text(r.Ended))
	}

	var refusal error
	switch remaining := explain.StillPaused(r.Lasting, target); {
	case errors.Is(err, rulings.ErrPauseChanged):
		refusal = fmt.Errorf("nothing was resumed, because somebody has paused %s while this command ran: read their reason before you resume again", explain.PatternName(target))
	case err != nil:
		return err
	case r.Lasting.Of(target) != nil:
		refusal = errors.New(remaining)
	case r.Ended == nil:
		t.printf("There is no pause of %s, so nothing was changed.\n", target)
	case remaining != "":
		t.printf("%s\n", remaining)
	}

	o, err := backlog.ReadOverview(ctx, log)
	if err == nil {
		printPauses(t, o.Pauses(""))
	}
	return errors.Join(refusal, err)
}

// printPauses describes each pause, and says how to end it.
func printPauses(t *tool, pauses []backlog.Pause) {
	for _, p := range pauses {
		target := p.Target
		if strings.Contains(target, "*") {
			target = "'" + target + "'"
		}
		t.printf("%s To end it: intentctl resume %s\n", p.Text(), target)
	}
}
