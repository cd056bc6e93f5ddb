package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/store"
)

func trace(ctx context.Context, c *call) (err error) {
	log, err := c.openLog(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	s, err := explain.Find(ctx, log, c.args[0])
	if errors.Is(err, explain.ErrNoJob) {
		return fmt.Errorf("%w: to search for part of an ID, use intentctl find", err)
	}
	if err != nil {
		return err
	}
	if c.json {
		return c.print(c.document(s))
	}
	fmt.Fprintf(c.out, "%s: %s\n\n", s.Job, s.State())
	if k := s.Case(); k != nil {
		c.explain(s, k)
	}
	fmt.Fprintln(c.out, "What happened (UTC)")
	for _, step := range s.Steps() {
		text := step.Text
		for _, more := range []struct{ before, text, after string }{{"", step.Worker, ""}, {"[", string(step.State), "]"}, {"reference ", step.Reference, ""}} {
			if more.text != "" {
				text += " " + more.before + more.text + more.after
			}
		}
		fmt.Fprintf(c.out, "  %s  %s\n", step.At.Format("2006-01-02 15:04:05.000"), text)
		if step.IfWrong != "" {
			fmt.Fprintf(c.out, "%27s%s\n", "", step.IfWrong)
		}
		if e := step.Request; e != nil && (s.Case() == nil || s.Last() == nil || e.ActionID != s.Last().ID) {
			c.request(e.ActionID, e.Detail, strings.Repeat(" ", 27))
		}
		if r := step.Response; r != nil && len(r.Body) > 0 && !c.hide {
			fmt.Fprintf(c.out, "%27s%s\n", "", explain.Line(string(r.Body), 4000))
		}
	}
	return nil
}

// explain prints why the job is held, and what the operator can do.
func (c *call) explain(s *explain.Timeline, k *explain.Case) {
	fmt.Fprintf(c.out, "%s\n", k.Title)
	if a := s.Last(); a != nil {
		c.request(a.ID, a.Detail, "  ")
	}
	for _, line := range k.Why {
		fmt.Fprintf(c.out, "  %s\n", line)
	}
	if k.ID == "" {
		fmt.Fprintf(c.out, "  %s\n\n", k.Next)
		return
	}
	if k.Who != explain.Operator {
		fmt.Fprintf(c.out, "  %s\n", k.Next)
	}
	if !k.Unsent {
		c.clues(k)
	}
	fmt.Fprintln(c.out, "\nThen decide")
	for _, choice := range k.Choices {
		fmt.Fprintf(c.out, "  intentctl %s %s -by YOU -why \"WHAT YOU SAW\"\n    %s. %s\n", choice.Value, k.ID, choice.Label, choice.Effect)
		if choice.Value == detail.Confirm {
			fmt.Fprintf(c.out, "    If %s shows an ID for it, add: -reference ID\n", k.Service)
		}
		if choice.Safe != "" {
			fmt.Fprintf(c.out, "    %s\n", choice.Safe)
		}
		if choice.Risk != "" {
			fmt.Fprintf(c.out, "    It can happen twice. %s\n", choice.Risk)
		}
		fmt.Fprintf(c.out, "    %s\n", choice.IfWrong)
	}
	fmt.Fprintln(c.out)
}

// clues prints where an operator can find the request at the service.
func (c *call) clues(k *explain.Case) {
	fmt.Fprintf(c.out, "\nCheck the records of %s\n", k.Service)
	if where := k.Clues.Words + k.Clues.Link; where != "" {
		fmt.Fprintf(c.out, "  %s\n", where)
	}
	if !c.hide {
		for _, f := range k.Clues.Fields {
			fmt.Fprintf(c.out, "  %s: %s\n", f.Name, f.Value)
		}
	}
	if k.Clues.Key != "" {
		fmt.Fprintf(c.out, "  %s: %s\n    %s\n", k.Clues.In, k.Clues.Key, k.Clues.Caution)
	}
}

// request prints a saved request.
func (c *call) request(action, text, indent string) {
	req, err := detail.ParseRequest(action, text)
	if err != nil {
		fmt.Fprintf(c.out, "%sThe request cannot be read: %s\n", indent, explain.Plain(err.Error()))
		return
	}
	fmt.Fprintf(c.out, "%s%s to %s\n", indent, explain.Route(req.Intent), explain.Service(req.Target))
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		fmt.Fprintf(c.out, "%s%s\n", indent, explain.Plain(name+": "+strings.Join(req.Header[name], ", ")))
	}
	switch {
	case c.hide:
		fmt.Fprintf(c.out, "%s%s that are not shown\n", indent, explain.Count(len(req.Payload), "byte", "bytes"))
	case len(req.Payload) > 0:
		fmt.Fprintf(c.out, "%s%s\n", indent, explain.Line(string(req.Payload), 4000))
	}
}

// document is the machine-readable form of a timeline. It has every event as recorded,
// except for credentials in URLs.
func (c *call) document(s *explain.Timeline) any {
	events := []map[string]any{}
	for _, r := range s.Records {
		e := map[string]any{
			"step": r.Step, "committed": time.UnixMilli(r.CommitMS).UTC(), "event_id": r.EventID, "type": r.Type,
			"action_id": r.ActionID, "payload_digest": r.PayloadDigest, "detail": headers.Redact(r.Detail),
		}
		if c.hide && r.Type != store.Started && r.Type != store.HoldResolved {
			delete(e, "detail")
		}
		events = append(events, e)
	}
	return map[string]any{"job": s.Job, "state": s.State(), "events": events}
}
