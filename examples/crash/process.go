package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/proctest"
)

// process is a worker process. The supervisor blocks it at a barrier in the service or
// in the served log.
type process struct {
	s       *supervisor
	name    string
	child   *proctest.Child
	log     *servedLog        // nil if the worker opens the log directly
	barrier *proctest.Barrier // nil if the process runs freely
	from    int               // events of the job when it was started
}

// start starts the case's worker and waits until it reaches the barrier, if any.
func (s *supervisor) start(ctx context.Context, barrier string) (*process, error) {
	return s.startAs(ctx, "tickets-0", barrier)
}

// startOther is like start, with a new worker ID.
func (s *supervisor) startOther(ctx context.Context, barrier string) (*process, error) {
	return s.startAs(ctx, fmt.Sprintf("tickets-%d", len(s.processes)), barrier)
}

func (s *supervisor) startAs(ctx context.Context, worker, barrier string) (*process, error) {
	p := &process{s: s, name: fmt.Sprintf("process-%d", len(s.processes)+1), from: s.seen}
	address := s.address
	if s.c.served {
		log := s.log
		if s.logs.kind != "sqlite" { // each worker has a client of its own, in this process
			var err error
			if log, err = openLog(ctx, s.address, false); err != nil {
				return nil, err
			}
			s.closers = append(s.closers, log.Close)
		}
		served, port, err := serveLog(log)
		if err != nil {
			return nil, err
		}
		p.log, address = served, "served:"+port
	}
	switch {
	case serviceBarriers[barrier] != "":
		p.barrier = s.service.Catch(fakeservice.Point(barrier))
	case barrier != "" && p.log == nil:
		return nil, fmt.Errorf("%s: the log is not served, so there is no barrier %q", p.name, barrier)
	case barrier != "":
		p.barrier = p.log.catch(barrier)
	}
	args := []string{"worker", "-log", address, "-desk", s.url, "-token", p.name}
	if s.c.timeout > 0 {
		args = append(args, "-timeout", s.c.timeout.String())
	}
	if s.c.noContract {
		args = append(args, "-no-contract")
	}
	var err error
	if p.child, err = proctest.Start([]string{"POD_NAME=" + worker}, s.exe, args...); err != nil {
		return nil, err
	}
	s.processes = append(s.processes, p)
	if p.barrier == nil {
		return p, nil
	}
	return p, p.reached(ctx, barrier, p.barrier)
}

// serviceBarriers describes the barriers in the service.
var serviceBarriers = map[string]string{
	string(fakeservice.Computed):     "the service has computed, and the response is in flight",
	string(fakeservice.Arrived):      "its request is in flight",
	string(fakeservice.Done):         "the effect exists, and the response is in flight",
	string(fakeservice.BeforeLookup): "it starts a lookup",
	string(fakeservice.AfterLookup):  "the lookup's response is in flight",
}

// describe returns the description of a barrier.
func describe(barrier string) string {
	if text := serviceBarriers[barrier]; text != "" {
		return text
	}
	return barrier
}

func (p *process) reached(ctx context.Context, name string, b *proctest.Barrier) error {
	return p.named(name, p.child.Reached(ctx, b))
}

func (p *process) named(what string, err error) error {
	if err != nil {
		err = fmt.Errorf("%s: %s: %w", p.name, what, err)
	}
	return err
}

// kill kills the process at its barrier. A request in flight still reaches the service.
func (p *process) kill(ctx context.Context) error {
	if err := p.child.Kill(); err != nil {
		return p.named("kill", err)
	}
	return errors.Join(p.expire(ctx, true), p.release(ctx))
}

// stop freezes the process.
func (p *process) stop(ctx context.Context) error {
	return errors.Join(p.child.Stop(ctx), p.expire(ctx, false))
}

func (p *process) expire(ctx context.Context, dead bool) error {
	if p.log == nil {
		return nil
	}
	return p.log.expire(ctx, dead)
}

// release opens the barrier and waits until the blocked operation has finished.
func (p *process) release(ctx context.Context) error {
	if p.barrier == nil {
		return nil
	}
	b := p.barrier
	p.barrier = nil
	b.Open()
	return p.named("release", b.Left(ctx))
}

// exited waits for the process to exit. Its status must be 0 if and only if the job has
// finished.
func (p *process) exited(ctx context.Context) error {
	status, output, err := p.child.Exited(ctx)
	if err != nil {
		return p.named("end", err)
	}
	events, err := p.s.events(ctx)
	if err == nil && finished(events) != (status == 0) {
		err = fmt.Errorf("%s exited with status %d, which contradicts the log: %s", p.name, status, output)
	}
	return err
}

// done waits for the process to exit and prints its decision.
func (p *process) done(ctx context.Context) error {
	if err := p.exited(ctx); err != nil {
		return err
	}
	d, sends, err := p.s.account(ctx, p)
	if err == nil {
		p.s.printf("%s: %s, sent %s", p.name, d, requestCount(sends))
	}
	return err
}

func requestCount(n int) string {
	switch n {
	case 0:
		return "nothing"
	case 1:
		return "1 request"
	}
	return fmt.Sprintf("%d requests", n)
}

func (p *process) close() {
	p.child.Close()
	if p.barrier != nil {
		p.barrier.Open()
	}
}
