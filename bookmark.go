package intentlog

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

// Bookmark returns the IDs of the last events that the log acknowledged to this worker.
// Store it outside the log, and pass it to a later [Open] as Options.Bookmark.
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

// bookmark has the last acknowledged event of each of the last jobs.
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
		i, b.next = b.next, (b.next+1)%len(b.last)
	}
	b.last[i] = mark{job, event, at}
}

// restore continues the bookmark of an earlier process. It returns [store.ErrLogRegressed]
// if the log lacks one of its events, unless the event's job may have been deleted since.
// A log that has deleted an event of that time or a later one is no older than the bookmark.
func (b *bookmark) restore(ctx context.Context, log store.Store, text string) error {
	if text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, " ") {
		at, event, _ := strings.Cut(part, "@")
		ms, err := strconv.ParseInt(at, 10, 64)
		job, ok := ids.Job(event)
		if err != nil || !ok {
			return fmt.Errorf("invalid bookmark %.80q", part)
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
			// The job began again, after a deletion or after a restore. Only an empty
			// history tells how far the log has deleted. On Fluss it tells that of one
			// bucket, which errs towards refusing the log.
			if h, err = log.Load(ctx, unusedJob); err != nil {
				return err
			}
		}
		if h.Deleted.IsZero() || ms > h.Deleted.UnixMilli() {
			return fmt.Errorf("bookmark: %w: event %q is missing", store.ErrLogRegressed, event)
		}
	}
	return nil
}

const unusedJob = "intentlog:bookmark"
