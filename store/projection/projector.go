package projection

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// ErrConflict reports that the log and the table have different events with the same ID.
var ErrConflict = errors.New("the table has another event under this ID")

// Report counts what an import found.
type Report struct {
	Jobs    int64 // in the log
	Events  int64 // in the log; the table has a row for each of them
	Written int64 // rows that this import added
}

// Import adds the log's events that the sink lacks. With a nil sink it only checks the
// log. It returns [store.ErrCorrupt] for a corrupt history, and [ErrConflict] for a
// conflicting row. In both cases it has written nothing, unless the offending event was
// appended during the call. After any other error the table may lack rows, but has no
// wrong ones.
func Import(ctx context.Context, st store.Store, sink Sink) (Report, error) {
	i := importer{sink: sink}
	err := i.scan(ctx, st)
	if err == nil && i.report.Written > 0 {
		i = importer{sink: sink, write: true}
		err = i.scan(ctx, st)
	}
	if err != nil {
		return i.report, fmt.Errorf("import: %w", err)
	}
	return i.report, nil
}

// importer makes one pass over a log. It compares events with the sink, and may write them.
type importer struct {
	sink   Sink
	write  bool
	report Report
	rows   []store.Event // to be compared next
	size   int           // of their details, in bytes
}

// The limits of a batch, in rows and in bytes of details.
const (
	maxRows = 4096
	maxSize = 4 << 20
)

func (i *importer) scan(ctx context.Context, st store.Store) error {
	err := st.Scan(ctx, true, func(h store.History) error {
		if err := check(&h); err != nil {
			return err
		}
		i.report.Jobs++
		i.report.Events += int64(h.Events)
		for _, r := range h.Records {
			i.rows = append(i.rows, r.Event)
			i.size += len(r.Detail)
		}
		if len(i.rows) < maxRows && i.size < maxSize {
			return nil
		}
		return i.flush(ctx)
	})
	if err != nil {
		return err
	}
	return i.flush(ctx)
}

// flush compares the rows with the sink, and writes those that it lacks.
func (i *importer) flush(ctx context.Context) error {
	rows := i.rows
	i.rows, i.size = i.rows[:0], 0
	if i.sink == nil || len(rows) == 0 {
		return nil
	}
	ids := make([]string, len(rows))
	for n := range rows {
		ids[n] = rows[n].EventID
	}
	there, err := i.sink.Get(ctx, ids)
	if err != nil {
		return err
	}
	have := make(map[string]*store.Event, len(there))
	for n := range there {
		have[there[n].EventID] = &there[n]
	}
	missing := rows[:0]
	for _, e := range rows {
		old := have[e.EventID]
		switch {
		case old == nil:
			missing = append(missing, e)
		case *old != e:
			return fmt.Errorf("event %q: %w", e.EventID, ErrConflict)
		}
	}
	if i.write && len(missing) > 0 {
		if err := i.sink.Put(ctx, missing); err != nil {
			return err
		}
	}
	i.report.Written += int64(len(missing))
	return nil
}
