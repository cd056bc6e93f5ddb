package worker

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Bookmark returns a short string that identifies the last events that this worker has written.
// Store it outside the log and pass it to a later [Open] as Options.Bookmark, to detect that the
// log has been restored from an older backup. It is empty if the worker has written nothing yet and
// was opened without a bookmark.
func (w *Worker) Bookmark() string {
	w.bookmark.mu.Lock()
	defer w.bookmark.mu.Unlock()
	var parts []string
	for _, m := range w.bookmark.last {
		if m.job != "" {
			parts = append(parts, strconv.FormatInt(m.at.UnixMilli(), 10)+"@"+m.event)
		}
	}
	return strings.Join(parts, " ")
}

// bookmark remembers the last acknowledged event of each of the eight most recent jobs.
type bookmark struct {
	mu   sync.Mutex
	last [8]mark
	next int
}

type mark struct {
	job, event string
	at         time.Time // commit time
}

func (b *bookmark) add(job, event string, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.last[:], func(m mark) bool { return m.job == job })
	if i < 0 {
		i = b.next
		b.next = (b.next + 1) % len(b.last)
	}
	b.last[i] = mark{job, event, at}
}

// restore loads the bookmark of an earlier process, and returns [store.ErrLogRegressed] if one of
// its events is missing from the log.
//
// A missing event is fine if its job may have been deleted since. That is the case if the log has
// deleted any event from the same time or later, which also shows that the log isn't older than the
// bookmark.
func (b *bookmark) restore(ctx context.Context, log store.WorkerStore, text string) error {
	if text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, " ") {
		at, event, _ := strings.Cut(part, "@")
		ms, err := strconv.ParseInt(at, 10, 64)
		job, ok := ids.Job(event)
		if err != nil || !ok {
			return fmt.Errorf("invalid bookmark %s; Options.Bookmark must be a result of Worker.Bookmark", ids.Quote(part))
		}

		h, err := log.Load(ctx, job)
		if err != nil {
			return err
		}
		b.add(job, event, time.UnixMilli(ms))
		if slices.ContainsFunc(h.Records, func(r store.Record) bool { return r.EventID == event }) {
			continue
		}

		if h.Events > 0 && h.Records[0].CommitMS >= ms {
			// The job was started again, after either a deletion or a restore. Only an empty
			// history says how far the log has deleted, so load one. On Fluss it covers a single
			// bucket, which errs on the side of refusing the log.
			h, err = log.Load(ctx, unusedJob)
			if err != nil {
				return err
			}
		}
		if h.Deleted.IsZero() || ms > h.Deleted.UnixMilli() {
			return fmt.Errorf("bookmark: %w: event %q is missing; run intentctl restored, and then start without the bookmark", store.ErrLogRegressed, event)
		}
	}
	return nil
}

// unusedJob is the ID of a job that never has events.
const unusedJob = "intentlog:bookmark"
