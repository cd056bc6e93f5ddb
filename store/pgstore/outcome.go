package pgstore

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Outcome is how an action ended: see [Options.OnOutcome]. If it is neither confirmed nor
// abandoned, it had no effect.
type Outcome struct {
	Job, Action string
	Confirmed   bool             // the request took effect
	Abandoned   bool             // Target.InDoubt abandoned it; it may have taken effect
	Receipt     *receipt.Receipt // nil unless Confirmed
}

// outcomesOf returns the outcomes among the events, if OnOutcome is set.
func (s *Store) outcomesOf(events []store.Event) (all []Outcome, err error) {
	if s.opts.OnOutcome == nil {
		return nil, nil
	}
	for i := range events {
		e := &events[i]
		o := Outcome{Job: e.JobID}
		o.Action, _ = ids.Name(e.JobID, e.ActionID)
		switch e.Type {
		case store.ActionConfirmed:
			o.Confirmed = true
			if o.Receipt, err = detail.ParseReceipt(e.Detail, e.ActionID); err != nil {
				return nil, fmt.Errorf("receipt of action %q: %w", e.ActionID, err)
			}
		case store.ActionRejected:
			var h detail.Hold
			if json.Unmarshal([]byte(e.Detail), &h) == nil && h.Reason == "login" {
				continue // an SDK's request for a token; the real one follows
			}
		case store.HoldResolved:
			var r detail.Resolution
			if err := json.Unmarshal([]byte(e.Detail), &r); err != nil || r.Decision == detail.Retry {
				continue
			}
			o.Confirmed, o.Abandoned = r.Decision == detail.Confirm, r.Decision == detail.GiveUp
			if o.Confirmed {
				o.Receipt = &receipt.Receipt{Reference: r.Reference, By: r.By}
			}
		default:
			continue
		}
		all = append(all, o)
	}
	return all, nil
}

// forProgram resets the settings that suit only the log's own statements.
const forProgram = `SELECT set_config('enable_seqscan', 'on', true), set_config('enable_bitmapscan', 'on', true),
  set_config('plan_cache_mode', 'auto', true), set_config('lock_timeout', '500ms', true)`

// appendWithOutcomes appends p, and calls OnOutcome in the same transaction.
func (s *Store) appendWithOutcomes(ctx context.Context, p *pending, outcomes []Outcome) (nowMS int64, err error) {
	c, err := s.acquire(ctx, s.aside)
	if err != nil {
		return 0, err
	}
	defer c.Release()
	err = pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		run := func(row func([][]byte) error, steps ...step) error { return s.runOn(ctx, c, row, steps...) }
		_, err := s.store(run, []*pending{p})
		if err == nil && p.nowMS == 0 && p.guard == openJob {
			p.guard = anyJob
			_, err = s.store(run, []*pending{p})
		}
		if err != nil || p.nowMS == 0 {
			return err
		}
		if _, err := tx.Exec(ctx, forProgram); err != nil {
			return err
		}
		for _, o := range outcomes {
			if err := s.onOutcome(ctx, tx, o); err != nil {
				s.opts.Logger.WarnContext(ctx, "OnOutcome failed", "action", ids.Action(o.Job, o.Action), "error", err)
				return fmt.Errorf("OnOutcome of action %q: %w", ids.Action(o.Job, o.Action), err)
			}
		}
		return nil
	})
	if w := sessionOf(c.Conn().PgConn()).warning; err == nil && w != nil {
		err = fmt.Errorf("the server warned: %s (SQLSTATE %s)", w.Message, w.Code)
	}
	if err != nil {
		return 0, err
	}
	if p.nowMS != 0 {
		s.marks.written(p)
	}
	return p.nowMS, nil
}

// onOutcome calls the program's function. A panic would end the process, and lose the
// receipt.
func (s *Store) onOutcome(ctx context.Context, tx pgx.Tx, o Outcome) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return s.opts.OnOutcome(ctx, tx, o)
}
