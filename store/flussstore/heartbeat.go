package flussstore

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// heartbeatsSuffix is appended to the log's name for the table of heartbeats.
const heartbeatsSuffix = "_heartbeats"

var heartbeatSchema = row.Schema{
	{Name: "incarnation", Kind: row.STRING},
	{Name: "worker", Kind: row.STRING, Nullable: true},
	{Name: "beat_ms", Kind: row.BIGINT, Nullable: true}, // by the worker's clock
	{Name: "note", Kind: row.STRING, Nullable: true},
	{Name: "buckets", Kind: row.STRING, Nullable: true}, // that the worker uses, as a JSON array
}

// expireHeartbeats is the age at which a heartbeat is deleted.
const expireHeartbeats = 7 * 24 * time.Hour

// heartbeats is a table with a row for each incarnation. The first heartbeat creates it.
type heartbeats struct {
	c   *fluss.Client
	log *fluss.TableInfo

	mu    sync.Mutex // guards the fields below, and serializes heartbeats
	table *fluss.Table
	seen  map[string]beat // by incarnation
}

// beat is the last heartbeat of an incarnation, and when this store read it first.
type beat struct {
	ms  int64
	at  time.Time
	old bool // by its writer's clock, it was already old then
}

// Heartbeat implements [store.Store]. Rows have no commit time here, and the clocks of workers
// differ. So Silent is the time since this store first read a heartbeat, and a new store
// considers all incarnations alive. It omits the note of a heartbeat that looks old, so that a
// new worker ignores the pauses of workers that died long ago.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if err := s.check(ctx); err != nil {
		return nil, fmt.Errorf("heartbeat of %s: %w", me.Worker, err)
	}
	if err := s.beats.open(ctx); err != nil { // it takes longer to tell that the table has no leader
		return nil, fmt.Errorf("heartbeat of %s: %w", me.Worker, err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout/2)
	defer cancel()
	s.durabilityCheck.recheck(ctx)
	others, named, err := s.beats.beat(ctx, me, s.usedBuckets())
	if err != nil {
		return nil, fmt.Errorf("heartbeat of %s: %w", me.Worker, storeError(err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.followers {
		p.named = named[p.bucket]
	}
	return others, nil
}

// beat writes a heartbeat and reads the others. For each bucket, named has the time of the
// latest one that names it.
func (b *heartbeats) beat(ctx context.Context, me store.Incarnation, buckets []int) (others []store.Incarnation, named map[int]time.Time, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	list, _ := json.Marshal(buckets)
	mine := []row.Value{row.String(me.ID), row.String(me.Worker), row.Bigint(now.UnixMilli()), row.String(me.Note), row.String(string(list))}
	write := b.table.Put
	if me.Closed {
		write = b.table.Delete
	}
	if err := write(ctx, mine); err != nil {
		return nil, nil, err
	}
	rows, err := b.table.LimitScan(ctx, 0, math.MaxInt32)
	if err != nil {
		return nil, nil, err
	}
	named = map[int]time.Time{}
	var expired []row.Value
	seen := make(map[string]beat, len(rows))
	for _, r := range rows {
		id, ms := r[0].Text(), r[2].Int64()
		last, known := b.seen[id]
		if !known || last.ms != ms {
			last = beat{ms: ms, at: time.Now(), old: !known && now.Sub(time.UnixMilli(ms)) > time.Minute}
		}
		note := r[3].Text()
		if last.old {
			note = ""
		}
		switch seen[id] = last; {
		case id == me.ID:
		case ms < now.Add(-expireHeartbeats).UnixMilli():
			expired = append(expired, r...)
		default:
			others = append(others, store.Incarnation{Worker: r[1].Text(), ID: id, Silent: time.Since(last.at), Note: note})
			var theirs []int
			_ = json.Unmarshal([]byte(r[4].Text()), &theirs) // without them, the store only reads more
			for _, bucket := range theirs {
				if !last.old && last.at.After(named[bucket]) {
					named[bucket] = last.at
				}
			}
		}
	}
	if b.seen = seen; len(expired) > 0 {
		err = b.table.Delete(ctx, expired)
	}
	return others, named, err
}

// open opens the table unless it is open.
func (b *heartbeats) open(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.table != nil {
		return nil
	}
	path := fluss.Path{Database: b.log.Path.Database, Table: b.log.Path.Table + heartbeatsSuffix}
	t, err := openKeyed(ctx, b.c, path, true, fluss.TableDescriptor{
		Schema: heartbeatSchema, PrimaryKey: []string{"incarnation"}, Buckets: 1,
		Properties: keyedProperties(b.log.Replicas()), Comment: "intentlog: which workers are alive",
	})
	if err == nil {
		b.table = t
	}
	return err
}
