package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// helpDesk is a fake service behind a gateway that spoils the first three attempts to create a
// ticket. It doesn't deduplicate, so every request that reaches it creates one.
type helpDesk struct {
	out io.Writer

	mu       sync.Mutex
	attempts int
	tickets  []ticket
	stuck    ticket // the request that is stuck in the gateway
}

type ticket struct{ Ref, Customer string }

func (t ticket) encode(id int) string {
	return fmt.Sprintf(`{"id": %d, "status": "open", "ref": %q, "customer": %q}`, id, t.Ref, t.Customer)
}

func (h *helpDesk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()

	switch r.Method + " " + r.URL.Path {
	case "POST /tickets":
		h.create(w, r)
	case "GET /tickets":
		h.list(w, r)
	default:
		w.WriteHeader(http.StatusNotImplemented)
	}
}

func (h *helpDesk) create(w http.ResponseWriter, r *http.Request) {
	var t ticket
	if err := json.NewDecoder(r.Body).Decode(&t); err != nil {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}

	h.attempts++
	switch h.attempts {
	case 1:
		fmt.Fprintf(h.out, "  %s: created, but the response is lost\n", t.Ref)
		h.tickets = append(h.tickets, t)
		w.WriteHeader(http.StatusGatewayTimeout)
	case 2:
		fmt.Fprintf(h.out, "  %s: turned away by a rate limit\n", t.Ref)
		w.WriteHeader(http.StatusTooManyRequests)
	case 3:
		fmt.Fprintf(h.out, "  %s: stuck in a gateway\n", t.Ref)
		h.stuck = t
		w.WriteHeader(http.StatusGatewayTimeout)
	default:
		h.tickets = append(h.tickets, t)
		fmt.Fprint(w, t.encode(len(h.tickets)))
	}
}

func (h *helpDesk) list(w http.ResponseWriter, r *http.Request) {
	var found []string
	for i, t := range h.tickets {
		if t.Ref == r.FormValue("ref") {
			found = append(found, t.encode(i+1))
		}
	}
	fmt.Fprintf(w, `{"tickets": [%s]}`, strings.Join(found, ", "))
}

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
