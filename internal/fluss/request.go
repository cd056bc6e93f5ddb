package fluss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

// request sends a request to one server and decodes the response.
func (c *Client) request(ctx context.Context, addr string, req msg.Request, resp msg.Message) error {
	cn, err := c.conn(ctx, req.Key(), addr)
	if err != nil {
		return err
	}
	return cn.roundTrip(ctx, req, resp)
}

// servers returns the addresses for a request that any server can handle: connected ones
// first, then tablet servers, the coordinator and the bootstrap list. A server's metadata may
// be stale, so the list rotates after each useless response.
func (c *Client) servers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []string
	seen := map[string]bool{}
	add := func(addr string) {
		if addr != "" && !seen[addr] {
			seen[addr] = true
			list = append(list, addr)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.tablets)) {
		add(c.tablets[id])
	}
	add(c.coordinator)
	for _, addr := range c.o.Bootstrap {
		add(addr)
	}
	slices.SortStableFunc(list, func(a, b string) int { return c.conns[b].rank() - c.conns[a].rank() })
	if n := len(list); n > 0 {
		turn := int(c.turn.Load()) % n
		list = append(list[turn:], list[:turn]...)
	}
	return list
}

// requestAny tries the servers in turn until one responds. A refusal is final, except from a
// standby coordinator. The first round uses a short timeout, so that a slow server doesn't
// delay the others.
func (c *Client) requestAny(ctx context.Context, req msg.Request, resp msg.Message) error {
	var errs []error
	for _, patience := range []time.Duration{c.o.RequestTimeout / 10, connectTimeout + c.o.RequestTimeout} {
		slow := false
		errs = errs[:0]
		for _, addr := range c.servers() {
			one, cancel := context.WithTimeout(ctx, patience)
			err := c.request(one, addr, req, resp)
			slow = slow || one.Err() != nil
			cancel()
			if err == nil {
				return nil
			}
			if code := CodeOf(err); code != msg.None && code != msg.NotCoordinatorLeader {
				return err
			}
			errs = append(errs, err)
			if ctx.Err() != nil {
				break
			}
			c.turn.Add(1) // start with another server next time
		}
		if !slow || ctx.Err() != nil {
			break
		}
	}
	return errors.Join(append([]error{ErrNoServer}, errs...)...)
}

// coordinate sends a request to the leading coordinator, and looks for a new one if necessary.
// It doesn't retry a request that may have arrived, because creating and dropping are not
// idempotent.
func (c *Client) coordinate(ctx context.Context, req msg.Request, resp msg.Message) error {
	ctx, cancel := context.WithTimeout(ctx, c.o.RetryTimeout)
	defer cancel()
	for attempt := 0; ; attempt++ {
		c.mu.Lock()
		candidates := []string{c.coordinator}
		c.mu.Unlock()
		if candidates[0] == "" || attempt > 0 {
			if _, err := c.metadata(ctx); err != nil {
				if CodeOf(err) == msg.NotCoordinatorLeader && sleep(ctx, backoff(attempt)) == nil {
					continue // it may lead soon
				}
				return fmt.Errorf("look for the coordinator: %w", err)
			}
			c.mu.Lock()
			candidates = append([]string{c.coordinator}, c.o.Bootstrap...)
			c.mu.Unlock()
		}
		var last error
		for _, addr := range candidates {
			if addr == "" {
				last = &TransportError{API: req.Key(), Err: errors.New("no coordinator")}
				continue
			}
			err := c.request(ctx, addr, req, resp)
			// A tablet server in the bootstrap list doesn't have this API: try the next
			// address.
			if err == nil || !(CodeOf(err) == msg.NotCoordinatorLeader || SafeToRetry(err) || errors.Is(err, ErrUnsupported)) {
				return err
			}
			last = err
		}
		if err := sleep(ctx, backoff(attempt)); err != nil {
			return last
		}
	}
}

// backoff grows from 10 ms to 1 s. Jitter keeps clients from retrying at the same
// time.
func backoff(attempt int) time.Duration {
	d := min(10*time.Millisecond<<min(attempt, 10), time.Second)
	return d/2 + rand.N(d/2+1)
}

// slowBackoff is the backoff for errors that last long, or need an operator.
func slowBackoff(attempt int) time.Duration {
	return min(time.Second<<min(attempt, 4), 5*time.Second)
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
