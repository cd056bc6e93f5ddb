package fluss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

// NoLeaderError reports that the coordinator missed the creation of a table, which therefore
// never gets a leader.
//
// Fluss 0.9 creates an empty entry in ZooKeeper and then fills it. A slow coordinator sees
// only the creation of a full entry, and ignores it. A restart of the coordinator repairs the
// table without loss.
type NoLeaderError struct {
	Path Path
}

func (e *NoLeaderError) Error() string {
	return fmt.Sprintf("fluss: the coordinator missed that table %s was created; a restart of it heals that and loses nothing", e.Path)
}

// leaderTimeout is how long a table may be without a leader before the coordinator
// is asked whether it knows it.
const leaderTimeout = 15 * time.Second

// AwaitLeader waits until the leader of at least one bucket is connected. It returns a
// *NoLeaderError if that will never happen.
func (t *Table) AwaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.c.o.RetryTimeout)
	defer cancel()
	began := time.Now()
	for attempt := 0; ; attempt++ {
		r := t.routes.Load()
		var err error
		if r == nil || attempt > 0 {
			r, err = t.refresh(ctx, r)
		}
		if err == nil {
			err = t.reach(ctx, r)
		}
		if err == nil {
			return nil
		}
		if !retryable(err, attempt) {
			return err
		}
		if time.Since(began) > leaderTimeout && t.missedByCoordinator(ctx) {
			return &NoLeaderError{t.info.Path}
		}
		if sleep(ctx, backoff(attempt)) != nil {
			return err
		}
	}
}

// reach connects to all leaders concurrently. It returns nil as soon as one is connected.
func (t *Table) reach(ctx context.Context, r *routes) error {
	leaders := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(r.leaders))), func(addr string) bool { return addr == "" })
	if len(leaders) == 0 {
		t.c.turn.Add(1)
		return serverError(msg.KeyGetMetadata, "", msg.LeaderNotAvailable, "no bucket has a leader")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reached := make(chan error, len(leaders))
	for _, addr := range leaders {
		go func() {
			_, err := t.c.conn(ctx, msg.KeyFetchLog, addr)
			reached <- err
		}()
	}
	var err error
	for range leaders {
		if err = <-reached; err == nil {
			return nil
		}
	}
	return err
}

// missedByCoordinator reports whether the coordinator doesn't know the table. For a
// known table, the coordinator returns an epoch for every bucket, which is -1 before
// the first leader.
func (t *Table) missedByCoordinator(ctx context.Context) bool {
	t.c.mu.Lock()
	coordinator := t.c.coordinator
	t.c.mu.Unlock()
	var m msg.MetadataResponse
	if coordinator == "" || t.c.request(ctx, coordinator, &msg.MetadataRequest{Tables: []msg.TablePath{t.info.Path.wire()}}, &m) != nil {
		return false
	}
	return len(m.Tables) == 1 && m.Tables[0].TableID == t.info.ID && len(m.Tables[0].Buckets) > 0 &&
		!slices.ContainsFunc(m.Tables[0].Buckets, func(b msg.BucketMetadata) bool { return b.Epoch != nil })
}

// eachServer calls f concurrently for each running server with a replica of the table, and
// returns the errors. Each call has a timeout of a few seconds.
func (t *Table) eachServer(ctx context.Context, f func(ctx context.Context, addr string) error) error {
	r := t.routes.Load()
	if r == nil {
		var err error
		if r, err = t.refresh(ctx, nil); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, serverPatience)
	defer cancel()
	errs := make([]error, len(r.servers))
	var wg sync.WaitGroup
	for i, addr := range r.servers {
		wg.Go(func() { errs[i] = f(ctx, addr) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

const serverPatience = 5 * time.Second

// FirstOffsets returns the first readable offset of each bucket, or -1 if no server reports it.
func (t *Table) FirstOffsets(ctx context.Context) []int64 {
	first := slices.Repeat([]int64{-1}, t.info.Buckets)
	all := make([]int32, t.info.Buckets)
	for b := range all {
		all[b] = int32(b)
	}
	var mu sync.Mutex
	_ = t.eachServer(ctx, func(ctx context.Context, addr string) error {
		var m msg.ListOffsetsResponse
		err := t.c.request(ctx, addr, &msg.ListOffsetsRequest{FollowerID: -1, Type: msg.OffsetEarliest, TableID: t.info.ID, Buckets: all}, &m)
		mu.Lock()
		defer mu.Unlock()
		for _, b := range m.Buckets {
			if b.Code == msg.None && b.Offset >= 0 && b.Bucket >= 0 && int(b.Bucket) < len(first) {
				// A replica that lags may begin later than others, and one is enough
				// to read from.
				if have := first[b.Bucket]; have < 0 || b.Offset < have {
					first[b.Bucket] = b.Offset
				}
			}
		}
		return err
	})
	return first
}

// ServerConfigs returns the explicit settings of each responding server that has a replica of
// the table. It fails if no server responds or one refuses. It needs permission to describe
// the cluster.
func (t *Table) ServerConfigs(ctx context.Context) ([][]ClusterConfig, error) {
	var mu sync.Mutex
	var all [][]ClusterConfig
	err := t.eachServer(ctx, func(ctx context.Context, addr string) error {
		var m msg.DescribeClusterConfigsResponse
		if err := t.c.request(ctx, addr, &msg.DescribeClusterConfigsRequest{}, &m); err != nil {
			return err
		}
		out := make([]ClusterConfig, len(m.Configs))
		for i, cfg := range m.Configs {
			out[i] = ClusterConfig(cfg)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, out)
		return nil
	})
	if len(all) > 0 && CodeOf(err) == msg.None {
		return all, nil // an unreachable server is not a leader
	}
	return nil, wrap(err, "describe the cluster's options")
}
