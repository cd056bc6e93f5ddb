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

// OpenProjection opens the projection in Options.Database. It uses Options.Create, Buckets and
// Replicas, and the options for connections.
//
// It returns store.ErrNotFound if the table doesn't exist, and an [UnfitError] if its columns,
// key or merge engine differ from those of [DDL].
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

// Put adds rows, and returns once they are durable. It doesn't change existing rows.
func (p *Projection) Put(ctx context.Context, rows []store.Event) error {
	if len(rows) == 0 {
		return nil
	}
	return storeError(p.t.Put(ctx, appendRows(nil, rows)))
}

// Close closes the connections.
func (p *Projection) Close() error { return p.c.Close() }
