package explain_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/worker"
)

func story(timeline *jobs.Timeline) string {
	var lines []string
	for _, step := range explain.StepsOf(timeline, false) {
		lines = append(lines, step.Text)
	}
	return strings.Join(lines, "\n")
}

func offered(c *explain.Case) (decisions []string) {
	for _, choice := range c.Choices() {
		decisions = append(decisions, choice.Value)
	}
	return decisions
}

// caseOf describes the foremost hold of a job.
func caseOf(timeline *jobs.Timeline) *explain.Case {
	return explain.CaseOf(timeline.Foremost(), false)
}

func scheduleOf(t *testing.T, w *worker.Worker, timeline *jobs.Timeline) string {
	t.Helper()
	next, err := jobs.ReadNextCheck(t.Context(), w.Log(), timeline)
	require.NoError(t, err)
	return payload.JoinFields(explain.Schedule(timeline.Foremost(), next))
}
