package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/store"
)

// A logProxy passes one worker's calls on to the real log, and can block an append just before or
// just after it is stored. That is how the supervisor catches a worker between the log and the
// service. Package net/rpc calls the exported methods.
type logProxy struct {
	log     store.WorkerStore
	address string

	mu       sync.Mutex // guards the fields below
	barriers map[appendPoint]*proctest.Barrier
	worker   store.Incarnation // from the worker's last heartbeat
	dropping bool
}

// An appendPoint is a place at which a logProxy can block the append of an event.
type appendPoint struct {
	eventType string
	stored    bool // the event is in the log, but the worker doesn't know it yet

	// takeover limits the point to a later claim than the job's first. Send assumes that its job is
	// new, so a worker that is still waiting for a lease tries to append a first claim too.
	takeover bool
}

func beforeAppend(eventType string) appendPoint { return appendPoint{eventType: eventType} }

func afterAppend(eventType string) appendPoint {
	return appendPoint{eventType: eventType, stored: true}
}

// Args and Reply are the messages between a worker and its proxy. Each method uses some of their
// fields.
type (
	Args struct {
		Job        string
		All        bool
		After      store.Head
		Events     []store.Event
		Index      store.Index
		EventsSeen int32
		Wait       time.Duration
		Worker     store.Incarnation
	}
	Reply struct {
		History   store.History
		Histories []store.History
		Now       time.Time
		Others    []store.Incarnation
	}
)

// startLogProxy starts a proxy that accepts a single connection, and stops when it is closed.
func startLogProxy(log store.WorkerStore) (*logProxy, error) {
	p := &logProxy{log: log, barriers: map[appendPoint]*proctest.Barrier{}}
	server := rpc.NewServer()
	if err := server.RegisterName("Log", p); err != nil {
		return nil, err
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p.address = listener.Addr().String()

	go func() {
		defer listener.Close()
		if conn, err := listener.Accept(); err == nil {
			server.ServeConn(conn)
		}
	}()
	return p, nil
}

// catch blocks the next append that reaches the given point.
func (p *logProxy) catch(at appendPoint) *proctest.Barrier {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.barriers[at] = proctest.NewBarrier()
	return p.barriers[at]
}

// takeBarrier removes and returns the barrier for any of the events, before or after they are
// stored. If there is none it returns nil, which doesn't block.
func (p *logProxy) takeBarrier(events []store.Event, stored bool) *proctest.Barrier {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range events {
		for at, barrier := range p.barriers {
			if at.eventType == e.Type && at.stored == stored && (!at.takeover || e.Attempt > 1) {
				delete(p.barriers, at)
				return barrier
			}
		}
	}
	return nil
}

// dropAppends discards an append that is blocked before the log, as if the worker had died without
// sending it.
func (p *logProxy) dropAppends() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropping = true
}

// expireHeartbeat marks the worker as gone. Other workers would come to the same conclusion after
// Options.TakeoverAfter, so this only saves the case from waiting.
func (p *logProxy) expireHeartbeat(ctx context.Context) error {
	p.mu.Lock()
	worker := p.worker
	p.mu.Unlock()

	if worker.ID == "" { // Package recovery sends no heartbeats.
		return nil
	}
	worker.Closed = true
	_, err := p.log.Heartbeat(ctx, worker)
	return err
}

// Append calls the log's Append, and waits at any barrier before or after it.
func (p *logProxy) Append(args Args, reply *Reply) (err error) {
	leaveFirst := p.takeBarrier(args.Events, false).Pass()
	defer leaveFirst()

	p.mu.Lock()
	dropping := p.dropping
	p.mu.Unlock()
	if dropping {
		return errors.New("the worker died before its append reached the log")
	}
	reply.Now, err = p.log.Append(context.Background(), args.Job, args.After, args.Events, args.Index)

	leaveSecond := p.takeBarrier(args.Events, true).Pass()
	defer leaveSecond()
	return err
}

// Load calls the log's Load.
func (p *logProxy) Load(args Args, reply *Reply) (err error) {
	reply.History, err = p.log.Load(context.Background(), args.Job)
	return err
}

// Scan calls the log's Scan, and collects the histories.
func (p *logProxy) Scan(args Args, reply *Reply) error {
	return p.log.Scan(context.Background(), args.All, func(h store.History) error {
		reply.Histories = append(reply.Histories, h)
		return nil
	})
}

// Postpone calls the log's Postpone.
func (p *logProxy) Postpone(args Args, _ *Reply) error {
	return p.log.Postpone(context.Background(), args.Job, args.EventsSeen, args.Wait)
}

// Heartbeat calls the log's Heartbeat, and remembers the worker for expireHeartbeat.
func (p *logProxy) Heartbeat(args Args, reply *Reply) (err error) {
	p.mu.Lock()
	p.worker = args.Worker
	p.mu.Unlock()

	reply.Others, err = p.log.Heartbeat(context.Background(), args.Worker)
	return err
}

// A proxyClient is the worker's end of a logProxy. It implements only those methods of
// store.WorkerStore that the two programs need.
type proxyClient struct {
	store.WorkerStore
	rpc *rpc.Client
}

func dialLogProxy(address string) (*proxyClient, error) {
	client, err := rpc.Dial("tcp", address)
	return &proxyClient{rpc: client}, err
}

func (c *proxyClient) call(ctx context.Context, method string, args Args) (Reply, error) {
	var reply Reply
	call := c.rpc.Go("Log."+method, args, &reply, nil)
	select {
	case <-call.Done:
	case <-ctx.Done():
		return Reply{}, ctx.Err()
	}

	// Package net/rpc turns errors into strings, but the worker must recognize a conflict.
	if call.Error != nil && strings.Contains(call.Error.Error(), store.ErrConflict.Error()) {
		return reply, fmt.Errorf("%w: %w", store.ErrConflict, call.Error)
	}
	return reply, call.Error
}

func (c *proxyClient) Load(ctx context.Context, job string) (store.History, error) {
	reply, err := c.call(ctx, "Load", Args{Job: job})
	return reply.History, err
}

func (c *proxyClient) View(ctx context.Context, job string) (store.History, error) {
	return c.Load(ctx, job)
}

func (c *proxyClient) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	reply, err := c.call(ctx, "Append", Args{Job: job, After: after, Events: events, Index: index})
	return reply.Now, err
}

func (c *proxyClient) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	reply, err := c.call(ctx, "Scan", Args{All: all})
	if err != nil {
		return err
	}
	for _, h := range reply.Histories {
		if err := fn(h); err != nil {
			return err
		}
	}
	return nil
}

func (c *proxyClient) Postpone(ctx context.Context, job string, eventsSeen int32, wait time.Duration) error {
	_, err := c.call(ctx, "Postpone", Args{Job: job, EventsSeen: eventsSeen, Wait: wait})
	return err
}

func (c *proxyClient) Heartbeat(ctx context.Context, worker store.Incarnation) ([]store.Incarnation, error) {
	reply, err := c.call(ctx, "Heartbeat", Args{Worker: worker})
	return reply.Others, err
}

func (c *proxyClient) Close() error { return c.rpc.Close() }
