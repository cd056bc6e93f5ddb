package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
)

// payload is the body of each call.
var payload = []byte(`{"order":"order-1729","amount":1799,"note":"` + strings.Repeat("x", 400) + `"}`)

// calls measures durable HTTP calls.
func calls(ctx context.Context, fs *flag.FlagSet, args []string, r *report) (err error) {
	rounds := fs.Int("rounds", 5, "number of rounds")
	postgres := fs.Bool("postgres", false, "use PostgreSQL instead of SQLite")
	random := fs.Bool("random", false, "use random job IDs instead of ascending ones")
	if err := fs.Parse(args); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(".", ".bench-") // the folder for temporary files may be in memory
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	peers, err := buildPeers(ctx, dir)
	if err != nil {
		return err
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"ok":true}`)
	}))
	defer srv.Close()
	dbos, ours, theirs := "DBOS Transact Go on SQLite", filepath.Join(dir, "calls.db"), dir
	if *postgres {
		server, err := pgtest.Start(ctx, nil)
		if err != nil {
			return err
		}
		defer server.Close()
		dbos, ours, theirs = "DBOS Transact Go on PostgreSQL", server.URL("postgres"), server.URL("postgres")
		if err := pgstore.Migrate(ctx, ours, nil); err != nil {
			return err
		}
	}
	st, err := openLog(ctx, ours)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	c := &caller{rt: &http.Transport{MaxIdleConnsPerHost: 128}, url: srv.URL, random: *random}
	if c.w, err = intentlog.Open(ctx, st, &intentlog.Options{WorkerID: "bench", Targets: intentlog.Targets{"svc": {
		Base: srv.URL, Transport: c.rt, Contract: receipt.Contract{KeyTTL: receipt.Forever},
	}}}); err != nil {
		return err
	}
	defer c.w.Close()
	raw, err := os.Create(filepath.Join(dir, "calls.raw"))
	if err != nil {
		return err
	}
	defer raw.Close()
	write := func() error { // the floor of every durable append
		_, err := raw.Write(make([]byte, 700))
		return errors.Join(err, raw.Sync())
	}
	alone := &contest{work: "call", unit: "us", entrants: []entrant{
		{call: func() error { return c.durable(ctx) }},
		{name: dbos, run: func() (float64, error) { return peers.run(ctx, "dbos-call", theirs) }},
		{name: "bare HTTP call between two writes that are synced", call: func() error { return errors.Join(write(), c.bare(ctx), write()) }},
	}}
	many := &contest{work: "call64", unit: "calls/s", higher: true, entrants: []entrant{
		{run: func() (float64, error) { return rate(10_000, 64, func(int) error { return c.durable(ctx) }) }},
		{name: dbos, run: func() (float64, error) { return peers.run(ctx, "dbos-call64", theirs) }},
		{name: "bare HTTP call", run: func() (float64, error) { return rate(20_000, 64, func(int) error { return c.bare(ctx) }) }},
	}}
	return errors.Join(alone.hold(*rounds, r), many.hold(*rounds, r))
}

// caller makes durable calls through a worker, and bare ones without it.
type caller struct {
	w      *intentlog.Worker
	rt     *http.Transport
	url    string
	jobs   atomic.Int64
	random bool
}

// durable is one call of a job of its own.
func (c *caller) durable(ctx context.Context) error {
	job := fmt.Sprintf("job-%010d", c.jobs.Add(1))
	if c.random {
		job = uuid.NewString()
	}
	_, err := c.w.Do(ctx, job, "post", intent.POST("svc", "/", payload))
	return err
}

func (c *caller) bare(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	resp, err := c.rt.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusCreated {
		err = fmt.Errorf("the service returned %s", resp.Status)
	}
	return err
}
