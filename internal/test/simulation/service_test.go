package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// promises is what a simulated service promises, and keeps.
type promises struct {
	name       string
	keyTTL     time.Duration
	replays    bool
	repeatable bool
	lookup     bool
	settles    time.Duration
	inDoubt    intentlog.InDoubt
}

// allPromises has one service for each reason to retry.
var allPromises = []promises{
	{name: "nothing"},
	{name: "lookup", lookup: true},
	{name: "keys", keyTTL: receipt.Forever},
	{name: "keys_for_minutes", keyTTL: 10 * time.Minute},
	{name: "keys_and_replays", keyTTL: receipt.Forever, replays: true},
	{name: "keys_and_lookup", keyTTL: 10 * time.Minute, lookup: true},
	{name: "settles", lookup: true, settles: 20 * time.Second},
	{name: "repeatable", repeatable: true},
	{name: "at_least_once", inDoubt: intentlog.AtLeastOnce},
	{name: "at_least_once_and_lookup", inDoubt: intentlog.AtLeastOnce, lookup: true},
	{name: "at_most_once", inDoubt: intentlog.AtMostOnce},
}

// needsReview reports whether a hold may remain after the faults have ended.
func (p promises) needsReview(reason receipt.Reason) bool {
	switch {
	case reason == receipt.ReasonRetryRejected || reason == receipt.ReasonOverdue || reason == receipt.ReasonCanceled:
		return true
	case reason == receipt.ReasonExpired:
		return p.inDoubt == 0
	case p.inDoubt == intentlog.AtLeastOnce || p.settles > 0:
		return reason == receipt.ReasonUnexpectedResponse // the gateway's page with status 200, which stops their resends
	}
	return p.keyTTL != receipt.Forever && !p.repeatable && p.inDoubt == 0
}

const bankURL = "https://bank.example"

// contract returns the contract that declares the promises.
func (p promises) contract() receipt.Contract {
	c := receipt.Contract{
		KeyTTL: p.keyTTL, Replays: p.replays, Repeatable: p.repeatable, SettlesWithin: p.settles,
		Reference: "id", PendingLimit: 3 * time.Minute,
		ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "processing": receipt.ErrPending, "failed": receipt.ErrRejected}),
		HTTP: receipt.HTTP{
			Base: bankURL, FinalStatuses: []int{400, 402, 404},
			FromService: func(resp receipt.Response) bool { return resp.Header.Get("Content-Type") == "application/json" },
			Stored:      func(resp receipt.Response) bool { return resp.StatusCode != 400 },
		},
	}
	if p.lookup {
		c.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			resp, err := r.Get(ctx, "/payouts?key="+r.Key)
			if resp.StatusCode == http.StatusNotFound {
				return nil, receipt.ErrAbsent
			}
			return &receipt.Receipt{Response: resp}, err
		}
	}
	return c
}

// service is the simulated bank, with a gateway and a network in front of it.
type service struct {
	promises
	*rng
	webhook func(key string, p *payout) // called in a goroutine of its own when a payout is made, and when it ends

	mu          sync.Mutex
	ledger      map[string][]*payout // by key, in order
	lastArrival map[string]time.Time // when the last delayed request arrives, by key
}

// payout is an object of the service. Its fate is sealed when it is made.
type payout struct {
	id         string
	made, ends time.Time
	fails      bool
	first      string // the body of the first response
	status     int
}

func (p *payout) state() string {
	switch {
	case time.Now().Before(p.ends):
		return "processing"
	case p.fails:
		return "failed"
	}
	return "paid"
}

func (p *payout) json() string { return fmt.Sprintf(`{"id":%q,"state":%q}`, p.id, p.state()) }

// payouts returns the payouts with a key.
func (s *service) payouts(key string) []*payout {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ledger[key])
}

// effects returns how many payouts with a key are paid, and how many are or will be.
func (s *service) effects(key string) (now, ever int) {
	for _, p := range s.payouts(key) {
		if p.state() == "paid" {
			now++
		}
		if !p.fails {
			ever++
		}
	}
	return now, ever
}

func respond(status int, contentType, body string, header ...string) *http.Response {
	h := http.Header{"Content-Type": {contentType}}
	if len(header) > 0 {
		h.Set(header[0], header[1])
	}
	return &http.Response{StatusCode: status, ProtoMajor: 2, Header: h, Body: io.NopCloser(strings.NewReader(body))}
}

// arrive handles a request that has reached the service.
func (s *service) arrive(key string) *http.Response {
	if s.chance(15) { // before it looks at the key, so this is not stored
		return respond(400, "application/json", `{"message":"the account is being migrated"}`)
	}
	p := &payout{made: time.Now(), ends: time.Now(), fails: s.chance(6), status: 201}
	if s.chance(3) {
		p.ends = p.made.Add(s.upTo(4 * time.Minute))
	} else if p.fails && s.chance(2) {
		p.status = 402
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if all := s.ledger[key]; len(all) > 0 {
		last := all[len(all)-1]
		switch known := time.Since(last.made) < s.keyTTL; {
		case known && s.replays:
			return respond(last.status, "application/json", last.first)
		case known, s.repeatable && last.state() != "failed":
			return respond(200, "application/json", last.json())
		}
	}
	p.id = fmt.Sprint("po_", len(s.ledger[key])+1)
	p.first = p.json()
	s.ledger[key] = append(s.ledger[key], p)
	go func() {
		s.webhook(key, p)
		time.Sleep(time.Until(p.ends))
		s.webhook(key, p)
	}()
	return respond(p.status, "application/json", p.first)
}

// find answers a lookup with the best payout that has the key.
func (s *service) find(key string) *http.Response {
	for _, state := range []string{"paid", "processing", "failed"} {
		for _, p := range s.payouts(key) {
			if p.state() == state {
				return respond(200, "application/json", p.json())
			}
		}
	}
	return respond(404, "application/json", "{}")
}

// gateway returns a response that the service did not write.
func (s *service) gateway() *http.Response {
	status := []int{200, 400, 404, 502, 503}[s.intN(5)]
	return respond(status, "text/html", "<html>", "Retry-After", fmt.Sprint(s.intN(2)))
}

var errReset = errors.New("connection reset")

// deliverLate handles a request after its sender has stopped waiting.
func (s *service) deliverLate(key string, handle func() *http.Response) {
	delay := s.upTo(10 * time.Second)
	time.AfterFunc(delay, func() { handle() })

	s.mu.Lock()
	defer s.mu.Unlock()
	if at := time.Now().Add(delay); at.After(s.lastArrival[key]) {
		s.lastArrival[key] = at
	}
}

// isInTransit reports whether a delayed request with the key has yet to arrive.
func (s *service) isInTransit(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !time.Now().After(s.lastArrival[key])
}

// RoundTrip sends one request over the faulty network.
func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	key := r.Header.Get("Idempotency-Key")
	handle := func() *http.Response { return s.arrive(key) }
	if r.Method == http.MethodGet {
		handle = func() *http.Response { return s.find(r.URL.Query().Get("key")) }
	}
	s.sleep(time.Second)
	switch trace := httptrace.ContextClientTrace(r.Context()); {
	case trace != nil && s.chance(8):
		trace.GetConn("bank.example:443") // and no connection follows
		return nil, errors.New("connection refused")
	case s.chance(12):
		return respond(429, "text/html", "", "Retry-After", fmt.Sprint(s.intN(30))), nil
	case s.chance(20):
		return respond(401, "text/html", ""), nil
	case s.chance(12):
		return nil, errReset
	case s.chance(12):
		return s.gateway(), nil
	case s.chance(10): // it arrives late
		s.deliverLate(key, handle)
		if s.chance(2) {
			return s.gateway(), nil
		}
		return nil, errReset
	}
	resp := handle()
	s.sleep(time.Second)
	switch {
	case s.chance(8):
		return nil, errReset
	case s.chance(8):
		return s.gateway(), nil
	}
	return resp, nil
}
