package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/holds"
)

func TestCloseContradictions(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Contradicted(ctx, f.Store, "stands"))
	require.NoError(t, holds.Contradicted(ctx, f.Store, "overturned"))
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))
	const by = " --by ada --why checked"

	require.Contains(t, f.run(ctx, exitOK, "trace twice"), "ID at Bank: po_2")
	require.Contains(t, f.run(ctx, exitFailure, "retry stands"+by), "never sent again")
	require.Contains(t, f.run(ctx, exitFailure, "reject twice"+by), "confirmed")
	for job, decision := range map[string]string{"stands": "reject", "overturned": "confirm", "twice": "confirm"} {
		require.Contains(t, f.run(ctx, exitFailure, "delete "+job+" --yes"), "confirm")
		require.Contains(t, f.run(ctx, exitOK, "trace "+job), "intentctl "+decision+" "+job)

		f.run(ctx, exitOK, decision+" "+job+by)
		require.NotContains(t, f.run(ctx, exitOK, "trace "+job), "intentctl "+decision+" "+job)
		require.NoError(t, backdate(f.path))
		f.run(ctx, exitOK, "delete "+job+" --yes")
	}
}

func TestDuplicateAdvice(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))
	require.Contains(t, f.run(ctx, exitOK, "trace twice"), "If the duplicate turns out to be still in effect, undo it at Bank.")

	f.run(ctx, exitOK, "confirm twice --by ada --why refunded")
	require.NotContains(t, f.run(ctx, exitOK, "trace twice"), "not to have happened")
	require.Contains(t, f.run(ctx, exitOK, "find --decided 1h"), "Hold closed by ada")
}

// An operator needs the references to find both payouts, so --hide doesn't remove them.
func TestHideKeepsReferences(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := filled(t, 0)
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))

	require.Contains(t, f.run(ctx, exitOK, "trace twice --hide"), `both "po_1" and "po_2" have succeeded`)
	require.Contains(t, f.run(ctx, exitOK, "help"), "a contract's Where, and references are still shown")
}

// "It happened" is true of a payment that was made twice, but must not close its hold.
func TestBatchLeavesContradictions(t *testing.T) {
	t.Parallel()
	const left = `(?s)1 request stays on hold as duplicate_effect.*Affected: twice/payout\..*as contradicted.*Affected: disputed/payout\.`
	for way, confirmAll := range map[string]func(office) string{
		"filter": func(o office) string {
			dryRun := o.say(exitOK, "confirm --target bank")
			require.Regexp(o.t, left, dryRun)
			return o.say(exitOK, "confirm --target bank"+goAhead(dryRun))
		},
		"names": func(o office) string { return o.say(exitFailure, "confirm lost-0 twice lost-1 disputed"+asAda) },
		"list": func(o office) string {
			console := newTab(o.t, o.Log(), "ada")
			page := console.get("/list")
			require.Regexp(o.t, left, page)
			require.Contains(o.t, page, `data-reason="duplicate_effect"`)
			require.NotContains(o.t, page, "failed in different ways")
			return console.save(fill(page, "confirm", "all"))
		},
		"ticks": func(o office) string {
			console := newTab(o.t, o.Log(), "ada")
			form := fill(console.get("/list"), "confirm", "selected")
			require.Len(o.t, form["hold"], 2, "a contradiction can't be ticked")

			for _, job := range []string{"twice", "disputed"} {
				form.Add("hold", fill(console.get("/job?id="+job), "confirm", "").Get("hold"))
			}
			form.Set("count", "4")
			return console.save(form)
		},
	} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			eachOffice(t, func(t *testing.T, o office) {
				o.do("lost-0", "payout", "bank", "/lose", "Ann")
				o.do("lost-1", "payout", "bank", "/lose", "Bo")
				require.NoError(t, holds.Duplicate(t.Context(), o.Log(), "twice"))
				require.NoError(t, holds.Contradicted(t.Context(), o.Log(), "disputed"))
				require.Regexp(t, `twice +payout +On hold.* duplicate_effect`, o.say(exitAttention, "list --target bank"))

				answer := confirmAll(o)
				require.Contains(t, answer, "2 decisions saved, 2 skipped")
				require.Regexp(t, left, answer)
				require.ElementsMatch(t, []string{"twice", "disputed"}, o.export("job", "list"))

				// A filter that names the reason asks the question of the job's page.
				const question, choice = "do this twice?", "There is no duplicate, or I have undone it"
				console := newTab(t, o.Log(), "ada")
				dryRun := o.say(exitOK, "confirm --reason duplicate_effect")
				for _, text := range []string{dryRun, console.get("/list?reason=duplicate_effect"), console.get("/job?id=twice")} {
					require.Contains(t, text, question)
					require.Contains(t, text, choice)
				}
				o.say(exitOK, "confirm --reason duplicate_effect"+goAhead(dryRun))
				require.Contains(t, console.save(fill(console.get("/list?reason=contradicted"), "reject", "all")), "1 decision saved</h1>")
				require.Empty(t, o.export("job", "list"))
			})
		})
	}
}

func (o office) say(want exitStatus, command string) string {
	o.t.Helper()
	return o.run(want, strings.Fields(command)...)
}
