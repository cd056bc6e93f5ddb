package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
)

// helpDesk is the fake service. It deduplicates requests by idempotency key, and can look up a
// ticket by that key. A ticket names its key, and the SHA-256 of the request that created it.
type helpDesk struct {
	mu      sync.Mutex
	tickets []string // the key of each ticket
	digests []string // in the same order
}

func (d *helpDesk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // The client has gone.
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	key := keyOf(r)
	if r.Method == http.MethodPost && !slices.Contains(d.tickets, key) {
		d.tickets = append(d.tickets, key)
		d.digests = append(d.digests, fmt.Sprintf("%x", sha256.Sum256(body)))
	}
	if n := slices.Index(d.tickets, key); n >= 0 {
		fmt.Fprintf(w, `{"id":"T-%d","result":"created","key":%q,"sha256":%q}`, n+1, key, d.digests[n])
	} else {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error":"no_such_ticket"}`)
	}
}

// keyOf returns the idempotency key from a lookup's query, or else from the request's header.
func keyOf(r *http.Request) string {
	if r.Method == http.MethodGet {
		return r.URL.Query().Get("key")
	}
	return r.Header.Get("Idempotency-Key")
}

// withFailingGateway puts a gateway in front of a service. It drops the first response for case-1,
// the first request for case-2, and the first request and lookup for case-3, and answers 504
// instead.
func withFailingGateway(service http.Handler) http.Handler {
	var seen sync.Map
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := keyOf(r)
		_, again := seen.LoadOrStore(r.Method+key, true)
		switch {
		case again, r.Method == http.MethodGet && key != "case-3/ticket":
			service.ServeHTTP(w, r)
			return
		case key == "case-1/ticket":
			service.ServeHTTP(httptest.NewRecorder(), r)
		}
		w.WriteHeader(http.StatusGatewayTimeout)
	})
}
