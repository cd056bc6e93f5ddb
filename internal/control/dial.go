package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/intentlog/intentlog/recovery"
)

// ErrNoWorker reports that no worker listens on the log's socket.
var ErrNoWorker = errors.New("no running worker has this log open")

// socketPath returns the path of a log's socket.
func socketPath(log string) string { return log + "-ctl" }

// Client calls the functions of a [Worker] in another process.
type Client struct {
	log  string
	http *http.Client
}

// Dial finds the worker that has the log at path open, or returns [ErrNoWorker].
func Dial(path string) (*Client, error) {
	c := &Client{log: path}
	c.http = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return c.dial(ctx)
	}}}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	conn, err := c.dial(ctx)
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("reach the worker of %s: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s", ErrNoWorker, path)
	}
	return c, conn.Close()
}

func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	path, free, err := shortPath(socketPath(c.log))
	if err != nil {
		return nil, err
	}
	defer free()
	return new(net.Dialer).DialContext(ctx, "unix", path)
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Plan calls the worker's Plan.
func (c *Client) Plan(ctx context.Context, jobs ...string) ([]recovery.Decision, error) {
	a, err := c.call(ctx, "plan", request{Jobs: jobs})
	return a.decisions(), err
}

// Recover calls the worker's Recover.
func (c *Client) Recover(ctx context.Context, jobs ...string) ([]recovery.Decision, error) {
	a, err := c.call(ctx, "recover", request{Jobs: jobs})
	return a.decisions(), err
}

// ResolveAll calls the worker's ResolveAll.
func (c *Client) ResolveAll(ctx context.Context, holds []string, decision, by, why string) []error {
	a, err := c.call(ctx, "resolve", request{Holds: holds, Decision: decision, By: by, Why: why})
	errs := slices.Repeat([]error{err}, len(holds))
	for i := range min(len(errs), len(a.Resolved)) {
		errs[i] = a.Resolved[i].err()
	}
	return errs
}

// Confirm calls the worker's Confirm.
func (c *Client) Confirm(ctx context.Context, hold, reference, by, why string) error {
	_, err := c.call(ctx, "confirm", request{Hold: hold, Reference: reference, By: by, Why: why})
	return err
}

// DeleteJobs calls the worker's DeleteJobs.
func (c *Client) DeleteJobs(ctx context.Context, jobs ...string) error {
	_, err := c.call(ctx, "delete", request{Jobs: jobs})
	return err
}

// ping checks that the worker responds. The kernel accepts connections for a frozen
// process, which would carry out the request when it resumes, long after the operator
// has given up.
func (c *Client) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://worker/", nil)
	if err != nil {
		return err
	}
	res, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("worker does not respond: %w", err)
	}
	return res.Body.Close()
}

func (c *Client) call(ctx context.Context, verb string, q request) (a response, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("ask the worker to %s: %w", verb, err)
		}
	}()
	if err := c.ping(ctx); err != nil {
		return a, err
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://worker/"+verb, bytes.NewReader(body))
	if err != nil {
		return a, err
	}
	res, err := c.http.Do(req)
	if err != nil {
		return a, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return a, errors.New(res.Status)
	}
	if err := json.NewDecoder(res.Body).Decode(&a); err != nil {
		return response{}, err
	}
	return a, a.err()
}
