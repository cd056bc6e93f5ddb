package engine_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// fakeService is a service with a fault for each request.
type fakeService struct {
	mu      sync.Mutex
	keys    bool // whether it deduplicates by key
	effects map[string]int
	sends   int
	fault   func(n int) fault // returns the fault of the n-th request, from 1
	slow    time.Duration
}

type fault string

const (
	none         fault = ""
	loseResponse fault = "response lost"
	loseRequest  fault = "request lost"
	unreachable  fault = "unreachable"
	throttled    fault = "throttled"
	refused      fault = "refused"
	unauthorized fault = "unauthorized"
	inFlight     fault = "in flight"
)

var errReset = errors.New("connection reset")

func (s *fakeService) send(_ context.Context, r receipt.Request) decide.Response {
	time.Sleep(s.slow)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sends++
	f := none
	if s.fault != nil {
		f = s.fault(s.sends)
	}
	switch f {
	case unreachable:
		return decide.Response{Result: decide.Unsent, Reason: receipt.ReasonUnreachable, Err: errors.New("connection refused")}
	case throttled:
		return decide.Response{Result: decide.Unprocessed, Reason: receipt.ReasonThrottled, After: time.Second}
	case loseRequest:
		return decide.Response{Reason: receipt.ReasonTransport, Err: errReset}
	case refused:
		return decide.Response{Result: decide.Refused, Reason: receipt.ReasonUnclearRefusal, Err: errors.New("card declined")}
	case unauthorized:
		return decide.Response{Reason: receipt.ReasonAuth, Err: errors.New("status 401")}
	}
	if s.effects == nil {
		s.effects = map[string]int{}
	}
	if s.effects[r.Key] == 0 || !s.keys {
		s.effects[r.Key]++
	}
	switch f {
	case loseResponse:
		return decide.Response{Reason: receipt.ReasonTransport, Err: errReset}
	case inFlight:
		return decide.Response{Result: decide.InFlight, Reason: receipt.ReasonInFlight}
	}
	return decide.Response{Result: decide.Accepted, Receipt: &receipt.Receipt{Reference: "ch_1"}}
}

func (s *fakeService) lookup(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.effects[r.Key] == 0 {
		return nil, receipt.ErrAbsent
	}
	return &receipt.Receipt{Reference: "ch_1"}, nil
}

func faults(all ...fault) func(int) fault {
	return func(n int) fault {
		if n <= len(all) {
			return all[n-1]
		}
		return none
	}
}

// engineOn returns an engine for a new process of the worker.
func engineOn(t testing.TB, log store.Store, s *fakeService, worker string, svc remote.Service, change ...func(*engine.Options)) *engine.Engine {
	t.Helper()
	incarnation, err := ids.NewOwner()
	require.NoError(t, err)
	svc.Send = s.send
	opts := engine.Options{
		Worker: worker, Incarnation: incarnation, Closing: t.Context().Done(),
		Services: func(context.Context, string) (*remote.Service, error) { return &svc, nil },
	}
	for _, c := range change {
		c(&opts)
	}
	return engine.New(log, opts)
}

var charge = engine.Request{Name: "charge", Intent: intent.POST("payments", "/charges", map[string]int{"amount": 1})}

// types returns the event types of a job.
func types(t testing.TB, log store.Store, job string) (all []string) {
	t.Helper()
	h, err := log.Load(context.Background(), job)
	require.NoError(t, err)
	require.NoError(t, h.CheckWhole())
	_, err = history.Read(&h)
	require.NoError(t, err)
	for _, r := range h.Records {
		all = append(all, r.Type)
	}
	return all
}
