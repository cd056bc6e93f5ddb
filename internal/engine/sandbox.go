package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
)

// This file keeps a sandbox's receipt from answering a call for the live service, and a sandbox's
// request from being sent there.
//
// It refuses nothing else. Hosts are renamed and tokens are rotated all the time, and a job that
// can't replay its charge never gets to ship.

// sandboxOf returns the signs to record with a receipt. If the target has a Base, that counts
// instead of the URL that was passed to Claim.Do, because a repeated call can compare only the
// Base. s may be nil.
func (s *Service) sandboxOf(evidence *decide.Result) history.Sandbox {
	signs := evidence.Sandbox
	if s != nil && s.HTTP != nil {
		signs.TestHost = s.HTTP.TestHost()
	}
	return signs
}

// lostWord returns one of the recorded words of a host's name that the service's host lacks, or "".
func (s *Service) lostWord(recorded string) string {
	if recorded == "" || s.HTTP == nil {
		return ""
	}

	words := strings.Fields(s.HTTP.TestHost())
	for word := range strings.FieldsSeq(recorded) {
		if !slices.Contains(words, word) {
			return word
		}
	}
	return ""
}

// checkHost returns an error if an action may still be sent, but was meant for a sandbox that the
// service no longer is.
func (s *Service) checkHost(a *history.Action) error {
	word := s.lostWord(a.Terms.TestHost)
	if word == "" || a.Accepted != "" {
		return nil
	}
	return fmt.Errorf("%w: its host's name had the word %.20q, and that of Target.Base doesn't; "+
		"cancel or reject it if it was a trial, or retry it to send it to the current host", decide.ErrLeftSandbox, word)
}

// checkSandbox returns an error if an action's receipt comes from a sandbox, and the service is no
// longer one. The error isn't permanent, because the work is still to be done. s and client may be
// nil.
func (s *Service) checkSandbox(ctx context.Context, a *history.Action, client *httpcall.Client) error {
	if a.Sandbox == (history.Sandbox{}) {
		return nil
	}
	req, _ := a.Request() // history.Read has validated it.
	return s.checkSigns(ctx, a.Sandbox, httpcall.Outgoing{Request: requestOf(req), Client: client})
}

// checkSigns compares the signs of a receipt with the request that the service would get now.
func (s *Service) checkSigns(ctx context.Context, signs history.Sandbox, out httpcall.Outgoing) error {
	if s == nil || s.HTTP == nil {
		return nil
	}

	refusal := func(change, ifSame string) error {
		return fmt.Errorf("action %q: its receipt seems to come from a sandbox, because %s; nothing was sent; "+
			"give the live service a new log or, if this one has live requests, remove the sandbox's jobs with intentctl delete; "+
			"%s", out.Request.Intent.Action, change, ifSame)
	}

	if word := s.lostWord(signs.TestHost); word != "" {
		return refusal(fmt.Sprintf("the host's name had the word %.20q, and that of Target.Base doesn't", word),
			"if the host was only renamed, keep the old Base, with a Target.Transport that sends to the new host, for as long as these jobs can be delivered")
	}

	// Only Auth knows the key. If it fails, nothing shows that the key has changed.
	if signs.TestKey {
		if prepared, _ := s.prepare(ctx, out); prepared != nil && s.HTTP.HasLiveKey(prepared) {
			return refusal("its key was a test key, and the current one is live", "to only read the sandbox's outcome, call Receipt")
		}
	}
	return nil
}

// CheckSandbox returns an error if an outcome comes from a sandbox, and its target is no longer one.
func (e *Engine) CheckSandbox(ctx context.Context, out Outcome) error {
	if out.sandbox == (history.Sandbox{}) {
		return nil
	}
	svc, _ := e.Service(ctx, out.Request.Intent.Target) // A finished job may have outlived its target.
	return svc.checkSigns(ctx, out.sandbox, httpcall.Outgoing{Request: out.Request})
}

// CheckSandbox is like [Engine.CheckSandbox], for all actions of a job that had finished when the
// run began.
func (p *Program) CheckSandbox(ctx context.Context) error {
	job := p.j.state
	for i := range job.Actions {
		if a := &job.Actions[i]; a.Sandbox != (history.Sandbox{}) {
			if err := p.j.engine.CheckSandbox(ctx, Recorded(job, a)); err != nil {
				return err
			}
		}
	}
	return nil
}
