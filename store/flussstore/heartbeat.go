package flussstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/store"
)

// heartbeatsDescriptor defines the table of heartbeats, which has a row for each incarnation.
func heartbeatsDescriptor(log *fluss.TableInfo) fluss.Descriptor {
	return keyedTable(record.Schema{
		{Name: "incarnation", Kind: record.STRING},
		{Name: "worker", Kind: record.STRING},
		{Name: "beat_ms", Kind: record.BIGINT}, // by the worker's clock
		{Name: "note", Kind: record.STRING},
		{Name: "buckets", Kind: record.STRING}, // that the worker uses, as a JSON array
	}, "incarnation", 1, replicasOf(log), "which workers are alive")
}

// repairHeartbeats is the advice for a table of heartbeats without a leader. A worker that is
// missing from the new table counts as ended, so others would take over its requests in flight.
const repairHeartbeats = "stop all workers, and drop only this table, which holds no events"

// heartbeatTTL is the age at which a heartbeat is deleted.
const heartbeatTTL = 7 * 24 * time.Hour

type heartbeats struct {
	table   *sideTable
	started atomic.Bool // a heartbeat has succeeded

	mu   sync.Mutex      // guards seen, and serializes heartbeats
	seen map[string]beat // by incarnation

	// unassignedAt is when the store last read a heartbeat from a worker that names no buckets, and
	// so may use any of them. Store.mu guards it.
	unassignedAt time.Time
}

// beat is the last heartbeat of an incarnation.
type beat struct {
	ms      int64
	readAt  time.Time // when this store read it first
	wasOld  bool      // by its writer's clock, it was already old then
	buckets []int
}

// Heartbeat implements [store.WorkerStore]. Heartbeats are kept in a separate table whose rows have
// no commit time, and workers' clocks can differ. So Silent is measured from when this store first
// read a heartbeat, which means that a new store considers all incarnations alive. If a heartbeat
// already looked old then, its Note is omitted, so that a new worker doesn't act on the notes of
// workers that died long ago.
//
// The first heartbeat is part of a worker's startup, so like [Open] it waits for a failover.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) (others []store.Incarnation, err error) {
	attempt := func(ctx context.Context) error {
		if err := s.usable(ctx); err != nil {
			return err
		}
		return s.heartbeats.table.use(ctx, true, func(t table) (err error) {
			// The timeout doesn't cover opening the table, which needs longer to find out that
			// the table will never have a leader.
			ctx, cancel := context.WithTimeout(ctx, s.timeout/2)
			defer cancel()
			others, err = s.beat(ctx, t, me)
			return err
		})
	}

	if s.heartbeats.started.Load() {
		err = attempt(ctx)
	} else {
		err = s.outlastFailover(ctx, attempt)
	}
	if err != nil {
		return nil, fmt.Errorf("heartbeat of %s: %w", me.Worker, err)
	}
	s.heartbeats.started.Store(true)
	return others, nil
}

// beat writes this worker's heartbeat and returns those of the other workers.
func (s *Store) beat(ctx context.Context, t table, me store.Incarnation) (others []store.Incarnation, err error) {
	h := &s.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	if me.Closed {
		err = t.Delete(ctx, []string{me.ID})
	} else {
		buckets, _ := json.Marshal(s.usedBuckets()) // numbers can't fail
		err = t.Put(ctx, []record.Row{{
			record.String(me.ID), record.String(me.Worker), record.Bigint(now.UnixMilli()), record.String(me.Note), record.String(string(buckets)),
		}})
	}
	if err != nil {
		return nil, err
	}

	rows, err := t.Scan(ctx, 0)
	if err != nil {
		return nil, err
	}

	var expired []string
	var beats []beat // parallel to others
	seen := make(map[string]beat, len(rows))
	for _, r := range rows {
		other := store.Incarnation{ID: r[0].Text, Worker: r[1].Text}
		ms := r[2].Number
		age := now.Sub(time.UnixMilli(ms))
		if age > heartbeatTTL {
			expired = append(expired, other.ID)
			continue
		}

		last, known := h.seen[other.ID]
		if !known || last.ms != ms {
			last = beat{ms: ms, readAt: time.Now(), wasOld: !known && age > time.Minute}
		}
		if !last.wasOld {
			other.Note = r[3].Text
			last.buckets = nil
			_ = json.Unmarshal([]byte(r[4].Text), &last.buckets) // if this fails, the store just reads more buckets
		}
		other.Silent = time.Since(last.readAt)
		seen[other.ID] = last
		if other.ID != me.ID {
			others = append(others, other)
			beats = append(beats, last)
		}
	}

	h.seen = seen
	s.noteOthers(beats)
	return others, t.Delete(ctx, expired)
}

// listWorkers implements the Workers function of [storeadmin.Extras]. Unlike Heartbeat, it measures
// Silent by comparing this machine's clock with the worker's. That is good enough for display.
func (s *Store) listWorkers(ctx context.Context) ([]store.Incarnation, error) {
	if err := s.usable(ctx); err != nil {
		return nil, fmt.Errorf("list workers: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()

	var rows []record.Row
	err := s.heartbeats.table.use(ctx, false, func(t table) (err error) {
		rows, err = t.Scan(ctx, 0)
		return err
	})
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil // The first worker creates the table.
	}
	if err != nil {
		return nil, fmt.Errorf("list workers: %w", err)
	}

	var workers []store.Incarnation
	for _, r := range rows {
		silent := max(0, time.Since(time.UnixMilli(r[2].Number)))
		workers = append(workers, store.Incarnation{ID: r[0].Text, Worker: r[1].Text, Silent: silent, Note: r[3].Text})
	}
	return workers, nil
}

// usedBuckets returns the buckets to name in the store's heartbeat. A worker that isn't recovering
// jobs names none, so that other workers don't leave any buckets to it.
func (s *Store) usedBuckets() (ids []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	recoversJobs := time.Since(s.lastDue) < s.lease/2
	for _, b := range s.buckets {
		if recoversJobs && time.Since(b.usedAt) <= unusedAfter {
			ids = append(ids, b.id)
		}
	}
	return ids
}

// noteOthers records which buckets the other workers use.
func (s *Store) noteOthers(beats []beat) {
	const unassigned = -1
	latest := map[int]time.Time{} // by bucket
	for _, beat := range beats {
		if len(beat.buckets) == 0 {
			beat.buckets = []int{unassigned}
		}
		for _, id := range beat.buckets {
			if !beat.wasOld && beat.readAt.After(latest[id]) {
				latest[id] = beat.readAt
			}
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.becomeWriterLocked()
	s.heartbeats.unassignedAt = latest[unassigned]
	for _, b := range s.buckets {
		b.namedAt = latest[b.id]
	}
}
