package projection

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/history"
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

// ErrConflict reports that the log and the table have different events with the same ID.
var ErrConflict = errors.New("the table has another event under this ID")

// Report counts what an import found.
type Report struct {
	Jobs    int64 // whose events the table has
	Events  int64 // of these jobs
	Written int64 // rows that this import added
	Skipped int64 // jobs that are unreadable, or conflict with the table
}

// Import adds the log's events that the sink lacks. With a nil sink it only checks the log.
//
// It skips a job whose history a worker would refuse, or for which the table has another event.
// After it has imported all other jobs, it returns the errors of the first ten skipped ones, which
// wrap [store.ErrCorrupt] or [ErrConflict]. After any other error the table may lack rows, but has
// no wrong ones.
func Import(ctx context.Context, st store.Store, sink Sink) (Report, error) {
	im := importer{sink: sink}
	err := st.Scan(ctx, true, func(h store.History) error { return im.add(ctx, h) })
	if err == nil {
		err = im.flush(ctx)
	}
	if err := errors.Join(append(im.skipped, err)...); err != nil {
		return im.report, fmt.Errorf("import: %w", err)
	}
	return im.report, nil
}

type importer struct {
	sink    Sink
	report  Report
	skipped []error

	// The batch that is to be compared with the sink next.
	histories []store.History
	ids       []string // of their events
	size      int      // of their details, in bytes
}

// The limits of a batch, in rows and in bytes of details.
const (
	maxRows = 4096
	maxSize = 4 << 20
)

func (im *importer) add(ctx context.Context, h store.History) error {
	// In a valid history each event ID names its job, so no job can take the ID of another.
	_, err := history.Read(&h)
	if err := errors.Join(h.CheckComplete(), err); err != nil {
		im.skip(fmt.Errorf("%w: %w", store.ErrCorrupt, err))
		return nil
	}
	im.histories = append(im.histories, h)
	for _, r := range h.Records {
		im.ids, im.size = append(im.ids, r.EventID), im.size+len(r.Detail)
	}
	if len(im.ids) < maxRows && im.size < maxSize {
		return nil
	}
	return im.flush(ctx)
}

func (im *importer) skip(err error) {
	if im.report.Skipped++; len(im.skipped) < 10 {
		im.skipped = append(im.skipped, err)
	}
}

// flush compares the batch with the sink, and writes the rows that it lacks.
func (im *importer) flush(ctx context.Context) error {
	histories, ids := im.histories, im.ids
	im.histories, im.ids, im.size = nil, nil, 0
	existing := map[string]store.Event{}
	if im.sink != nil && len(ids) > 0 {
		rows, err := im.sink.Get(ctx, ids)
		if err != nil {
			return err
		}
		for _, e := range rows {
			existing[e.EventID] = e
		}
	}
	var missing []store.Event
	for _, h := range histories {
		events, err := missingEvents(h, existing)
		if err != nil {
			im.skip(err)
			continue
		}
		missing = append(missing, events...)
		im.report.Jobs++
		im.report.Events += int64(h.Events)
	}
	if im.sink == nil || len(missing) == 0 {
		return nil
	}
	if err := im.sink.Put(ctx, missing); err != nil {
		return err
	}
	im.report.Written += int64(len(missing))
	return nil
}

func missingEvents(h store.History, existing map[string]store.Event) (missing []store.Event, err error) {
	for _, r := range h.Records {
		switch row, exists := existing[r.EventID]; {
		case !exists:
			missing = append(missing, r.Event)
		case row != r.Event:
			return nil, fmt.Errorf("event %q: %w", r.EventID, ErrConflict)
		}
	}
	return missing, nil
}
