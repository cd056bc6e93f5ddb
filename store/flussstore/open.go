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

// Open opens a log. bootstrap is a comma-separated list of host:port addresses of the cluster.
// Open returns as soon as one bucket has a leader. opts may be nil.
//
// Open returns store.ErrNotFound if the table doesn't exist and Options.Create is false, an
// [UnfitError] if the table could lose or hide events, store.ErrCorrupt if its first events
// are gone and no checkpoint covers them, store.ErrNotDurableEnough if it doesn't meet
// Options.Require, and [ErrNoLeader] if it never gets a leader.
//
// If a bucket loses acknowledged events while the store is open, all later calls for that
// bucket return store.ErrLogRegressed. Open the log again to continue with the remaining
// events.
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
	wg.Go(func() { begins = t.FirstOffsets(ctx) })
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

// openTable opens a table. With create, it first creates a missing database or table.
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
	// Servers may briefly still report an earlier table with this name, which has a lower ID.
	// Later calls report any other error.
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

// retryCreate retries a creation whose response was lost, or that raced with another one,
// which the coordinator reports as an unknown error. It ignores the error code exists.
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

// retry calls f up to eight times within a few seconds, while it fails with a transient error.
func retry(ctx context.Context, f func() error, transient func(error) bool) error {
	for pause := 20 * time.Millisecond; ; pause *= 2 {
		err := f()
		if err == nil || !transient(err) || pause > 2*time.Second {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
