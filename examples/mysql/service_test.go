package mysql

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
)

// An order's number determines its target and its fate. The divisors are coprime, so that every
// combination occurs.
type order int

func (o order) job() string         { return strconv.Itoa(int(o)) }
func (o order) target() string      { return []string{"dedup", "lookup", "bare"}[o%3] }
func (o order) isDeclined() bool    { return o%4 == 0 }
func (o order) losesResponse() bool { return o%5 == 0 }
func (o order) losesRequest() bool  { return o%7 == 0 }

// queue delivers each order twice in a row, so that two callers race to record it.
type queue struct {
	mu         sync.Mutex
	deliveries int
	total      int // the number of orders; zero until rewind is called
}

func (q *queue) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := q.deliveries / 2
	if q.total > 0 {
		next = q.deliveries % q.total
	}
	q.deliveries++
	fmt.Fprint(w, next)
}

// rewind fixes the number of orders, and returns it. From then on the queue redelivers them in
// turn, so a request that the log has forgotten is sent again. The last orders are new, which
// ensures that the losses and declines also occur without a kill.
func (q *queue) rewind() order {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total = q.deliveries/2 + 60
	q.deliveries = 0
	return order(q.total)
}

type charge struct {
	ID     string `json:"id"`
	Status string `json:"status"`
}

// service is a payment service that keeps its own ledger. It deduplicates only for the target
// "dedup". For the others, every request that it processes is another charge.
type service struct {
	// A child's request is never answered if the test is waiting to receive from that child's
	// channel.
	caught [2]chan struct{}

	mu       sync.Mutex
	requests map[order]int
	ledger   map[order][]charge
	byKey    map[string]charge
	blocked  map[order]bool     // orders that the operator has told the service to decline
	reported map[order][]string // the outcomes that the children saw: a charge's ID, or "" for no effect
}

func (s *service) serveCharge(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var o order
	if err != nil || json.Unmarshal(body, &o) != nil {
		panic(http.ErrAbortHandler)
	}
	c, isLost := s.process(o, r.Header.Get("Idempotency-Key"))
	if isLost {
		panic(http.ErrAbortHandler)
	}

	child, _ := strconv.Atoi(r.PathValue("child"))
	select {
	case s.caught[child] <- struct{}{}:
		<-r.Context().Done()
		return
	default:
	}

	if c.Status == "declined" {
		w.WriteHeader(http.StatusPaymentRequired)
	}
	json.NewEncoder(w).Encode(c)
}

func (s *service) process(o order, key string) (c charge, isLost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.requests[o]++
	isFirst := s.requests[o] == 1
	if isFirst && o.losesRequest() {
		return charge{}, true
	}
	if earlier, ok := s.byKey[key]; ok && o.target() == "dedup" {
		return earlier, false
	}

	c = charge{ID: fmt.Sprintf("ch_%d_%d", o, s.requests[o]), Status: "paid"}
	if o.isDeclined() || s.blocked[o] {
		c.Status = "declined"
	}
	s.ledger[o] = append(s.ledger[o], c)
	s.byKey[key] = c
	return c, isFirst && o.losesResponse()
}

func (s *service) serveLookup(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, ok := s.byKey[r.FormValue("key")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	json.NewEncoder(w).Encode(c)
}

func (s *service) serveOutcome(_ http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := strconv.Atoi(r.PathValue("order"))
	s.reported[order(n)] = append(s.reported[order(n)], r.FormValue("charge"))
}

// settle returns the ID of the charge that paid for an order, or "" if there is none. The answer is
// final, because the service declines any request that is still on its way.
func (s *service) settle(o order) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked[o] = true
	for _, c := range s.ledger[o] {
		if c.Status == "paid" {
			return c.ID
		}
	}
	return ""
}
