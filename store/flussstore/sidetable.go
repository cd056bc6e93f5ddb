package flussstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// sideTable is a log table with data that is derived from the log. It has the log's buckets
// and replicas. The first write creates it.
type sideTable struct {
	c          *fluss.Client
	log        *fluss.TableInfo
	suffix     string // appended to the log's name
	schema     row.Schema
	comment    string
	properties map[string]string

	table atomic.Pointer[fluss.Table] // nil until it is opened
}

func (s *sideTable) open(ctx context.Context, create bool) (*fluss.Table, error) {
	if t := s.table.Load(); t != nil {
		return t, nil
	}
	path := fluss.Path{Database: s.log.Path.Database, Table: s.log.Path.Table + s.suffix}
	d := fluss.TableDescriptor{
		Schema: s.schema, Buckets: s.log.Buckets, Comment: s.comment,
		Properties: replicated(s.log.Replicas(), map[string]string{propLake: "false", propFormat: "arrow", propCompression: "none"}),
	}
	maps.Copy(d.Properties, s.properties)
	t, err := openTable(ctx, s.c, path, create, d)
	if err != nil {
		return nil, err
	}
	if have, want := columns(t.Info().Schema), columns(s.schema); have != want || t.Info().Buckets != s.log.Buckets {
		return nil, &UnfitError{
			Table: path.String(), What: "columns and buckets",
			Have: fmt.Sprintf("%s; %d", have, t.Info().Buckets), Want: fmt.Sprintf("%s; %d", want, s.log.Buckets),
		}
	}
	// The table may be left from an earlier log with this name.
	have, want := t.Info().Properties[propTTL], s.properties[propTTL]
	if !disabled(have) && (disabled(want) || have == "" || interval(have) < interval(want)) {
		return nil, &UnfitError{Table: path.String(), What: propTTL, Have: have, Want: want}
	}
	if err := t.AwaitLeader(ctx); err != nil {
		return nil, storeError(err)
	}
	s.table.CompareAndSwap(nil, t)
	return t, nil
}

// fail converts an error of the table. If the table has lost its end or was replaced, the next
// call opens it again.
func (s *sideTable) fail(err error) error {
	if err = storeError(err); errors.Is(err, store.ErrLogRegressed) {
		s.table.Store(nil)
	}
	return err
}
