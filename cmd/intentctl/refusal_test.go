package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
)

// Whatever state a job is in, each command that refuses it names a command that works. Running
// that command ends the job, so that it can be deleted.
func TestRefusalsNameCommandThatWorks(t *testing.T) {
	t.Parallel()
	const by = " --by ada --why checked"
	ctx := t.Context()
	f := filled(t, 1)
	require.NoError(t, holds.Pending(ctx, f.Store, 1))
	require.NoError(t, holds.Contradicted(ctx, f.Store, "disputed"))
	require.NoError(t, holds.Duplicate(ctx, f.Store, "twice"))
	require.NoError(t, bankWorker(t, f).Enqueue(ctx, "queued", "pay", intent.POST("bank", "/", nil)))
	damaged := store.Event{JobID: "damaged", EventID: "damaged/1", Attempt: 1, Step: 1, Type: store.Started}
	_, err := f.Append(ctx, damaged.JobID, store.Head{}, []store.Event{damaged}, store.Index{})
	require.NoError(t, err)

	for _, tt := range []struct {
		job     string
		refused []string
		named   string // matches the command in each refusal
		flags   string
	}{
		{"invoice-0", []string{"cancel", "give-up"}, `confirm invoice-0/\S+`, by},
		{"transfer-0", []string{"cancel", "give-up", "confirm", "reject", "retry"}, `report succeeded\|failed transfer-0/\w+`, " --by ada"},
		{"queued", []string{"give-up", "confirm", "reject", "retry"}, `cancel queued/pay`, by},
		{"disputed", []string{"cancel", "retry"}, `reject disputed/\S+`, by},
		{"twice", []string{"cancel", "reject", "retry"}, `confirm twice/\S+`, by},
		{"damaged", []string{"cancel", "give-up", "confirm", "reject", "retry"}, `delete damaged --damaged`, " --yes"},
	} {
		named := regexp.MustCompile("intentctl (" + tt.named + ")")
		var refusal string
		for _, command := range tt.refused {
			refusal = f.run(ctx, exitFailure, command+" "+tt.job+by)
			require.Regexp(t, named, refusal, command)
		}
		if tt.job != "damaged" {
			require.Regexp(t, named, f.run(ctx, exitOK, "delete "+tt.job))
			require.Regexp(t, named, f.run(ctx, exitFailure, "delete "+tt.job+" --yes"))
		}

		command := regexp.MustCompile(`\|failed`).ReplaceAllString(named.FindStringSubmatch(refusal)[1], "")
		f.run(ctx, exitOK, command+tt.flags)
		require.NoError(t, backdate(f.path))
		f.run(ctx, exitOK, "delete "+tt.job+" --yes")
	}
	require.Contains(t, f.run(ctx, exitOK, "verify"), "0 events read")
}
