package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// supervisor runs one case, with a service, a log and worker processes.
type supervisor struct {
	c    testCase
	exe  string // this program
	dir  string
	logs *logs
	out  io.Writer

	ledger    *fakeservice.Ledger
	service   *fakeservice.Service
	url       string
	address   string      // of the log
	log       store.Store // the supervisor's own handle on it
	processes []*process
	closers   []func() error

	before    int // effects when they were first counted
	counted   bool
	seen      int // events of the job that were accounted for
	decisions []decision
}

// run runs the case and verifies its outcome.
func (s *supervisor) run(ctx context.Context) Result {
	r := Result{Case: s.c.name, killed: s.c.killed, Log: s.logs.kind}
	if s.c.served {
		r.Log += ", served"
	}
	err := s.open(ctx)
	if err == nil {
		err = s.c.scenario(ctx, s)
		// Verify even if the scenario failed: the counts help to explain why.
		err = errors.Join(err, s.verify(context.WithoutCancel(ctx), &r))
	}
	if err := errors.Join(err, s.close()); err != nil {
		r.Problems = append(r.Problems, err.Error())
	}
	r.OK = len(r.Problems) == 0
	for _, p := range r.Problems {
		s.printf("FAILED: %s", p)
	}
	return r
}

func (s *supervisor) open(ctx context.Context) (err error) {
	if err := freshDir(s.dir); err != nil {
		return err
	}
	if s.ledger, err = fakeservice.Open(filepath.Join(s.dir, "service.db")); err != nil {
		return err
	}
	s.closers = append(s.closers, s.ledger.Close)
	s.service = fakeservice.NewService(s.ledger)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: s.service, ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(port) }() // ends with Close
	s.url, s.closers = "http://"+port.Addr().String(), append(s.closers, server.Close)
	if s.address, err = s.logs.create(ctx, s.dir); err != nil {
		return err
	}
	if s.log, err = openLog(ctx, s.address, !s.c.served); err == nil {
		s.closers = append(s.closers, s.log.Close)
	}
	return err
}

// freshDir makes the directory of a case, and removes the files of an earlier run from it.
func freshDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, name := range []string{"service.db", "intents.db"} {
		for _, ext := range []string{"", "-wal", "-shm", "-acked", "-new"} {
			if err := os.Remove(filepath.Join(dir, name+ext)); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

func (s *supervisor) close() error {
	for _, p := range s.processes {
		p.close()
	}
	var errs []error
	for i := range s.closers {
		errs = append(errs, s.closers[len(s.closers)-1-i]())
	}
	return errors.Join(errs...)
}

// printf prints a line of progress.
func (s *supervisor) printf(format string, args ...any) {
	fmt.Fprintf(s.out, "      "+format+"\n", args...)
}

// events reads the job's events from the log.
func (s *supervisor) events(ctx context.Context) ([]store.Record, error) {
	h, err := s.log.Load(ctx, job)
	return h.Records, err
}

// fault injects f into all later lookups.
func (s *supervisor) fault(f fakeservice.Fault) {
	if f == fakeservice.Healthy {
		s.printf("the lookup is restored")
	} else {
		s.printf("the lookup fails: %s", f)
	}
	s.service.SetFault(f)
}

// countEffects records the number of effects before recovery.
func (s *supervisor) countEffects(ctx context.Context) error {
	snap, err := s.ledger.Snapshot(ctx)
	if err == nil && !s.counted {
		s.before, s.counted = len(snap.Effects), true
	}
	return err
}

// account returns what the given processes have decided since the previous call, and
// how many requests they sent.
func (s *supervisor) account(ctx context.Context, ps ...*process) (d decision, sends int, err error) {
	events, err := s.events(ctx)
	if err != nil {
		return d, 0, err
	}
	snap, err := s.ledger.Snapshot(ctx)
	if err != nil {
		return d, 0, err
	}
	for _, send := range snap.Sends() {
		for _, p := range ps {
			if send.Caller == p.name {
				sends++
			}
		}
	}
	d = decided(events, ps[0].from, s.seen, sends)
	s.seen = len(events)
	if d.kind != "" {
		s.decisions = append(s.decisions, d)
	}
	return d, sends, nil
}

// crash starts a worker and kills it at the barrier. The log must then end with an
// event of type last.
func (s *supervisor) crash(ctx context.Context, barrier, last string) error {
	p, err := s.start(ctx, barrier)
	if err != nil {
		return err
	}
	if err := p.kill(ctx); err != nil {
		return err
	}
	if err := s.countEffects(ctx); err != nil {
		return err
	}
	events, err := s.events(ctx)
	if err != nil {
		return fmt.Errorf("read the log of a dead process: %w", err)
	}
	if n := len(events); n == 0 || events[n-1].Type != last {
		return fmt.Errorf("%s left %d events, and the last is not %s", p.name, n, last)
	}
	s.seen = len(events)
	s.printf("%s: %s; SIGKILL; the log ends with %s", p.name, describe(barrier), last)
	return nil
}

// finish starts a worker and waits for it to exit.
func (s *supervisor) finish(ctx context.Context) error {
	p, err := s.start(ctx, "")
	if err != nil {
		return err
	}
	return p.done(ctx)
}
