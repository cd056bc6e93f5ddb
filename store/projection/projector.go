package projection

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Sink is the events_by_id table that [Import] writes to. It is implemented by
// flussstore.Projection, and the example of Import shows how to write your own.
type Sink interface {
	// Get returns the stored rows with the given event IDs, in any order.
	Get(ctx context.Context, ids []string) ([]store.Event, error)

	// Put adds rows by event ID, and returns once they are durable. It leaves existing
	// rows unchanged. After an error, any of the rows may have been stored. Put must
	// not retain rows.
	Put(ctx context.Context, rows []store.Event) error
}

// ErrConflict reports that the log and the table have different events with the same ID.
var ErrConflict = errors.New("the table already contains a different event with this ID")

// Report summarizes an import.
type Report struct {
	Jobs    int64 // jobs whose events are now all in the table
	Events  int64 // total number of events in those jobs
	Written int64 // rows that this import added
	Skipped int64 // jobs that are invalid, or conflict with the table
}

// Import copies the events that are missing from sink. If sink is nil, it only validates the log.
//
// Import skips any job whose history is invalid or conflicts with the table. After importing all
// other jobs, it returns the errors of the first ten that it skipped, which wrap [store.ErrCorrupt]
// or [ErrConflict]. After any other error, including damage that the store itself detects, such as
// a bad checksum, the table may be incomplete but contains no wrong rows.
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

	// The next batch to compare with the sink.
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
	// Validating the history also ensures that its event IDs begin with the job's ID, so that one
	// job can't occupy the rows of another.
	_, err := history.Read(&h)
	if err := errors.Join(h.CheckComplete(), err); err != nil {
		im.skip(fmt.Errorf("%w: %w", store.ErrCorrupt, err))
		return nil
	}

	im.histories = append(im.histories, h)
	for _, r := range h.Records {
		im.ids = append(im.ids, r.EventID)
		im.size += len(r.Detail)
	}
	if len(im.ids) < maxRows && im.size < maxSize {
		return nil
	}
	return im.flush(ctx)
}

func (im *importer) skip(err error) {
	im.report.Skipped++
	if len(im.skipped) < 10 {
		im.skipped = append(im.skipped, err)
	}
}

// flush compares the batch with the sink, and writes the rows that it lacks.
func (im *importer) flush(ctx context.Context) error {
	histories := im.histories
	ids := im.ids
	im.histories = nil
	im.ids = nil
	im.size = 0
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
		case row != r.Event && !history.IsErasedCopy(r.Event, row):
			return nil, fmt.Errorf("event %q: %w", r.EventID, ErrConflict)
		}
	}
	return missing, nil
}
