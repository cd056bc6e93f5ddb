package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/test/proctest"
)

// A process is a running worker, as the supervisor sees it.
type process struct {
	name    string // also its bearer token, so the service's ledger shows who sent each request
	child   *proctest.Child
	proxy   *logProxy         // nil if the worker opens the log itself
	barrier *proctest.Barrier // where its request is blocked; nil if none is

	eventsAtStart int // how many events the job had when the worker started
}

// firstWorkerID is the ID of a case's first worker, and of each restart of it.
const firstWorkerID = "tickets-0"

// start starts a worker and waits until it reaches the given moment. The worker has the same ID
// each time, like a pod that is restarted, so it can take over its predecessor's job at once.
func (s *supervisor) start(ctx context.Context, at moment) (*process, error) {
	return s.startWithID(ctx, firstWorkerID, at)
}

// startRival is like start, but gives the worker a new ID, like another pod of the same service.
func (s *supervisor) startRival(ctx context.Context, at moment) (*process, error) {
	return s.startWithID(ctx, fmt.Sprintf("tickets-%d", len(s.processes)), at)
}

func (s *supervisor) startWithID(ctx context.Context, workerID string, at moment) (*process, error) {
	p := &process{name: fmt.Sprintf("worker-%d", len(s.processes)+1), eventsAtStart: s.eventsSeen}

	logAddress := s.logAddress
	if s.proxyLog {
		proxy, err := s.startProxy(ctx)
		if err != nil {
			return nil, err
		}
		p.proxy = proxy
		logAddress = "proxy:" + proxy.address
	}

	// The barrier must be in place before the worker starts.
	switch {
	case at == never:
	case at.inService != "":
		p.barrier = s.service.Catch(at.inService)
	case p.proxy != nil:
		p.barrier = p.proxy.catch(at.inLog)
	default:
		return nil, fmt.Errorf("the case must set proxyLog to catch a worker %s", at.description)
	}

	args := []string{"worker", "-log", logAddress, "-desk", s.serviceURL, "-token", p.name}
	if s.timeout > 0 {
		args = append(args, "-timeout", s.timeout.String())
	}
	if s.noContract {
		args = append(args, "-no-contract")
	}
	switch {
	case !s.usesRecover:
	case len(s.processes) == 0:
		args = append(args, "-recover", "-lease", s.lease.String())
	case workerID == firstWorkerID:
		args = append(args, "-recover", "-restarted")
	default: // A rival can't know that the first worker is gone, so it waits for the lease to end.
		args = append(args, "-recover")
	}
	child, err := proctest.Start([]string{"POD_NAME=" + workerID}, s.executable, args...)
	if err != nil {
		return nil, err
	}
	p.child = child
	s.processes = append(s.processes, p)

	if p.barrier != nil {
		if err := child.Reached(ctx, p.barrier); err != nil {
			return nil, fmt.Errorf("catch %s %s: %w", p.name, at.description, err)
		}
	}
	return p, nil
}

// startProxy starts a log proxy for one worker.
func (s *supervisor) startProxy(ctx context.Context) (*logProxy, error) {
	if s.logs.kind == "sqlite" {
		return startLogProxy(s.log)
	}

	// Workers that share a server would each have their own client, so their proxies do too.
	log, err := openLog(ctx, s.logAddress, false)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, log.Close)
	return startLogProxy(log)
}

// kill kills the worker without giving it a chance to clean up. As in a real crash, a request that
// it has already sent still reaches the service.
func (p *process) kill(ctx context.Context) error {
	if err := p.child.Kill(); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}

	var err error
	if p.proxy != nil {
		p.proxy.dropAppends()
		err = p.proxy.expireHeartbeat(ctx)
	}
	return errors.Join(err, p.release(ctx))
}

// freeze suspends the worker, and makes it look dead to other workers.
func (p *process) freeze(ctx context.Context) error {
	if err := p.child.Stop(ctx); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	if p.proxy == nil {
		return nil
	}
	return p.proxy.expireHeartbeat(ctx)
}

// release lets the worker's blocked request continue, if it has one, and waits until that request
// has been handled.
func (p *process) release(ctx context.Context) error {
	barrier := p.barrier
	if barrier == nil {
		return nil
	}
	p.barrier = nil

	barrier.Open()
	if err := barrier.Left(ctx); err != nil {
		return fmt.Errorf("release the request of %s: %w", p.name, err)
	}
	return nil
}

// close kills the worker if it is still running.
func (p *process) close() {
	p.child.Close()
	if p.barrier != nil {
		p.barrier.Open()
	}
}
