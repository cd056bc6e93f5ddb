package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
)

// helpDesk is a fake service behind a gateway that spoils the first three attempts to create a ticket.
// It doesn't deduplicate, so every request that reaches it creates one.
type helpDesk struct {
	out io.Writer

	mu       sync.Mutex
	attempts int
	tickets  []string // the ref of each
	stuck    string   // the ref of the request that is stuck in the gateway
}

func (h *helpDesk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()

	switch r.Method + " " + r.URL.Path {
	case "POST /tickets":
		h.create(w, r)
	case "GET /tickets/find":
		h.find(w, r)
	default:
		w.WriteHeader(http.StatusNotImplemented)
	}
}

func (h *helpDesk) create(w http.ResponseWriter, r *http.Request) {
	var ticket struct{ Ref string }
	if err := json.NewDecoder(r.Body).Decode(&ticket); err != nil {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}

	h.attempts++
	switch h.attempts {
	case 1:
		fmt.Fprintf(h.out, "  %s: created, but the response is lost\n", ticket.Ref)
		h.tickets = append(h.tickets, ticket.Ref)
		w.WriteHeader(http.StatusGatewayTimeout)
	case 2:
		fmt.Fprintf(h.out, "  %s: turned away by a rate limit\n", ticket.Ref)
		w.WriteHeader(http.StatusTooManyRequests)
	case 3:
		fmt.Fprintf(h.out, "  %s: stuck in a gateway\n", ticket.Ref)
		h.stuck = ticket.Ref
		w.WriteHeader(http.StatusGatewayTimeout)
	default:
		h.tickets = append(h.tickets, ticket.Ref)
		writeTicket(w, len(h.tickets))
	}
}

func (h *helpDesk) find(w http.ResponseWriter, r *http.Request) {
	i := slices.Index(h.tickets, r.FormValue("ref"))
	if i < 0 {
		http.NotFound(w, r)
		return
	}
	writeTicket(w, i+1)
}

func writeTicket(w io.Writer, id int) { fmt.Fprintf(w, `{"id": %d, "status": "open"}`, id) }

func (h *helpDesk) deliverStuckRequest() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tickets = append(h.tickets, h.stuck)
}

func (h *helpDesk) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.tickets)
}
