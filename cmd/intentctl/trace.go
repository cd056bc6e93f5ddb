package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

func traceCommand(t *tool) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "trace JOB",
		Args:    cobra.ExactArgs(1),
		Short:   "Show what happened in a job, and what you can do about it",
		Long:    "Show what happened in a job, and what you can do about it.\nYou can also pass an action ID from a log message or alert, such as invoice-20817/payout,\nor the text that your program has passed to intent.ID.",
		Example: "  intentctl trace invoice-20817",
		RunE: t.run(func(ctx context.Context, args []string) error {
			return t.withLog(ctx, readOnly, func(log store.WorkerStore) error {
				timeline, err := findJob(ctx, log, args[0])
				if err != nil {
					return err
				}
				if asJSON {
					return printEvents(t, timeline)
				}

				next, err := jobs.ReadNextCheck(ctx, log, timeline)
				if err != nil {
					return err
				}
				printSituation(t, timeline, next, explain.PauseNote(ctx, log, timeline))
				printSteps(t, timeline)
				return nil
			})
		}),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the events as JSON")
	return cmd
}

// printSituation prints the state of the job and its actions, why it is on hold, and the commands
// that apply to it.
func printSituation(t *tool, timeline *jobs.Timeline, next jobs.Check, pauseNote string) {
	t.printf("%s: %s\n", timeline.ID, timeline.State())
	if summary := strings.TrimSpace(explain.Situation(timeline) + " " + pauseNote); summary != "" {
		t.printf("%s\n", summary)
	}
	for _, f := range explain.Schedule(timeline.Foremost(), next) {
		t.printf("  %s: %s\n", f.Name, f.Value)
	}
	if actions := table.RowsOf(timeline, next); len(actions) > 1 {
		t.printf("\n")
		printRows(t, actions)
	}

	if timeline.Err != nil {
		printCase(t, explain.CaseOfUnreadable(timeline))
	}
	var choices []string
	for _, hold := range timeline.Holds() {
		c := explain.CaseOf(hold, t.hide)
		printCase(t, c)
		choices = append(choices, choicesOf(c)...)
	}

	effects := map[string]string{jobs.Cancel: explain.CancelEffect, history.Stop: "Stop it. " + explain.StopEffect}
	for _, a := range timeline.Actions() {
		if verdict := a.CancelVerdict(); verdict != "" {
			choices = append(choices, "intentctl cancel "+a.ID+` --by YOU --why "THE REASON"`, "  "+effects[verdict])
		}
	}
	if timeline.CanGiveUp() {
		choices = append(choices, "intentctl give-up "+timeline.ID+` --by YOU --why "THE REASON"`, "  "+explain.GiveUpEffect)
	}
	if len(choices) > 0 {
		t.printf("\nWhat you can decide\n")
	}
	for _, line := range choices {
		t.printf("  %s\n", line)
	}
}

func printCase(t *tool, c *explain.Case) {
	t.printf("\n%s\n", c.Title)
	if c.ID != "" {
		t.printf("  Action %s, hold %s\n", c.Name, c.ID)
	}
	for _, line := range append(c.Known, c.Next) {
		t.printf("  %s\n", line)
	}
	if c.MayHaveArrived && c.Clues.Any() {
		printClues(t, c)
	}
}

// choicesOf returns the command for each decision that a hold allows, with lines that explain it.
func choicesOf(c *explain.Case) (lines []string) {
	for _, choice := range c.Choices() {
		lines = append(lines, "intentctl "+choice.Value+" "+c.ID+` --by YOU --why "WHAT YOU SAW"`, "  "+choice.Label+". "+strings.TrimSpace(choice.Effect+" "+choice.Safe))
		if choice.Value == history.Confirm && c.NoReject == "" { // a confirmed action keeps its reference
			lines = append(lines, "  If "+c.Service+" shows an ID for it, add: --reference ID")
		}
		if choice.Value == history.Confirm && c.LacksResponse {
			lines = append(lines, "  To supply what "+c.Service+" would have answered, add: --response JSON")
		}
		for _, risk := range choice.Risks {
			lines = append(lines, "  "+risk.Title+" "+risk.Text)
		}
		if choice.IfWrong != "" {
			lines = append(lines, "  "+choice.IfWrong)
		}
	}
	return lines
}

// printClues prints the details that help an operator find the request in the service's records.
func printClues(t *tool, c *explain.Case) {
	t.printf("\nLook for this at %s\n", c.Service)
	if where := c.Clues.Words + c.Clues.Link; where != "" {
		t.printf("  %s\n", where)
	}
	for _, f := range c.Clues.Fields {
		t.printf("  %s: %s\n", f.Name, f.Value)
	}
	if c.Clues.Key != "" {
		t.printf("  ID in the %s: %s\n    %s\n", c.Clues.In, c.Clues.Key, c.Clues.Caution)
	}
}

func printSteps(t *tool, timeline *jobs.Timeline) {
	const maxBody = 4000
	t.printf("\nWhat happened (UTC)\n")
	for _, step := range explain.StepsOf(timeline, t.hide) {
		text := step.Text
		if step.Action != "" {
			text = step.Action + ": " + text
		}
		if step.Worker != "" {
			text += " (worker: " + step.Worker + ")"
		}
		if step.State != "" {
			text += " [" + string(step.State) + "]"
		}
		if step.Reference != "" {
			text += " reference " + step.Reference
		}

		details := []string{step.IfWrong}
		body := step.Response.Body
		if step.Saved != nil {
			req := jobs.RequestOf(step.Saved)
			names := "action " + req.Action
			if req.Target != "" {
				names += ", target " + req.Target
			}
			body = req.Payload
			details = append(details, names)
			for _, name := range slices.Sorted(maps.Keys(req.Header)) {
				details = append(details, name+": "+strings.Join(req.Header[name], ", "))
			}
		}
		if !t.hide {
			details = append(details, display.Line(string(body), maxBody), display.Line(string(step.Output), maxBody))
		}

		lines := strings.Split(text, "\n") // A reason can have several.
		t.printf("  %s  %s\n", step.At.Format("2006-01-02 15:04:05.000"), lines[0])
		for _, line := range append(lines[1:], details...) {
			if line != "" {
				t.printf("%27s%s\n", "", line)
			}
		}
	}
}

// printEvents prints every event as recorded, except for credentials in URLs.
func printEvents(t *tool, timeline *jobs.Timeline) error {
	events := []map[string]any{}
	for _, r := range timeline.Records {
		e := map[string]any{
			"step": r.Step, "committed": time.UnixMilli(r.CommitMS).UTC(), "event_id": r.EventID, "type": r.Type,
			"action_id": r.ActionID, "payload_digest": r.PayloadDigest, "detail": headers.Redact(r.Detail),
		}
		if t.hide && r.Type != store.Started && r.Type != store.HoldResolved {
			delete(e, "detail")
		}
		if t.hide && r.Type == store.HoldResolved {
			e["detail"] = headers.Redact(withoutResponse(r.Detail))
		}
		events = append(events, e)
	}

	text, err := json.MarshalIndent(map[string]any{"job": timeline.ID, "state": timeline.State(), "events": events}, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(t.stdout, display.EscapeInvisible(string(text)))
	return err
}

// withoutResponse returns the detail of a decision with only the status of the response that it
// supplies, because the rest is payload. It returns "" for a detail that can't be read.
func withoutResponse(detail string) string {
	var r history.Resolution
	if history.Decode(detail, &r) != nil {
		return ""
	}
	if r.Response == nil {
		return detail
	}

	r.Response = &history.ResponseDoc{Code: r.Response.Code, Omitted: true}
	text, _ := history.Encode(r) // Strings and numbers always encode.
	return text
}
