package main

import (
	"encoding/json"
	"net/http"
	"path"
	"sync"
)

// A fault is what goes wrong with a request or a delivery.
type fault string

const (
	loseResponse fault = "a response is lost"
	loseRequest  fault = "a request is lost"
	rateLimit    fault = "a rate limit refuses a request"
	loseAck      fault = "the queue delivers a message twice"
)

// A step is one of an order's writes, "tickets" or "comments", or its delivery by the "queue".
type step struct{ order, name string }

const deskToken = "demo-token"

// helpDesk is a fake service behind a gateway. It doesn't deduplicate, so every request that
// reaches it creates an object.
type helpDesk struct {
	faults map[step]fault // for the first request of a step

	mu       sync.Mutex
	requests map[step]int
	objects  []object
}

// An object is a ticket or a comment.
type object struct {
	step
	path   string
	fields map[string]any
}

func newHelpDesk(faults map[step]fault) *helpDesk {
	return &helpDesk{faults: faults, requests: map[step]int{}}
}

func (h *helpDesk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()

	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Header.Get("Authorization") != "Bearer "+deskToken:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodGet:
		h.list(w, r)
	default:
		h.create(w, r)
	}
}

func (h *helpDesk) create(w http.ResponseWriter, r *http.Request) {
	var fields map[string]any
	err := json.NewDecoder(r.Body).Decode(&fields)
	order, _ := fields["order"].(string)
	if err != nil || order == "" {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}

	s := step{order, path.Base(r.URL.Path)}
	h.requests[s]++
	var f fault
	if h.requests[s] == 1 {
		f = h.faults[s]
	}

	if f != loseRequest && f != rateLimit {
		fields["id"] = len(h.objects) + 1
		h.objects = append(h.objects, object{s, r.URL.Path, fields})
	}
	switch f {
	case loseRequest, loseResponse: // The client can't tell these apart.
		w.WriteHeader(http.StatusGatewayTimeout)
	case rateLimit:
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		w.WriteHeader(http.StatusCreated)
		_ = json.NewEncoder(w).Encode(fields) // The client may be gone.
	}
}

func (h *helpDesk) list(w http.ResponseWriter, r *http.Request) {
	found := []map[string]any{}
	for _, o := range h.objects {
		if o.path == r.URL.Path && o.order == r.FormValue("order") {
			found = append(found, o.fields)
		}
	}
	_ = json.NewEncoder(w).Encode(found) // The client may be gone.
}

// count returns the number of objects that a step has created.
func (h *helpDesk) count(s step) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for _, o := range h.objects {
		if o.step == s {
			n++
		}
	}
	return n
}
