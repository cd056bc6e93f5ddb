package mysql

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// Two processes race to charge the same orders, while they and the database server are killed again
// and again. In the end, every outcome must agree with the payment service's own ledger.
func TestKills(t *testing.T) {
	if url := os.Getenv("KILLS_URL"); url != "" {
		runChild(t, url, os.Getenv("KILLS_DSN"))
		return
	}
	db := newServer(t)
	dsn := db.newDatabase(t)
	log := open(t, dsn)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()

	s := &service{
		caught:   [2]chan struct{}{make(chan struct{}), make(chan struct{})},
		requests: map[order]int{}, ledger: map[order][]charge{}, byKey: map[string]charge{},
		blocked: map[order]bool{}, reported: map[order][]string{},
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{child}/charges", s.serveCharge)
	mux.HandleFunc("GET /{child}/charges/lookup", s.serveLookup)
	mux.HandleFunc("GET /{child}/outcomes/{order}", s.serveOutcome)
	var q queue
	mux.Handle("GET /{child}/next", &q)
	web := httptest.NewServer(mux)
	t.Cleanup(web.Close)

	start := func(i int) *proctest.Child {
		env := []string{fmt.Sprint("KILLS_URL=", web.URL, "/", i), "KILLS_DSN=" + dsn}
		child, err := proctest.Start(env, os.Args[0], "-test.run=^TestKills$")
		require.NoError(t, err)
		t.Cleanup(child.Close)
		return child
	}
	children := []*proctest.Child{start(0), start(1)}

	// Each kill hits a child that is waiting for the response to a charge which the service has
	// processed. Its other goroutines, and the other child, are wherever they happen to be.
	const kills, serverEvery = 30, 5
	for round := range kills {
		i := round % 2
		time.Sleep(rand.N(200 * time.Millisecond))
		select {
		case <-s.caught[i]:
		case <-ctx.Done():
			t.Fatal("a child has stopped sending requests", children[i].Kill())
		}

		if (round+1)%serverEvery == 0 {
			db.kill()
			db.start(t)
		}
		require.NoError(t, children[i].Kill())
		children[i] = start(i)
	}

	orders := q.rewind()
	outcomes := map[order]string{}
	for o := range orders {
		outcomes[o] = awaitOutcome(ctx, t, log, s, o)
	}
	for _, child := range children {
		require.NoError(t, child.Kill())
	}
	web.Close()

	for o := range orders {
		require.LessOrEqual(t, len(s.ledger[o]), 1, "order %d was charged twice", o)
		if o.target() != "dedup" {
			require.LessOrEqual(t, s.requests[o], 1, "order %d was resent without a guarantee", o)
		}
		for _, outcome := range append(s.reported[o], outcomes[o]) {
			require.Equal(t, s.settle(o), outcome, "order %d has a false outcome", o)
		}
	}

	require.NoError(t, log.Scan(ctx, false, func(h store.History) error { return fmt.Errorf("%s is still open", h.Job) }))
	events := map[string]int{}
	require.NoError(t, log.Scan(ctx, true, func(h store.History) error {
		for _, r := range h.Records {
			events[r.Type]++
		}
		return h.CheckComplete()
	}))
	for _, typ := range []string{store.ActionConfirmed, store.ActionRejected, store.Reconciled, store.HoldResolved} {
		require.Positive(t, events[typ], typ)
	}
	t.Logf("%d orders, %d kills of a child, %d of the server; events: %v", orders, kills, kills/serverEvery, events)
}

// awaitOutcome waits until an order has ended, and returns the ID of its charge, or "" if it had no
// effect. It plays the operator, but only for the holds that recovery can't resolve by itself.
func awaitOutcome(ctx context.Context, t *testing.T, log *Store, s *service, o order) string {
	for ; ; time.Sleep(5 * time.Millisecond) {
		r, err := recovery.Receipt(ctx, log, o.job(), "charge")
		if err == nil {
			return r.Reference
		}
		if errors.Is(err, intentlog.ErrNoEffect) {
			return ""
		}
		require.NotErrorIs(t, err, store.ErrCorrupt)
		require.NoError(t, ctx.Err(), "order %d hasn't ended", o)

		held, ok := errors.AsType[*intentlog.HeldError](err)
		if !ok || held.ID == "" || o.target() == "dedup" {
			continue
		}
		decision := intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "checked the ledger", Reference: s.settle(o)}
		if decision.Reference != "" {
			if o.target() == "lookup" {
				continue
			}
			decision.Verdict = intentlog.Confirm
		}
		if err := recovery.Resolve(ctx, log, held.ID, decision); err != nil {
			require.ErrorIs(t, err, intentlog.ErrNotHeld)
		}
	}
}

// runChild charges orders and runs recovery until it is killed. It leaves errors to the next
// delivery or the next pass, because the server is often down.
func runChild(t *testing.T, url, dsn string) {
	ctx := t.Context()
	get := func(path string) (o order) {
		resp, err := http.Get(url + path)
		if err != nil {
			panic(err) // The test process is gone.
		}
		defer resp.Body.Close()
		fmt.Fscan(resp.Body, &o)
		return o
	}
	go func() {
		for range time.Tick(time.Second) {
			get("/alive")
		}
	}()

	log, err := Open(ctx, dsn)
	for err != nil {
		time.Sleep(20 * time.Millisecond)
		log, err = Open(ctx, dsn)
	}

	bare := receipt.Contract{
		Reference:   "id",
		HTTP:        receipt.HTTP{FinalStatuses: []int{http.StatusPaymentRequired}},
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
	}
	lookup := bare
	lookup.Lookup = lookuptest.Trusting("/charges/lookup?key=")
	dedup := lookup
	dedup.KeyTTL = time.Hour
	opts := &recovery.Options{Lease: time.Second, Targets: intentlog.Targets{
		"bare": {Base: url, Contract: bare}, "lookup": {Base: url, Contract: lookup}, "dedup": {Base: url, Contract: dedup},
	}}

	send := func(claim *recovery.Claim) {
		req, _ := http.NewRequestWithContext(ctx, claim.Intent.Method, url+claim.Intent.Path, nil)
		r, err := claim.Do(nil, req)
		if err == nil {
			get("/outcomes/" + claim.Job + "?charge=" + r.Reference)
		} else if errors.Is(err, intentlog.ErrNoEffect) {
			get("/outcomes/" + claim.Job)
		}
	}

	for range 3 {
		go func() {
			for range time.Tick(20 * time.Millisecond) {
				o := get("/next")
				in := intent.POST(o.target(), "/charges", o).WithAction(o.job(), "charge")
				if claim, err := recovery.Record(ctx, log, in, opts.Targets[o.target()], opts); err == nil {
					send(claim)
				}
			}
		}()
	}

	for ; ; time.Sleep(100 * time.Millisecond) {
		decisions, _ := recovery.Recover(ctx, log, nil, opts)
		for _, d := range decisions {
			if claim, _ := d.Apply(ctx); claim != nil {
				send(claim)
			}
		}
	}
}
