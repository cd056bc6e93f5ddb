package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
)

// fakeServices implements the payment service and the mail server, and counts charges and emails.
type fakeServices struct {
	onEmail func(replica, to string) (delivered bool) // reports whether to deliver an email; may be nil
	delay   func()                                    // called before and after each effect; may be nil

	// mu guards the fields below.
	mu      sync.Mutex
	keys    map[string]bool
	charges map[string]int // by order
	emails  map[string]int // by address
}

func newFakeServices() *fakeServices {
	return &fakeServices{keys: map[string]bool{}, charges: map[string]int{}, emails: map[string]int{}}
}

// ServeHTTP serves both services. The path names the calling replica.
func (f *fakeServices) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /payments/{replica}/charges", f.charge)
	mux.HandleFunc("POST /mail/{replica}/messages", f.mail)
	if f.delay != nil {
		f.delay()
		defer f.delay()
	}
	mux.ServeHTTP(w, r)
}

// charge creates one charge per idempotency key.
func (f *fakeServices) charge(w http.ResponseWriter, r *http.Request) {
	var c charge
	key := r.Header.Get("Idempotency-Key")
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil || key == "" {
		http.Error(w, "invalid charge", http.StatusBadRequest)
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.keys[key] {
		f.keys[key] = true
		f.charges[c.Order]++
	}

	fmt.Fprintf(w, `{"id":%q}`, "ch_"+c.Order)
}

// mail sends an email for every request, because it can't detect duplicates.
func (f *fakeServices) mail(w http.ResponseWriter, r *http.Request) {
	var m message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		http.Error(w, "invalid message", http.StatusBadRequest)
		return
	}
	if f.onEmail != nil && !f.onEmail(r.PathValue("replica"), m.To) {
		panic(http.ErrAbortHandler)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.emails[m.To]++
}

// totals returns the number of charges and emails so far.
func (f *fakeServices) totals() (charges, emails int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.charges {
		charges += n
	}
	for _, n := range f.emails {
		emails += n
	}
	return charges, emails
}
