package receipttest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// A violation is a bug that makes the service break its contract.
type violation string

const (
	honest        violation = ""
	noKeys        violation = "keys are ignored"
	perPayload    violation = "the key is bound to each payload on its own"
	anyPayload    violation = "other bytes are accepted under the key"
	checkThenAct  violation = "the key is checked before it is taken"
	checkOnEntry  violation = "the key is checked when the request arrives, and not when it acts"
	newReference  violation = "every request gets a receipt of its own"
	neverReplays  violation = "a duplicate is forever in flight"
	effectFirst   violation = "the effect commits before its receipt"
	receiptFirst  violation = "the receipt commits before its effect"
	earlyReceipt  violation = "the lookup finds what was only begun"
	lag           violation = "the lookup lags behind"
	flickers      violation = "the lookup finds it the first time only"
	cached        violation = "a cache keeps the lookup's absence"
	bareNotFound  violation = "absence is a bare 404"
	hides         violation = "a lookup without credentials reports absence"
	forgets       violation = "keys are kept half as long as is claimed"
	alwaysPending violation = "an unknown key is in flight"
)

const (
	token     = "Bearer good"
	retention = 24 * time.Hour
)

// service implements the receipt protocol in memory. A crash keeps only its durable fields.
type service struct {
	violation violation

	mu      sync.Mutex
	now     time.Duration
	kept    map[string]kept // durable
	effects int             // durable: the independent count
	begun   map[string]string
	looked  map[string]int
	missed  map[string]int // how often a lookup has failed to find each key
	racer   map[string]chan struct{}
	stall   *stall // for the next request; may be nil
	dies    bool   // crash between the next effect and its receipt
}

type kept struct {
	digest    string
	reference string
	at        time.Duration
}

func newService(v violation) *service {
	return &service{
		violation: v, kept: map[string]kept{}, begun: map[string]string{}, looked: map[string]int{},
		missed: map[string]int{}, racer: map[string]chan struct{}{},
	}
}

// stall is a request that the service delays.
type stall struct{ arrived, resumed chan struct{} }

// target returns a target that calls the service without a network.
func (s *service) target() intentlog.Target {
	return intentlog.Target{
		Base:      "http://service.test",
		Contract:  receipt.Protocol("/receipts/", retention),
		Auth:      intentlog.HeaderAuth("Authorization", token),
		Transport: inProcess{s},
	}
}

func (s *service) countEffects(context.Context) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.effects, nil
}

func (s *service) delay(ctx context.Context, start func()) (resume func(), err error) {
	p := &stall{arrived: make(chan struct{}), resumed: make(chan struct{})}
	s.mu.Lock()
	s.stall = p
	s.mu.Unlock()

	start()
	select {
	case <-p.arrived:
		return func() { close(p.resumed) }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *service) crash(_ context.Context, send func()) error {
	s.mu.Lock()
	s.dies = true
	s.mu.Unlock()

	send()

	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.begun)
	return nil
}

func (s *service) expire(_ context.Context, d time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now += d
	return nil
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	authorized := r.Header.Get("Authorization") == token
	switch {
	case r.Method == http.MethodPost && authorized:
		s.effect(w, r)
	case r.Method == http.MethodGet && (authorized || s.violation == hides):
		s.lookup(w, strings.TrimPrefix(r.URL.Path, "/receipts/"), authorized)
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// find returns the record of a key, unless it has expired.
func (s *service) find(key string) (kept, bool) {
	k, ok := s.kept[key]
	keep := retention
	if s.violation == forgets {
		keep /= 2
	}
	return k, ok && s.now-k.at <= keep
}

func (s *service) effect(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	key := r.Header.Get("Idempotency-Key")
	digest := intent.Digest(body)
	store := key
	if s.violation == perPayload {
		store += digest
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun[key] = digest
	_, known := s.find(store)
	if p := s.stall; p != nil {
		s.stall = nil
		s.mu.Unlock()
		close(p.arrived)
		<-p.resumed
		s.mu.Lock()
	}

	if s.violation == checkThenAct && !known {
		s.rendezvous(store)
	} else if s.violation != checkOnEntry {
		_, known = s.find(store)
	}
	if known && s.violation != noKeys {
		s.duplicate(w, key, store, digest)
		return
	}
	s.commit(store, digest)
	receipt.Respond(w, key, s.kept[store].receipt(), nil)
}

// rendezvous waits a moment for a concurrent request at the same point.
func (s *service) rendezvous(key string) {
	if other, ok := s.racer[key]; ok {
		delete(s.racer, key)
		close(other)
		return
	}
	c := make(chan struct{})
	s.racer[key] = c
	s.mu.Unlock()
	select {
	case <-c:
	case <-time.After(20 * time.Millisecond):
	}
	s.mu.Lock()
	delete(s.racer, key)
}

// commit records the effect and the receipt, and crashes in between if dies is set.
func (s *service) commit(key string, digest string) {
	k := kept{digest, fmt.Sprintf("effect-%d", s.effects+1), s.now}
	dies := s.dies
	s.dies = false
	switch {
	case dies && s.violation == effectFirst:
		s.effects++
	case dies && s.violation == receiptFirst:
		s.kept[key] = k
	default:
		s.effects++
		s.kept[key] = k
	}
	if dies {
		panic(http.ErrAbortHandler)
	}
}

func (s *service) duplicate(w http.ResponseWriter, key, store string, digest string) {
	k := s.kept[store]
	switch {
	case s.violation == neverReplays:
		receipt.Respond(w, key, nil, receipt.ErrInFlight)
	case k.digest != digest && s.violation == anyPayload:
		k.digest = digest
		receipt.Respond(w, key, k.receipt(), nil)
	case k.digest != digest:
		receipt.Respond(w, key, nil, receipt.ErrConflict)
	default:
		if s.violation == newReference {
			s.looked[key]++
			k.reference += fmt.Sprintf("-%d", s.looked[key])
		}
		receipt.Respond(w, key, k.receipt(), nil)
	}
}

func (s *service) lookup(w http.ResponseWriter, key string, authorized bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.looked[key]++
	k, known := s.find(key)
	digest, begun := s.begun[key]
	if !known {
		s.missed[key]++
	}
	switch {
	case s.violation == cached && s.missed[key] >= 2: // as with nginx's proxy_cache_min_uses
		receipt.Respond(w, key, nil, receipt.ErrAbsent)
	case !authorized, s.violation == lag && s.looked[key] == 1, s.violation == flickers && s.looked[key] > 1:
		receipt.Respond(w, key, nil, receipt.ErrAbsent)
	case !known && begun && s.violation == earlyReceipt:
		receipt.Respond(w, key, (kept{digest: digest}).receipt(), nil)
	case known:
		receipt.Respond(w, key, k.receipt(), nil)
	case s.violation == bareNotFound:
		http.NotFound(w, nil)
	case s.violation == alwaysPending:
		receipt.Respond(w, key, nil, receipt.ErrInFlight)
	default:
		receipt.Respond(w, key, nil, receipt.ErrAbsent)
	}
}

func (k kept) receipt() *receipt.Receipt {
	return &receipt.Receipt{Digest: k.digest, Reference: k.reference}
}

// inProcess sends requests to a handler without a network, as a synctest bubble requires.
type inProcess struct{ http.Handler }

func (h inProcess) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	defer func() {
		if recover() != nil { // as a server does
			err = io.ErrUnexpectedEOF
		}
	}()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, req)
	resp = w.Result()
	resp.ContentLength = int64(w.Body.Len())
	return resp, nil
}
