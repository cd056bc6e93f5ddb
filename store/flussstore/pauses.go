package flussstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// No request is sent without a fresh reading of the job [ids.Pauses]. If only that job's bucket
// could provide one, the death of its server would stop the jobs of all buckets.
//
// Asking whether the bucket has a leader doesn't help. The cluster goes on naming a dead server
// until its session expires, and during that minute a process can't tell that from being cut off
// from a server which still accepts pauses.
//
// So a pause doesn't count as made until every other bucket has a barrier that announces it. Any
// of those buckets can then serve as a witness: if a store reads one up to a new barrier, and finds
// no announcement of an event that it lacks, it knows of every pause that has been made.

var pausesKey = keyOf(ids.Pauses)

// witnessAfter is how long a reading waits before it asks all witnesses. It exceeds an append under
// Fluss's default settings, and leaves time for another within the lifetime of a reading.
const witnessAfter = 700 * time.Millisecond

// isPauseBarrier reports whether a row is a barrier for the pauses. The detail of such a barrier is
// the offset after the last event of the pauses that its writer knew.
func isPauseBarrier(e *store.Event) bool {
	return e.JobID == "" && e.Type == barrierType && e.Detail != ""
}

func (s *Store) pauseBarrier(ctx context.Context, b *bucket) (time.Time, error) {
	home := s.bucketOf(ids.Pauses)
	s.mu.Lock()
	next := home.find(pausesKey).lastOffset() + 1
	s.mu.Unlock()
	return s.barrierWith(ctx, b, strconv.FormatInt(next, 10))
}

// announcePauses announces the events of the pauses that the store knows in all other buckets.
func (s *Store) announcePauses(ctx context.Context) error {
	home := s.bucketOf(ids.Pauses)
	return s.eachBucket(func(b *bucket) error {
		if b == home {
			return nil
		}
		if _, err := s.pauseBarrier(ctx, b); err != nil {
			return fmt.Errorf("a process that is cut off from bucket %d can miss the pause until all buckets have accepted it: %w", home.id, err)
		}
		return nil
	})
}

// pausesAnswer is the result of asking one bucket about the pauses.
type pausesAnswer struct {
	from *bucket
	now  time.Time // by the clock of the pauses' own bucket
	err  error
}

// syncPauses makes sure that the store has read every event of the pauses that was announced before
// the call, and returns the log's time. It always asks their own bucket, and fails if that has
// lost events, or if neither it nor a witness answers.
func (s *Store) syncPauses(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	home := s.bucketOf(ids.Pauses)
	answers := make(chan pausesAnswer, len(s.buckets))
	go func() { answers <- s.askHomeThenWitnesses(ctx) }()
	ask := func(witness *bucket) {
		if witness != home && s.testifies(ctx, witness) {
			answers <- pausesAnswer{witness, s.now(home), nil}
		}
	}

	// During an outage, only the first reading has to wait.
	last := s.lastWitness.Load()
	if last != nil {
		go ask(last)
	}
	askOthers := time.AfterFunc(witnessAfter, func() {
		for _, b := range s.buckets {
			if b != last {
				go ask(b)
			}
		}
	})
	defer askOthers.Stop()

	answer := <-answers
	s.lastWitness.Store(answer.from)
	return answer.now, answer.err
}

// askHomeThenWitnesses asks the pauses' own bucket. If that fails, as it does at once on a full
// disk, it asks the witnesses in turn, so that a new process loads no more buckets than it needs.
func (s *Store) askHomeThenWitnesses(ctx context.Context) pausesAnswer {
	giveUpAt := time.Now().Add(s.timeout)
	home := s.bucketOf(ids.Pauses)
	now, err := s.pauseBarrier(ctx, home)
	if err == nil || errors.Is(err, store.ErrLogRegressed) {
		return pausesAnswer{home, now, err}
	}

	ctx, cancel := context.WithDeadline(ctx, giveUpAt)
	defer cancel()

	// A bucket that refuses appends can still be read, and a witness is no use to a store that
	// hasn't read the latest pause.
	if loss := s.poll(ctx, home); errors.Is(loss, store.ErrLogRegressed) {
		return pausesAnswer{from: home, err: loss}
	}
	for _, b := range s.buckets {
		if b != home && ctx.Err() == nil && s.follow(ctx, b, 0) == nil && s.testifies(ctx, b) {
			return pausesAnswer{b, s.now(home), nil}
		}
	}
	return pausesAnswer{from: home, err: err}
}

// testifies reports whether a bucket proves that the store has read all announced pauses.
func (s *Store) testifies(ctx context.Context, witness *bucket) bool {
	home := s.bucketOf(ids.Pauses)
	s.mu.Lock()
	areFollowed := home.caughtUp && witness.restored // A slow answer is no reason to load another bucket.
	s.mu.Unlock()
	if !areFollowed {
		return false
	}

	_, err := s.pauseBarrier(ctx, witness)

	s.mu.Lock()
	defer s.mu.Unlock()
	return err == nil && witness.marks.PausesNext <= home.next && home.recordedLoss() == nil
}
