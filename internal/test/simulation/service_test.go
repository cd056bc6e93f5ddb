package simulation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
)

// contract is a contract that the service honors.
type contract struct {
	name       string
	keyTTL     time.Duration
	replays    bool
	repeatable bool
	lookup     bool
	settles    time.Duration
	inDoubt    remote.InDoubt
}

// contracts has one contract for each reason to retry.
var contracts = []contract{
	{name: "nothing"},
	{name: "lookup", lookup: true},
	{name: "keys", keyTTL: receipt.Forever},
	{name: "keys_for_minutes", keyTTL: 10 * time.Minute},
	{name: "keys_and_replays", keyTTL: receipt.Forever, replays: true},
	{name: "keys_and_lookup", keyTTL: 10 * time.Minute, lookup: true},
	{name: "settles", lookup: true, settles: 20 * time.Second},
	{name: "repeatable", repeatable: true},
	{name: "at_least_once", inDoubt: remote.AtLeastOnce},
	{name: "at_most_once", inDoubt: remote.AtMostOnce},
}

// autoResolves reports whether every action eventually ends without an operator. The
// refusal of a retry proves nothing about the first request, unless the service replays
// responses.
func (c contract) autoResolves() bool {
	return c.replays || c.settles > 0 || c.inDoubt != remote.AskPerson
}

// service is the simulated service. Its ledger counts the effects.
type service struct {
	contract
	*rng

	mu     sync.Mutex
	ledger map[string]*entry // by key
}

type entry struct {
	effects int
	since   time.Time // when the service first saw the key
	refused bool      // permanently
}

func (s *service) entry(key string) *entry {
	if s.ledger[key] == nil {
		s.ledger[key] = &entry{}
	}
	return s.ledger[key]
}

func (s *service) effects(key string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entry(key).effects
}

// allEffects returns the number of effects by key.
func (s *service) allEffects() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]int{}
	for key, e := range s.ledger {
		all[key] = e.effects
	}
	return all
}

// arrive handles a request that has reached the service.
func (s *service) arrive(key string) decide.Response {
	refuse := s.chance(8)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entry(key)
	kept := s.keyTTL > 0 && !e.since.IsZero() && time.Since(e.since) < s.keyTTL
	switch {
	case e.refused, refuse && !(kept && s.replays):
		// With a lookup or replays, a refusal is permanent.
		e.refused = e.effects == 0 && (s.lookup || s.replays)
		return decide.Response{Result: decide.Refused, Reason: receipt.ReasonUnclearRefusal, Err: errors.New("card declined")}
	case e.effects == 0 || !kept && !s.repeatable:
		e.effects++
		e.since = time.Now()
	}
	return decide.Response{Result: decide.Accepted, Receipt: &receipt.Receipt{Reference: fmt.Sprint("charge-", e.effects)}}
}

// send sends one request over a faulty network.
func (s *service) send(_ context.Context, r receipt.Request) decide.Response {
	lost := decide.Response{Reason: receipt.ReasonTransport, Err: errors.New("connection reset")}
	s.pause(time.Second)
	switch {
	case s.chance(8):
		return decide.Response{Result: decide.Unsent, Reason: receipt.ReasonUnreachable, Err: errors.New("connection refused")}
	case s.chance(12):
		return decide.Response{Result: decide.Unprocessed, Reason: receipt.ReasonThrottled, After: s.upTo(5 * time.Second)}
	case s.chance(10):
		return lost
	case s.chance(10): // it arrives late
		late := s.upTo(10 * time.Second)
		go func() {
			time.Sleep(late)
			s.arrive(r.Key)
		}()
		if s.chance(2) {
			return decide.Response{Result: decide.InFlight, Reason: receipt.ReasonInFlight}
		}
		return lost
	}
	got := s.arrive(r.Key)
	s.pause(time.Second)
	if s.chance(5) {
		return lost
	}
	return got
}

func (s *service) find(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	s.pause(time.Second)
	if s.chance(8) {
		return nil, errors.New("status 503")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch e := s.entry(r.Key); {
	case e.effects > 0:
		return &receipt.Receipt{Reference: "charge-1"}, nil
	case e.refused:
		return nil, receipt.ErrRejected
	}
	return nil, receipt.ErrAbsent
}

// target returns the service's configuration for the engine.
func (s *service) target(depart func(receipt.Request)) *remote.Service {
	svc := &remote.Service{
		Terms: detail.Terms{KeyTTL: s.keyTTL, Replays: s.replays, Settles: s.settles}, InDoubt: s.inDoubt,
		Send: func(ctx context.Context, r receipt.Request) decide.Response {
			depart(r)
			return s.send(ctx, r)
		},
	}
	if s.lookup {
		svc.Lookup = s.find
	}
	if s.repeatable {
		svc.Repeatable = func(intent.Intent) bool { return true }
	}
	return svc
}
