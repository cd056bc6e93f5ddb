package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

// fakeBank behaves as [contract] declares. It keeps its ledger in memory.
type fakeBank struct {
	http.ServeMux
	serviceURL    string        // where to send webhooks
	delay         time.Duration // how long a payout stays pending
	webhookCopies func() int    // how many times to deliver each webhook

	mu     sync.Mutex
	tokens map[string]grant
	ledger []*transfer
}

type grant struct {
	tenant  string
	expires time.Time
}

// transfer is the bank's record of a payout.
type transfer struct {
	payout
	BankID string `json:"id"`
	Status string `json:"status"`
	key    string
}

func newFakeBank(serviceURL string) *fakeBank {
	b := &fakeBank{serviceURL: serviceURL, delay: 3 * time.Second, webhookCopies: func() int { return 1 }, tokens: map[string]grant{}}
	b.HandleFunc("POST /token", b.grantToken)
	b.HandleFunc("POST /payouts", b.asTenant(b.accept))
	b.HandleFunc("GET /payouts", b.asTenant(func(r *http.Request, tenant string) (int, *transfer) {
		if t := b.find(tenant, r.FormValue("key")); t != nil {
			return http.StatusOK, t
		}
		return http.StatusNotFound, nil
	}))
	return b
}

func (b *fakeBank) grantToken(w http.ResponseWriter, r *http.Request) {
	tenant, secret, _ := r.BasicAuth()
	if secret != tenant+"-client" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	token := rand.Text()
	b.tokens[token] = grant{tenant, time.Now().Add(2 * time.Second)}
	fmt.Fprintf(w, `{"access_token":%q,"expires_in":2}`, token)
}

// asTenant authenticates the request's token, and calls handle for its tenant while holding b.mu.
func (b *fakeBank) asTenant(handle func(r *http.Request, tenant string) (int, *transfer)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		b.mu.Lock()
		defer b.mu.Unlock()
		w.Header().Set("Bank-Request-Id", rand.Text())
		w.Header().Set("Content-Type", "application/json")
		g := b.tokens[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]
		if time.Now().After(g.expires) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		status, t := handle(r, g.tenant)
		w.WriteHeader(status)
		switch {
		case t != nil:
			_ = json.NewEncoder(w).Encode(t)
		case status == http.StatusNotFound:
			fmt.Fprint(w, `{"error":"no_such_payout"}`)
		}
	}
}

func (b *fakeBank) find(tenant, key string) *transfer {
	for _, t := range b.ledger {
		if t.Tenant == tenant && t.key == key {
			return t
		}
	}
	return nil
}

func (b *fakeBank) accept(r *http.Request, tenant string) (int, *transfer) {
	t := &transfer{BankID: fmt.Sprint("tr_", len(b.ledger)+1), Status: "processing", key: r.Header.Get("Idempotency-Key")}
	if earlier := b.find(tenant, t.key); earlier != nil {
		return http.StatusOK, earlier
	}

	switch err := json.NewDecoder(r.Body).Decode(&t.payout); {
	case err != nil || t.Cents <= 0:
		return http.StatusUnprocessableEntity, nil
	case t.IBAN == "BUSY":
		return http.StatusTooManyRequests, nil
	}

	t.Tenant = tenant
	b.ledger = append(b.ledger, t)
	time.AfterFunc(b.delay, func() { b.settle(t) })
	return http.StatusAccepted, t
}

// settle completes a transfer, and sends the webhook.
func (b *fakeBank) settle(t *transfer) {
	b.mu.Lock()
	t.Status = "paid"
	if t.IBAN == "CLOSED" {
		t.Status = "failed"
	}

	object, _ := json.Marshal(t)
	b.mu.Unlock()
	for range b.webhookCopies() {
		req, _ := http.NewRequest(http.MethodPost, b.serviceURL+"/webhooks/"+t.Tenant, bytes.NewReader(object))
		req.Header.Set("Bank-Signature", sign(t.Tenant+"-webhook", object))
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
		}
	}
}
