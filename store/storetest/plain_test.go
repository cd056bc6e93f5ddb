package storetest_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/storetest"
)

// plainStore has only the methods of store.Store. It is correct, except for the mistake that it
// names.
type plainStore struct {
	mistake string

	mu     sync.Mutex
	jobs   map[string]plainJob
	closed bool
}

type plainJob struct {
	records []store.Record
	open    bool
}

func newPlainStore(mistake string) storetest.Harness {
	return storetest.Harness{Store: &plainStore{mistake: mistake, jobs: map[string]plainJob{}}}
}

func (s *plainStore) key(job string) string {
	switch s.mistake {
	case "job IDs ignore case":
		return strings.ToLower(job)
	case "job IDs are cut at 64 bytes":
		return job[:min(len(job), 64)]
	}
	return job
}

func (s *plainStore) now() time.Time {
	switch s.mistake {
	case "all times are seconds":
		return time.UnixMilli(time.Now().Unix())
	case "times are rounded to seconds":
		return time.Now().Truncate(time.Second)
	}
	return time.Now()
}

func (s *plainStore) history(job string, records []store.Record) store.History {
	h := store.History{Job: job, Records: slices.Clone(records), Now: s.now()}
	if n := len(records); n > 0 {
		h.Head = store.Head{Events: int32(n), Last: records[n-1].EventID}
	}
	return h
}

func (s *plainStore) Load(ctx context.Context, job string) (store.History, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	records := s.jobs[s.key(job)].records
	switch {
	case s.closed:
		return store.History{}, store.ErrClosed
	case s.mistake == "an error is an empty history" && ctx.Err() != nil:
		return s.history(job, nil), nil
	case s.mistake == "Load omits the last event" && len(records) > 0:
		records = records[:len(records)-1]
	case s.mistake == "Load stops at 1000":
		records = records[:min(len(records), 1000)]
	}
	return s.history(job, records), ctx.Err()
}

func (s *plainStore) Append(_ context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return time.Time{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	h := s.history(job, s.jobs[s.key(job)].records)
	switch {
	case s.closed:
		return time.Time{}, store.ErrClosed
	case h.Head != after && s.mistake != "no conflict check":
		return time.Time{}, store.ErrConflict
	case len(events) == 0:
		return h.Now, nil
	}

	commit := h.Now.UnixMilli()
	if s.mistake == "CommitMS is in seconds" {
		commit = h.Now.Unix()
	}
	for _, e := range events {
		h.Records = append(h.Records, store.Record{CommitMS: commit, Event: e})
	}
	open := index.State != store.Ended && s.mistake != index.State.String()+" jobs aren't open"
	s.jobs[s.key(job)] = plainJob{h.Records, open}
	return h.Now, nil
}

func (s *plainStore) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return store.ErrClosed
	}

	jobs := slices.DeleteFunc(slices.Collect(maps.Values(s.jobs)), func(j plainJob) bool { return !all && !j.open })
	for i, j := range jobs {
		switch {
		case s.mistake == fmt.Sprint("Scan stops at ", i),
			s.mistake == "Scan misses the last job" && i == len(jobs)-1,
			s.mistake == "an error is an empty scan" && ctx.Err() != nil:
			return nil
		}

		h := s.history(j.records[0].JobID, j.records)
		switch s.mistake {
		case "Scan has the time of a commit":
			h.Now = time.UnixMilli(j.records[len(j.records)-1].CommitMS)
		case "Scan has another time zone":
			h.Now = h.Now.Add(time.Hour)
		}
		if err := fn(h); err != nil {
			return err
		}
	}
	return nil
}

func (s *plainStore) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return nil
}

func TestPlainStore(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) storetest.Harness { return newPlainStore("") })
}

// Each mistake is caught by a case whose requirement describes it.
func TestCheckBrokenPlainStores(t *testing.T) {
	t.Parallel()
	for mistake, in := range map[string]string{
		"no conflict check":             "append/stale_head",
		"Load omits the last event":     "append/acknowledged",
		"Load stops at 1000":            "load/long_history",
		"an error is an empty history":  "load/failure",
		"an error is an empty scan":     "load/failure",
		"job IDs ignore case":           "append/job_IDs",
		"job IDs are cut at 64 bytes":   "append/job_IDs",
		"CommitMS is in seconds":        "append/commit_time",
		"all times are seconds":         "append/commit_time",
		"times are rounded to seconds":  "append/commit_time",
		"Scan has the time of a commit": "load/current_time",
		"Scan has another time zone":    "load/current_time",
		"held jobs aren't open":         "scan/every_state",
		"pending jobs aren't open":      "scan/every_state",
		"Scan misses the last job":      "scan/open_or_all",
		"Scan stops at 100":             "scan/many_jobs",
		"Scan stops at 1000":            "scan/many_jobs",
	} {
		t.Run(mistake, func(t *testing.T) {
			require.Contains(t, storetest.Failed(t, in, func() storetest.Harness { return newPlainStore(mistake) }), in)
		})
	}
}
