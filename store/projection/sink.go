package projection

import (
	"context"

	"github.com/intentlog/intentlog/store"
)

// Sink is a table events_by_id. Implementations are [SQLite] and flussstore.Projection.
type Sink interface {
	// Get returns the rows that the table has under the given event IDs, in any order.
	Get(ctx context.Context, ids []string) ([]store.Event, error)

	// Put adds rows by event ID, and returns once they are durable. It leaves existing
	// rows unchanged. After an error, any of the rows may have been stored. Put must
	// not retain rows.
	Put(ctx context.Context, rows []store.Event) error
}
