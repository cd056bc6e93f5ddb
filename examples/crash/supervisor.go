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
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// A supervisor runs one case. It hosts the help desk service, creates a log, and starts and
// interrupts the worker processes.
type supervisor struct {
	testCase
	executable string // this program, which is also the worker
	dir        string
	logs       *logFactory
	out        io.Writer

	ledger     *fakeservice.Ledger // the service's own record of its requests and effects
	service    *fakeservice.Service
	serviceURL string
	log        store.WorkerStore
	logAddress string
	processes  []*process
	closers    []func() error

	// What the supervisor has observed so far.
	effectsBefore int // the number of follow-ups at the first interruption
	effectsNoted  bool
	eventsSeen    int // the number of events at the last interruption or decision
	decisions     []decision
}

// run runs the case and checks its outcome.
func (s *supervisor) run(ctx context.Context) Result {
	result := Result{Case: s.name, Log: s.logs.kind}
	if s.proxyLog {
		result.Log += ", proxied"
	}

	err := s.setUp(ctx)
	if err == nil {
		err = s.runSteps(ctx, s.steps...)
		// Check the outcome even if a step failed, because it helps to explain why.
		err = errors.Join(err, s.verify(context.WithoutCancel(ctx), &result))
	}
	err = errors.Join(err, s.tearDown())
	if err != nil {
		result.Problems = append(result.Problems, err.Error())
	}

	result.OK = len(result.Problems) == 0
	for _, problem := range result.Problems {
		s.say("FAILED: %s", problem)
	}
	return result
}

func (s *supervisor) runSteps(ctx context.Context, steps ...step) error {
	for _, step := range steps {
		if err := step(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// setUp starts the service and creates an empty log.
func (s *supervisor) setUp(ctx context.Context) (err error) {
	if err := prepareDir(s.dir); err != nil {
		return err
	}

	s.ledger, err = fakeservice.Open(filepath.Join(s.dir, "service.db"))
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.ledger.Close)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.service = fakeservice.NewService(s.ledger)
	s.serviceURL = "http://" + listener.Addr().String()
	server := &http.Server{Handler: s.service, ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	s.closers = append(s.closers, server.Close)

	s.logAddress, err = s.logs.create(ctx, s.dir)
	if err != nil {
		return err
	}
	readOnly := !s.proxyLog // the supervisor only writes on behalf of workers
	s.log, err = openLog(ctx, s.logAddress, readOnly)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.log.Close)
	return nil
}

// prepareDir creates a case's directory, and removes the databases of an earlier run from it.
func prepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, name := range []string{"service.db", "intents.db"} {
		for _, suffix := range []string{"", "-wal", "-shm", "-acked", "-new"} {
			err := os.Remove(filepath.Join(dir, name+suffix))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// tearDown stops everything that the case has started.
func (s *supervisor) tearDown() error {
	for _, p := range s.processes {
		p.close()
	}

	var errs []error
	for _, closer := range slices.Backward(s.closers) {
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}

// say prints a line about what is happening in the case.
func (s *supervisor) say(format string, args ...any) {
	fmt.Fprintf(s.out, "    "+format+"\n", args...)
}

// events reads the job's events from the log.
func (s *supervisor) events(ctx context.Context) ([]store.Record, error) {
	history, err := s.log.Load(ctx, job)
	if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	return history.Records, nil
}

// noteEffects records how many follow-ups exist before recovery. Only the first call counts.
func (s *supervisor) noteEffects(ctx context.Context) error {
	if s.effectsNoted {
		return nil
	}

	ledger, err := s.ledger.Snapshot(ctx)
	if err != nil {
		return err
	}
	s.effectsBefore = len(ledger.Effects)
	s.effectsNoted = true
	return nil
}

// noteInterruption records what a killed or frozen worker has left behind, so that it isn't
// attributed to the next worker. It returns the job's events.
func (s *supervisor) noteInterruption(ctx context.Context) ([]store.Record, error) {
	events, err := s.events(ctx)
	if err != nil {
		return nil, err
	}
	s.eventsSeen = len(events)
	return events, s.noteEffects(ctx)
}

// awaitDecision waits for the workers to exit, and prints what they decided. There is more than one
// worker only if they race for the job.
func (s *supervisor) awaitDecision(ctx context.Context, workers ...*process) error {
	for _, worker := range workers {
		if err := s.awaitExit(ctx, worker); err != nil {
			return err
		}
	}

	d, sends, err := s.observe(ctx, workers...)
	if err != nil {
		return err
	}

	who := workers[0].name
	if len(workers) > 1 {
		who = "the winner"
	}
	if d == noDecision {
		s.say("%s finds that the job is done; it sent %s", who, countRequests(sends))
		return nil
	}
	s.decisions = append(s.decisions, d)
	s.say("%s decides %s; it sent %s", who, d, countRequests(sends))
	return nil
}

// observe works out from the log and the ledger what the workers decided before they ended, and how
// many requests they sent. It is an error if Recover told one of them anything else.
func (s *supervisor) observe(ctx context.Context, workers ...*process) (d decision, sends int, err error) {
	events, err := s.events(ctx)
	if err != nil {
		return noDecision, 0, err
	}
	ledger, err := s.ledger.Snapshot(ctx)
	if err != nil {
		return noDecision, 0, err
	}
	for _, request := range ledger.Sends() {
		if slices.ContainsFunc(workers, func(p *process) bool { return p.name == request.Caller }) {
			sends++
		}
	}

	d = inferDecision(events, workers[0].eventsAtStart, s.eventsSeen, sends)
	s.eventsSeen = len(events)

	if s.usesRecover {
		for _, worker := range workers {
			if err := checkReported(worker.child.Stderr(), d); err != nil {
				return d, sends, fmt.Errorf("%s: %w", worker.name, err)
			}
		}
	}
	return d, sends, nil
}

// awaitExit waits for a worker to exit. It must report success if and only if the log says that the
// job is complete.
func (s *supervisor) awaitExit(ctx context.Context, worker *process) error {
	status, stderr, err := worker.child.Exited(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", worker.name, err)
	}

	events, err := s.events(ctx)
	if err != nil {
		return err
	}
	if s.isComplete(events) != (status == 0) {
		return fmt.Errorf("%s exited with status %d, which contradicts the log: %s", worker.name, status, stderr)
	}
	return nil
}

// isComplete reports whether the job has nothing left to do.
func (s *supervisor) isComplete(events []store.Record) bool {
	if s.usesRecover {
		return hasEvent(events, store.ActionConfirmed)
	}
	return hasEvent(events, store.Completed)
}

func countRequests(n int) string {
	switch n {
	case 0:
		return "nothing"
	case 1:
		return "1 request"
	}
	return fmt.Sprintf("%d requests", n)
}
