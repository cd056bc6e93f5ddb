package fluss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// Table is an open table. It is bound to the table's ID: after the table is dropped, calls return
// [ErrDropped], even if a new table has the same name. A Table is safe for concurrent use, and
// need not be closed. A bucket must be less than Info().Buckets.
type Table struct {
	client  *Client
	info    *TableInfo
	writers []writer   // by bucket
	seen    []lastSeen // by bucket

	addedBySchema sync.Map // caches addedColumns; maps int16 to int

	routes     atomic.Pointer[routes] // nil before the first lookup
	refreshing chan struct{}          // a lock that a caller can stop waiting for
}

// routes records which servers host a table.
type routes struct {
	leaders  []string // by bucket; empty while there is none
	epochs   []int32  // of the leaders
	replicas []string // the running servers that have a replica
	stale    atomic.Bool
}

// leader is the connection to the leader of a bucket.
type leader struct {
	*conn
	bucket int32
	epoch  int32
}

func newTable(c *Client, info *TableInfo) *Table {
	t := &Table{
		client: c, info: info, writers: make([]writer, info.Buckets), seen: make([]lastSeen, info.Buckets),
		refreshing: make(chan struct{}, 1),
	}
	for b := range t.writers {
		t.writers[b] = writer{lock: make(chan struct{}, 1), id: noWriter}
	}
	return t
}

// Info describes the table as it was when it was opened. The caller must not change the result.
func (t *Table) Info() *TableInfo { return t.info }

// addedColumns returns how many columns a schema has after those of Info().Schema. It makes a
// request the first time that it sees a schema.
func (t *Table) addedColumns(ctx context.Context, schemaID int16) (int, error) {
	if schemaID == t.info.SchemaID {
		return 0, nil
	}
	if added, ok := t.addedBySchema.Load(schemaID); ok {
		return added.(int), nil
	}

	columns, err := t.client.columns(ctx, t.info.Path, schemaID)
	if err != nil {
		return 0, err
	}
	added, err := countAdded(t.info.Schema, columns)
	if err != nil {
		return 0, fmt.Errorf("schema %d: %w", schemaID, err)
	}
	t.addedBySchema.Store(schemaID, added)
	return added, nil
}

// onLeader calls attempt with the leader of a bucket, and retries it.
func (t *Table) onLeader(ctx context.Context, what string, bucket int, attempt func(context.Context, leader) error) error {
	err := t.client.retry(ctx, func(ctx context.Context) error {
		r, err := t.currentRoutes(ctx)
		if err != nil {
			return err
		}
		l := leader{bucket: int32(bucket), epoch: r.epochs[bucket]}
		l.conn, err = t.connect(ctx, r.leaders[bucket])
		if err == nil {
			err = attempt(ctx, l)
			l.closeIfNotLeader(err)
		}
		if isTransient(err, 0) && !errors.Is(err, context.Canceled) {
			r.stale.Store(true)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s table %s, bucket %d: %w", what, t.info.Path, bucket, err)
	}
	return nil
}

// connect connects to a leader, whose address is empty if there is none.
func (t *Table) connect(ctx context.Context, addr string) (*conn, error) {
	if addr == "" {
		t.client.preferNext()
		return nil, ErrNoLeaderKnown
	}
	cn, err := t.client.connect(ctx, addr)
	if err == nil && !cn.isTablet {
		return nil, cn.closeMisdirected()
	}
	return cn, err
}

// currentRoutes returns the cached routes. It refreshes them first if a request that used them has
// failed.
func (t *Table) currentRoutes(ctx context.Context) (*routes, error) {
	known := t.routes.Load()
	if known != nil && !known.stale.Load() {
		return known, nil
	}
	select {
	case t.refreshing <- struct{}{}:
		defer func() { <-t.refreshing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if r := t.routes.Load(); r != known { // another call has looked them up
		return r, nil
	}
	m, err := t.client.metadata(ctx, t.info.Path.message())
	if err != nil && CodeOf(err) == wire.Code_NONE {
		return nil, err
	}
	if len(m.GetTables()) != 1 || m.Tables[0].GetTableId() != t.info.ID {
		return nil, t.whyMissing(ctx, err)
	}

	r := &routes{leaders: make([]string, t.info.Buckets), epochs: make([]int32, t.info.Buckets)}
	t.client.mu.Lock()
	tablets := t.client.tablets
	t.client.mu.Unlock()
	for _, b := range m.Tables[0].Buckets {
		for _, id := range b.Replicas {
			if addr := tablets[id]; addr != "" && !slices.Contains(r.replicas, addr) {
				r.replicas = append(r.replicas, addr)
			}
		}
		if i := int(b.GetBucket()); b.Leader != nil && i >= 0 && i < t.info.Buckets {
			r.leaders[i] = tablets[b.GetLeader()]
			r.epochs[i] = b.GetLeaderEpoch()
		}
	}
	t.routes.Store(r)
	return r, nil
}

// whyMissing explains why a table is missing from a server's metadata: it was dropped, the user
// isn't allowed to see it, or the metadata is stale. refusal is the error from the metadata
// request, if any.
func (t *Table) whyMissing(ctx context.Context, refusal error) error {
	info, err := t.client.describe(ctx, t.info.Path)
	switch {
	case errors.Is(err, ErrNotFound), err == nil && info.ID != t.info.ID:
		return ErrDropped
	case err != nil:
		return err
	}
	t.client.preferNext()
	return fmt.Errorf("%w: a server doesn't know the table yet (%v)", errNoResponse, refusal)
}

// AwaitLeader waits until the leader of at least one bucket is connected. It returns
// [ErrNoLeader] if that will never happen.
func (t *Table) AwaitLeader(ctx context.Context) error {
	began := time.Now()
	err := t.client.retry(ctx, func(ctx context.Context) error {
		r, err := t.currentRoutes(ctx)
		if err != nil {
			return err
		}
		err = t.connectAny(ctx, r.leaders)
		if err == nil {
			return nil
		}
		r.stale.Store(true)
		if time.Since(began) > t.client.opts.requestTimeout() && t.missedByCoordinator(ctx) {
			return ErrNoLeader
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("table %s: %w", t.info.Path, err)
	}
	return nil
}

// connectAny connects to all leaders at once, and returns as soon as one is connected.
func (t *Table) connectAny(ctx context.Context, leaders []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addrs := slices.Compact(slices.Sorted(slices.Values(leaders)))
	results := make(chan error, len(addrs))
	for _, addr := range addrs {
		go func() {
			_, err := t.connect(ctx, addr)
			results <- err
		}()
	}

	var errs []error
	for range addrs {
		err := <-results
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// missedByCoordinator reports whether the coordinator doesn't know the table. For a table that it
// knows, it returns an epoch for every bucket, even before the first leader.
func (t *Table) missedByCoordinator(ctx context.Context) bool {
	var m wire.MetadataResponse
	req := &wire.MetadataRequest{Tables: []*wire.TablePath{t.info.Path.message()}}
	if err := t.client.call(ctx, t.client.coordinatorAddr(), wire.API_GET_METADATA, req, &m); err != nil || len(m.Tables) != 1 {
		return false
	}
	buckets := m.Tables[0].Buckets
	hasEpoch := slices.ContainsFunc(buckets, func(b *wire.MetadataResponse_Bucket) bool { return b.LeaderEpoch != nil })
	return m.Tables[0].GetTableId() == t.info.ID && len(buckets) > 0 && !hasEpoch
}

// ServerSettings returns the explicitly configured settings of each server that hosts a replica of
// the table and responds within five seconds. It fails if no server responds, or if one refuses
// because the user lacks the right to describe the cluster.
func (t *Table) ServerSettings(ctx context.Context) (all []map[string]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, err := t.currentRoutes(ctx)
	if err != nil {
		return nil, err
	}
	if len(r.replicas) == 0 {
		r.stale.Store(true) // Otherwise an idle table might never see its servers return.
		return nil, fmt.Errorf("read the settings of the servers: %w: no server with a replica is running", errNoResponse)
	}

	responses := make([]wire.ClusterConfigsResponse, len(r.replicas))
	errs := make([]error, len(r.replicas))
	var wg sync.WaitGroup
	for i, addr := range r.replicas {
		wg.Go(func() {
			errs[i] = t.client.call(ctx, addr, wire.API_DESCRIBE_CLUSTER_CONFIGS, &wire.Empty{}, &responses[i])
		})
	}

	wg.Wait()
	for i := range responses {
		if errs[i] == nil {
			all = append(all, settingsOf(responses[i].Settings))
		}
	}

	if err := errors.Join(errs...); err != nil && (len(all) == 0 || CodeOf(err) != wire.Code_NONE) {
		return nil, fmt.Errorf("read the settings of the servers: %w", err)
	}
	return all, nil
}
