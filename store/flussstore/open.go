package flussstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/store"
)

// Open opens the log of the cluster that the bootstrap addresses belong to:
// host:port, with commas between. It returns when one bucket of the table has a
// leader. Buckets are independent, and a call that needs another one waits for it
// alone.
//
// The error is a store.ErrNotFound for a table that does not exist, unless
// Options.Create is set; an [UnfitError] for one that could lose or hide events; a
// store.ErrCorrupt for one whose beginning is gone; a store.ErrNotDurableEnough for
// one that promises less than Options.Require; and an [ErrForgotten] for one that
// gets no leader.
//
// A log that loses acknowledged events while the store is open returns a
// store.ErrLogRegressed from then on, for each call on that bucket. The store
// compares what it saw last after every new connection, leader and pause. Open it
// anew to go on with what the log still has.
func Open(ctx context.Context, bootstrap string, opts *Options) (*Store, error) {
	o := opts.withDefaults()
	c := newClient(bootstrap, o)
	s, err := open(ctx, c, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open log %s.%s: %w", o.Database, o.Table, err), c.Close())
	}
	return s, nil
}

func open(ctx context.Context, c *fluss.Client, o Options) (*Store, error) {
	t, err := openTable(ctx, c, fluss.Path{Database: o.Database, Table: o.Table}, o.Create, fluss.TableDescriptor{
		Schema: schema, BucketKey: []string{"job_id"}, Buckets: o.Buckets, Comment: logComment,
		Properties: properties(o), Custom: customProperties(o),
	})
	if err != nil {
		return nil, err
	}
	if o.Retention, err = retentionOf(t.Info(), o.Retention); err != nil {
		return nil, err
	}
	if err := validate(t.Info(), o); err != nil {
		return nil, err
	}
	if err := t.AwaitLeader(ctx); err != nil {
		return nil, storeError(err)
	}
	var begins []int64
	var weak error
	var wg sync.WaitGroup
	log := &logTable{c: c, t: t}
	s := newStore(log, t.Info().Buckets, o)
	log.readBack(s.readBack)
	s.durabilityCheck = durabilityCheck{settings: t.ServerConfigs, replicas: t.Info().Replicas(), want: o.Require}
	wg.Go(func() { begins = t.Begins(ctx) })
	wg.Go(func() { weak = s.durabilityCheck.check(ctx) })
	wg.Wait()
	expires := !disabled(t.Info().Properties[propTTL])
	for b, first := range begins {
		if first > 0 && !expires {
			return nil, fmt.Errorf("%w: bucket %d begins at offset %d", store.ErrCorrupt, b, first)
		}
	}
	if d := s.Durability(); d.Replicas > 0 && d.Replicas < d.MinISR {
		return nil, &UnfitError{
			Table: t.Info().Path.String(), What: propReplicas, Have: strconv.Itoa(d.Replicas),
			Want: fmt.Sprintf("at least %d, which the servers wait for", d.MinISR),
		}
	}
	s.id, s.beats = t.Info().ID, &heartbeats{c: c, log: t.Info()}
	s.archive, s.blocks = newCheckpoints(c, t.Info()), newBlocks(c, t.Info())
	s.retention = o.Retention
	for _, p := range s.followers {
		if p.span = s.retention.Milliseconds(); begins[p.bucket] > 0 {
			weak = errors.Join(weak, s.follow(ctx, p, 0)) // only a checkpoint has its beginning
		}
	}
	if o.Jobs && weak == nil {
		s.jobsWriter = &jobsWriter{c: c, log: t.Info(), rows: map[string]jobRow{}, wake: make(chan struct{}, 1)}
		s.tasks.Go(func() { s.jobsWriter.run(s) })
	}
	if s.retention > 0 && weak == nil {
		s.tasks.Go(s.maintain)
	}
	if weak != nil {
		s.end()
	}
	return s, weak
}

// openTable opens a table. With create, it creates what does not exist yet.
func openTable(ctx context.Context, c *fluss.Client, path fluss.Path, create bool, d fluss.TableDescriptor) (*fluss.Table, error) {
	if create {
		exists, err := c.TableExists(ctx, path)
		if err == nil && !exists {
			err = retryCreate(ctx, msg.DatabaseAlreadyExist, func() error { return c.CreateDatabase(ctx, path.Database, true) })
			if err == nil {
				err = retryCreate(ctx, msg.TableAlreadyExist, func() error { return c.CreateTable(ctx, path, d) })
			}
		}
		if err != nil {
			return nil, err
		}
	}
	t, err := c.Table(ctx, path)
	var transport *fluss.TransportError
	switch code := fluss.CodeOf(err); {
	case err == nil:
	case code == msg.TableNotExist || code == msg.DatabaseNotExist:
		return nil, fmt.Errorf("%w: %w", store.ErrNotFound, err)
	case code != msg.None || ctx.Err() != nil || errors.As(err, &transport) || errors.Is(err, fluss.ErrNoServer) || errors.Is(err, fluss.ErrProtocol):
		return nil, err
	default:
		return nil, &UnfitError{Table: path.String(), What: "description", Have: err.Error(), Want: "a table of this library"}
	}
	// Servers may go on for a moment to tell of an earlier table of that name. IDs only
	// grow. Any other error is for the calls that come next.
	_ = retry(ctx, func() error { return t.Changed(ctx) }, func(err error) bool {
		var changed *fluss.TableChangedError
		return errors.As(err, &changed) && changed.Now >= 0 && changed.Now < changed.Was
	})
	return t, nil
}

// openKeyed opens a table that has a primary key of one column.
func openKeyed(ctx context.Context, c *fluss.Client, path fluss.Path, create bool, d fluss.TableDescriptor) (*fluss.Table, error) {
	d.BucketKey = d.PrimaryKey
	t, err := openTable(ctx, c, path, create, d)
	if err != nil {
		return nil, err
	}
	if err := validateKeyed(t.Info(), d); err != nil {
		return nil, err
	}
	return t, storeError(t.AwaitLeader(ctx))
}

// retryCreate repeats a creation that failed without a reason: its response was lost, or
// the coordinator stumbled over another one of the same name, which it reports as an
// unknown error. What was created meanwhile, by this process or another, is no
// error.
func retryCreate(ctx context.Context, exists msg.Code, create func() error) error {
	err := retry(ctx, create, func(err error) bool {
		var transport *fluss.TransportError
		return fluss.CodeOf(err) == msg.UnknownServerError || errors.As(err, &transport)
	})
	if fluss.CodeOf(err) == exists {
		return nil
	}
	return err
}

// retry calls f up to eight times, with pauses of five seconds in all, while it
// fails with an error that passes by itself.
func retry(ctx context.Context, f func() error, passes func(error) bool) error {
	for pause := 20 * time.Millisecond; ; pause *= 2 {
		err := f()
		if err == nil || !passes(err) || pause > 2*time.Second {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
