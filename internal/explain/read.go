package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

var (
	// ErrNoJob reports that the log has no event of a job.
	ErrNoJob = errors.New("job not found")
	// ErrSealed reports a log that cannot be read without its keys: see store/sealed.
	ErrSealed = errors.New("this log is sealed, and its keys are missing")

	// errEnough ends a scan early.
	errEnough = errors.New("scan ended early")
)

// batch is how many jobs are read at a time.
const batch = 200

func isSealed(r *store.Record) bool { return strings.HasPrefix(r.Detail, "sealed/") }

// NewTimeline interprets a history.
func NewTimeline(h store.History) *Timeline {
	j, err := history.Read(&h)
	if err != nil && len(h.Records) > 0 && isSealed(&h.Records[0]) {
		err = ErrSealed
	}
	return &Timeline{History: h, Facts: j, Err: err, unread: errors.Is(err, ErrSealed)}
}

// viewed is the result of reading a job. Interpreting it takes as long as reading
// it, so that is a separate step.
type viewed struct {
	store.History
	err error
}

func view(ctx context.Context, log store.Store, job string) (v viewed) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		v.err = fmt.Errorf("%w: %w", ErrNoJob, err)
	} else {
		v.History, v.err = log.View(ctx, job)
	}
	v.Job = job
	return v
}

func viewAll(ctx context.Context, log store.Store, jobs []string) []viewed {
	all := make([]viewed, len(jobs))
	if b, ok := log.(store.Browser); ok && len(jobs) > 1 {
		// After an error, single reads show which job caused it.
		if histories, err := b.ViewAll(ctx, jobs); err == nil {
			for i, h := range histories {
				all[i].History = h
			}
			return all
		}
	}
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(8, len(jobs)) { // stores keep about as many connections
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(jobs)); i = next.Add(1) - 1 {
				all[i] = view(ctx, log, jobs[i])
			}
		})
	}
	wg.Wait()
	return all
}

func (v viewed) tell() *Timeline {
	if v.err == nil && v.Events == 0 {
		v.err = fmt.Errorf("%w: %q", ErrNoJob, v.Job)
	}
	if v.err != nil {
		return &Timeline{History: store.History{Job: v.Job}, Facts: &history.Job{ID: v.Job}, Err: v.err, unread: !errors.Is(v.err, store.ErrCorrupt)}
	}
	return NewTimeline(v.History)
}

// Read reads a job from the log.
func Read(ctx context.Context, log store.Store, job string) (*Timeline, error) {
	s := view(ctx, log, job).tell()
	if s.unread || s.Events == 0 {
		return nil, s.Err
	}
	return s, nil
}

// Find reads a job by its ID, or by an action ID as shown in logs and alerts.
func Find(ctx context.Context, log store.Store, id string) (*Timeline, error) {
	s, err := Read(ctx, log, id)
	slash := strings.LastIndexByte(id, '/')
	if !errors.Is(err, ErrNoJob) || slash < 0 {
		return s, err
	}
	s, other := Read(ctx, log, id[:slash])
	switch {
	case other != nil && !errors.Is(other, ErrNoJob):
		return nil, other
	case other == nil && slices.ContainsFunc(s.Facts.Actions, func(a history.Action) bool { return a.ID == id }):
		return s, nil
	}
	return nil, err
}

// ReadAll reads several jobs. A job that cannot be read has an Err.
func ReadAll(ctx context.Context, log store.Store, jobs ...string) (all []*Timeline) {
	for _, v := range viewAll(ctx, log, jobs) {
		all = append(all, v.tell())
	}
	return all
}

// FindAll is like [ReadAll], but also accepts the IDs of actions.
func FindAll(ctx context.Context, log store.Store, ids ...string) []*Timeline {
	all := ReadAll(ctx, log, ids...)
	for i, s := range all {
		if errors.Is(s.Err, ErrNoJob) {
			if all[i], s.Err = Find(ctx, log, ids[i]); s.Err != nil {
				all[i] = s
			}
		}
	}
	return all
}
