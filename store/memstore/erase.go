package memstore

import (
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// jobsBetween is the JobsBetween of [storeadmin.Extras].
func (s *Store) jobsBetween(ctx context.Context, from, to string) ([]string, error) {
	return do(ctx, s, "JobsBetween", "", nil, func(l *log, _ time.Time) (jobs []string, err error) {
		for job := range l.jobs {
			if from <= job && job < to {
				jobs = append(jobs, job)
			}
		}
		slices.Sort(jobs)
		return jobs, nil
	})
}

// erase is the Erase of [storeadmin.Extras].
func (s *Store) erase(ctx context.Context, after store.Head, replaced []store.Event, last store.Event) error {
	job := last.JobID
	_, err := do(ctx, s, "Erase", job, nil, func(l *log, now time.Time) (none struct{}, err error) {
		if err := l.checkHead(job, after); err != nil {
			return none, err
		}

		records := l.jobs[job]
		for _, e := range replaced {
			records[e.Step-1].Event = e
		}
		commit := max(now.UnixMilli(), records[len(records)-1].CommitMS)
		l.jobs[job] = append(records, store.Record{CommitMS: commit, Event: last})
		return none, nil
	})
	return err
}
