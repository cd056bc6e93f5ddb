package rulings

import (
	"context"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Approve reports whether the selection is still the batch of n requests that an operator has
// approved. What they have saved before counts too, so that they can finish after an interruption.
//
// A verdict on holds needs all of them as the operator saw them. A cancellation takes what it can
// still get, because a batch that is being sent shrinks every second.
func (s *Selection) Approve(n int) bool {
	s.approved = n
	left := s.Ready() + s.Yours
	return left == n || (s.Verdict == jobs.Cancel && left > 0 && left < n)
}

// missing returns how many of the batch's requests had ended before the selection was made.
func (s *Selection) missing() int {
	return max(s.approved-s.Ready()-s.Yours-s.Theirs()-s.Changed, len(s.ended))
}

// News says what has become of the approved requests on which the ruling doesn't land. It is
// shown in place of a [Tally], so for a cancellation it names them all, as that would.
func (s *Selection) News() []string {
	news := s.explain(s)
	if skipped := s.skippedWith(s.ended); s.Verdict == jobs.Cancel && len(skipped) > MaxNamed {
		news = append(news, "Skipped: "+display.Plain(strings.Join(skipped, ", "))+".")
	}
	return news
}

// maxNamingTime is the time after which [Selection.NameEnded] gives up.
const maxNamingTime = 10 * time.Second

// NameEnded looks for the batch's requests whose jobs had ended before the selection was made, so
// that [Selection.News] can name them. No index has such jobs, so it gives up in a very large log.
//
// The approved number doesn't say how many there are. A dry run misses the requests that a worker
// completes while it is counting, and whoever cancels a batch must learn of those too.
func (s *Selection) NameEnded(ctx context.Context, log store.WorkerStore) {
	if s.visited == nil || (s.missing() == 0 && s.Verdict != jobs.Cancel) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxNamingTime)
	defer cancel()

	b := s.batch
	c := b.newCollector(s.Ruling)
	err := jobs.ViewEach(ctx, log, true, func(h store.History) error {
		n := len(h.Records)
		if n == 0 || h.Records[n-1].CommitMS <= b.Seen.UnixMilli() || s.visited[h.Job] || !b.HasJob(h.Job) {
			return nil
		}
		return c.visit(jobs.Listed{Timeline: jobs.NewTimeline(h)})
	})
	s.gaveUp = err != nil

	var missed []string // They were between two states when the selection was made.
	for _, r := range c.ready {
		missed = append(missed, r.id())
	}
	s.ended = c.skippedWith(missed)
}
