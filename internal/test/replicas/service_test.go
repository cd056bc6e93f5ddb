package replicas

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// service is the payment service, the queue of orders, and the operators' pager.
type service struct {
	started         chan struct{}
	firsts, retries chan caught // get a request only while the test waits for one

	mu          sync.Mutex
	isOpen      bool // whether the queue has new orders
	orders      []order
	delivered   map[string]string // the unacknowledged order of each replica
	interrupted int               // requests whose sender didn't wait for the response
}

type order struct {
	requests, payments int
	isAnnounced        bool
}

// caught is a request that waits until release is closed.
type caught struct {
	replica string
	release chan struct{}
}

func newService() *service {
	return &service{started: make(chan struct{}, 1), firsts: make(chan caught), retries: make(chan caught), delivered: map[string]string{}}
}

func (s *service) locked(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

func (s *service) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges/{order}", s.charge)
	mux.HandleFunc("GET /charges/{order}", s.find)
	mux.HandleFunc("POST /replicas/{name}/queue", s.deliver)
	mux.HandleFunc("POST /replicas/{name}/started", func(http.ResponseWriter, *http.Request) { s.started <- struct{}{} })
	mux.HandleFunc("POST /replicas/{name}/reviews/{order}", func(_ http.ResponseWriter, r *http.Request) {
		s.locked(func() { s.orders[numberOf(r)].isAnnounced = true })
	})
	return mux
}

func jobOf(n int) string { return fmt.Sprint("order-", n) }

func numberOf(r *http.Request) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(r.PathValue("order"), "order-"))
	return n
}

// deliver gives a replica the same order until it acknowledges that.
func (s *service) deliver(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()

	name := r.PathValue("name")
	if s.delivered[name] == r.FormValue("done") {
		delete(s.delivered, name)
	}
	if s.delivered[name] == "" && s.isOpen {
		s.delivered[name] = jobOf(len(s.orders))
		s.orders = append(s.orders, order{})
	}
	fmt.Fprint(w, s.delivered[name])
}

// charge pays an order as often as it is asked to. It drops most requests whose sender has left, so
// a lookup can't make up for an interruption.
func (s *service) charge(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // Until then, the server doesn't notice that the sender has left.

	n := numberOf(r)
	var earlier int
	s.locked(func() {
		earlier = s.orders[n].requests
		s.orders[n].requests++
	})

	waiting := s.firsts
	if earlier > 0 {
		waiting = s.retries
	}
	c := caught{strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), make(chan struct{})}
	select {
	case waiting <- c:
		<-c.release
	default:
	}
	time.Sleep(60 * time.Millisecond)

	s.mu.Lock()
	defer s.mu.Unlock()
	hasLeft := r.Context().Err() != nil
	if hasLeft {
		s.interrupted++
	}

	switch {
	case hasLeft && s.interrupted%3 != 0:
	case n%3 == 0 && earlier == 0, n%9 == 0 && earlier == 1:
		w.WriteHeader(http.StatusTooManyRequests)
	case n%5 == 0:
		s.orders[n].payments++
		panic(http.ErrAbortHandler) // The response is lost.
	default:
		s.orders[n].payments++
		writeCharge(w, n)
	}
}

func (s *service) find(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := numberOf(r); s.orders[n].payments > 0 {
		writeCharge(w, n)
	} else {
		w.WriteHeader(http.StatusNotFound)
	}
}

func writeCharge(w http.ResponseWriter, n int) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"id":"ch_%d"}`, n)
}
