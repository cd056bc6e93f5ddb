package flussstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// Projection is the table events_by_id of a Fluss database: a sink of package
// store/projection. Many processes may use it at once.
type Projection struct {
	c *fluss.Client
	t *fluss.Table
}

// OpenProjection opens the projection in Options.Database. With Options.Create, it
// creates a table that does not exist, as [DDL] says, with Options.Buckets and
// Options.Replicas. Of the other options, those about the connection count.
//
// The error is a store.ErrNotFound for a table that does not exist, and an
// [UnfitError] for one of other columns, or with another key or merge engine.
func OpenProjection(ctx context.Context, bootstrap string, opts *Options) (*Projection, error) {
	o := opts.withDefaults()
	c := newClient(bootstrap, o)
	t, err := openKeyed(ctx, c, fluss.Path{Database: o.Database, Table: ProjectionTable}, o.Create, fluss.TableDescriptor{
		Schema: projectionSchema(), PrimaryKey: []string{"event_id"}, Buckets: o.Buckets,
		Properties: projectionProperties(o), Comment: projectionComment,
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open projection %s.%s: %w", o.Database, ProjectionTable, err), c.Close())
	}
	return &Projection{c, t}, nil
}

// projectionSchema is the nine columns, with event_id as the key.
func projectionSchema() row.Schema {
	s := append(row.Schema(nil), schema...)
	s[1].Nullable = false
	return s
}

// Get returns the rows that the table has under the given event IDs, in any order.
func (p *Projection) Get(ctx context.Context, ids []string) ([]store.Event, error) {
	keys := make([]row.Value, len(ids)*len(schema))
	for i, id := range ids {
		keys[i*len(schema)+1] = row.String(id)
	}
	rows, err := p.t.Lookup(ctx, keys)
	events := make([]store.Event, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		err = event(&events[i], rows[i])
	}
	return events, storeError(err)
}

// Put adds rows, each under its event ID, and returns once they are durable. A row
// that is there already stays as it is.
func (p *Projection) Put(ctx context.Context, rows []store.Event) error {
	if len(rows) == 0 {
		return nil
	}
	return storeError(p.t.Put(ctx, appendRows(nil, rows)))
}

// Close closes the connections.
func (p *Projection) Close() error { return p.c.Close() }
