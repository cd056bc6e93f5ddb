package adopting

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
)

// A fault handles one charge in place of the service. Calling commit makes the effect.
type fault func(w http.ResponseWriter, commit func())

// service is a payment service that keeps a ledger of its effects.
type service struct {
	hasKeys bool  // It deduplicates by Idempotency-Key, or by X-Request-Id.
	faultAt int   // the number of the charge that gets the fault, from 1
	fault   fault // may be nil

	mu      sync.Mutex
	charges int
	keys    map[string]bool
	effects map[string]int // by order; "" for a charge without a body
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var order Order
	_ = json.NewDecoder(r.Body).Decode(&order) // The body is optional.
	if r.URL.Path != "/charges" {
		return
	}

	s.mu.Lock()
	s.charges++
	isFaulty := s.fault != nil && s.charges == s.faultAt
	s.mu.Unlock()

	commit := func() { s.commit(cmp.Or(r.Header.Get("Idempotency-Key"), r.Header.Get("X-Request-Id")), order.ID) }
	if isFaulty {
		s.fault(w, commit)
	} else {
		commit()
	}
}

// RoundTrip serves a request without a network, for tests in simulated time.
func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Result(), nil
}

func (s *service) commit(key, order string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.effects == nil {
		s.effects = map[string]int{}
		s.keys = map[string]bool{}
	}
	if !s.hasKeys || key == "" || !s.keys[key] {
		s.effects[order]++
	}
	s.keys[key] = true
}

func (s *service) ledger() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.effects)
}
