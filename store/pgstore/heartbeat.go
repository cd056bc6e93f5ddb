package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

// A heartbeat need not be durable, because the next one follows. An incarnation expires
// after a week without one. A heartbeat from the future is reset to the current time.
var heartbeatSQL = &statement{"heartbeat", `WITH me AS (
  INSERT INTO {schema}.workers (incarnation, worker, seen_ms, note) SELECT $1, $2, {now}, $4 WHERE $3 = 0
  ON CONFLICT (incarnation) DO UPDATE SET seen_ms = excluded.seen_ms, note = excluded.note
), over AS (
  DELETE FROM {schema}.workers WHERE incarnation = $1 AND $3 = 1 OR incarnation <> $1 AND seen_ms < {now} - 604800000
), ahead AS (
  UPDATE {schema}.workers SET seen_ms = {now} WHERE incarnation = ANY(ARRAY(
    SELECT incarnation FROM {schema}.workers WHERE incarnation <> $1 AND seen_ms > {now} + 60000 FOR UPDATE SKIP LOCKED))
)
SELECT {server}, incarnation, worker, {now} - seen_ms, note FROM {schema}.workers WHERE incarnation <> $1 AND seen_ms >= {now} - 604800000`}

// Heartbeat implements [store.Store]. A heartbeat ages by the server's clock, even
// while the server is down.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	var others []store.Incarnation
	closed := int32(0)
	if me.Closed {
		closed = 1
	}
	err := s.run(ctx, s.readers, func(c [][]byte) error {
		silent := time.Duration(max(0, int8Of(c[2]))) * time.Millisecond
		others = append(others, store.Incarnation{ID: string(c[0]), Worker: string(c[1]), Silent: silent, Note: string(c[3])})
		return nil
	}, step{async, s.params()}, step{heartbeatSQL, s.params().text(me.ID).text(me.Worker).int4(closed).text(me.Note)})
	if err != nil {
		return nil, fmt.Errorf("heartbeat of worker %q: %w", me.Worker, err)
	}
	return others, nil
}
