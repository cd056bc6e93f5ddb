package explain

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/intentlog/intentlog/store"
)

// progressEvery is the number of jobs to read between progress reports.
const progressEvery = 2000

// Listing is the result of [Query.List].
type Listing struct {
	Jobs    []*Timeline
	Matches int         // including those beyond the limit, and those before the query's After
	Next    store.Entry // the After of the next page; zero if there is none
	Mix     Mix         // of the holds that match apart from their failure
}

// List returns at most n jobs that match the query: the oldest after q.After, or if largest is
// true, those with the largest absolute amounts.
//
// Neither failures nor amounts are indexed, so List reads every job that the index selects, and
// periodically calls progress with the number read so far. If you need neither, use
// [Query.Entries].
func (q Query) List(ctx context.Context, log store.WorkerStore, n int, largest bool, progress func(int)) (*Listing, error) {
	l := &Listing{}
	page := store.Filter{After: q.After}
	var amounts []float64 // of l.Jobs
	read := 0
	err := q.eachIndexed(ctx, log, func(t *Timeline) error {
		read++
		if read%progressEvery == 0 {
			progress(read)
		}

		failure := t.Failure()
		l.Mix.add(failure, t.ID)
		if !q.matchesFailure(failure) {
			return nil
		}
		l.Matches++

		switch {
		case largest:
			amount := t.absoluteAmount()
			at := sort.Search(len(l.Jobs), func(i int) bool { return amounts[i] < amount })
			keep := min(len(l.Jobs)+1, n)
			l.Jobs = slices.Insert(l.Jobs, at, t)[:keep]
			amounts = slices.Insert(amounts, at, amount)[:keep]
		case !page.Match(&t.entry): // It is on an earlier page.
		case len(l.Jobs) < n:
			l.Jobs = append(l.Jobs, t)
		default:
			l.Next = l.Jobs[n-1].entry
		}
		return nil
	})
	return l, err
}

// absoluteAmount returns the size of the amount in the subject's request, or zero if there is none.
func (t *Timeline) absoluteAmount() float64 {
	a := t.Subject()
	if a == nil {
		return 0
	}
	return math.Abs(amountOf(Fields(RequestOf(a).Intent)).value)
}
