package flussstore

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// OpenUnchecked is like Open, but accepts any Retention, so that a test can wait for a real TTL.
func OpenUnchecked(ctx context.Context, bootstrap string, opts *Options) (*Store, error) {
	o := opts.withDefaults()
	return open(ctx, newClient(bootstrap, o), o)
}

// Checkpoint writes a checkpoint of each bucket that the store has read.
func (s *Store) Checkpoint(ctx context.Context) error {
	return s.eachBucket(func(b *bucket) error { return s.save(ctx, b) })
}

// Kill closes the store as if its process had died: without a checkpoint.
func (s *Store) Kill() {
	_ = s.client.Close()
	_ = s.Close()
}

// SetRunSize makes the store write runs of n jobs.
func (s *Store) SetRunSize(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runSize = n
	for _, b := range s.buckets {
		b.spillJitter = 0
	}
}

// SetCheckpointEvery makes the store write a checkpoint after n records.
func (s *Store) SetCheckpointEvery(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkpointEvery = n
}

// Summaries returns the number of ended jobs in memory, and that of runs, for bucket 0.
func (s *Store) Summaries() [2]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return [2]int{len(s.buckets[0].ended), len(s.buckets[0].runs)}
}

// SetIndexer replaces the function that derives index entries, for tests whose events are not
// those of a worker. Call it before any other method.
func (s *Store) SetIndexer(index func(*store.History) (store.Index, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexer = index
}

// RecheckProperties does now what the store otherwise does once a minute.
func (s *Store) RecheckProperties(ctx context.Context) { s.recheckProperties(ctx) }

// WatchDaily makes the store check its tables once a day, so that a test can simulate months. Call
// it before the first append.
func (s *Store) WatchDaily() { s.watchEvery = 24 * time.Hour }

// RunBlocks writes a run of the jobs in records, as if those were the whole log of bucket 0. It
// returns the rows of the table of ended jobs, each as its kind followed by its data.
func (s *Store) RunBlocks(ctx context.Context, records []store.Record) (blocks []string, err error) {
	all := newJobs(0)
	for offset, r := range records {
		all.add(keyOf(r.JobID), &logRecord{int64(offset), r})
	}

	var list []endedJob
	for k, j := range all.open {
		list = append(list, endedJob{k, j.summary()})
	}
	slices.SortFunc(list, func(x, y endedJob) int { return bytes.Compare(x.key[:], y.key[:]) })

	b := s.buckets[0]
	r, err := s.writeRun(ctx, b, list)
	if err != nil {
		return nil, err
	}

	err = s.ended.use(ctx, false, func(t table) error {
		for offset := range r.Filter.Offset + 1 {
			found, err := blockAt(ctx, t, b, offset)
			if err != nil {
				return err
			}
			blocks = append(blocks, found.kind+found.data)
		}
		return nil
	})
	return blocks, err
}

// UsedBuckets returns the buckets that the store's next heartbeat names.
func (s *Store) UsedBuckets() []int { return s.usedBuckets() }
