package backlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

// Cursor is the position of a row in a list. The zero Cursor comes before all rows.
type Cursor struct {
	amount float64 // zero unless the list is sorted by it
	since  time.Time
	job    string
	row    int // among those of the job
}

func (c Cursor) compare(d Cursor) int {
	return cmp.Or(cmp.Compare(d.amount, c.amount), c.since.Compare(d.since), strings.Compare(c.job, d.job), cmp.Compare(c.row, d.row))
}

// String returns the cursor as a parameter of a URL. It is empty for the zero Cursor.
func (c Cursor) String() string {
	if c.job == "" {
		return ""
	}
	return fmt.Sprintf("%d/%d/%s/%s", c.since.UnixMilli(), c.row, strconv.FormatFloat(c.amount, 'f', -1, 64), c.job)
}

// ParseCursor is the inverse of [Cursor.String].
func ParseCursor(text string) (c Cursor, err error) {
	if text == "" {
		return c, nil
	}
	parts := strings.SplitN(text, "/", 4)
	if len(parts) < 4 || parts[3] == "" {
		return c, errors.New("the position in the list is incomplete")
	}

	ms, msErr := strconv.ParseInt(parts[0], 10, 64)
	row, rowErr := strconv.Atoi(parts[1])
	amount, amountErr := strconv.ParseFloat(parts[2], 64)
	return Cursor{amount, time.UnixMilli(ms), parts[3], row}, errors.Join(msErr, rowErr, amountErr)
}

// Listing is one page of a list.
type Listing struct {
	Rows    []table.Row
	Matches int    // the rows of all pages
	Next    Cursor // the After of the next page; zero if there is none

	// Mix has the failures of Rows or, if every job had to be read, of all holds that match apart
	// from their failure.
	Mix explain.Mix
}

// ReadsAll reports whether [Query.List] has to read every job, because failures, amounts and
// the names and times of actions aren't indexed.
func (q Query) ReadsAll(largest bool) bool { return largest || q.Failure != "" || q.SelectsActions() }

// List returns at most n rows that follow q.After: the oldest, or if largest is true, those with the
// largest absolute amounts. o is an overview of the log. List periodically calls progress with the
// number of jobs that it has passed.
func (q Query) List(ctx context.Context, log store.WorkerStore, o *Overview, n int, largest bool, progress func(int)) (l *Listing, err error) {
	var places []place
	if q.Indexed() && !q.ReadsAll(largest) && !q.IsJobPrefix() { // A store can't count a prefix.
		l, places, err = q.placeByIndex(ctx, log, o, n+1)
	} else {
		l, places, err = q.placeByScan(ctx, log, n+1, largest, progress)
	}
	if err != nil {
		return nil, err
	}

	if len(places) > n {
		places = places[:n]
		l.Next = places[n-1].Cursor
	}
	l.Rows = q.readPlaces(ctx, log, places)
	if !q.ReadsAll(largest) {
		l.Mix = table.MixOf(l.Rows)
	}
	return l, nil
}

// place is a row that may not have been read yet.
type place struct {
	Cursor
	entry store.Entry
	row   *table.Row
}

func placeOf(e store.Entry) place { return place{since: e.Since, job: e.Job, entry: e} }

func (q Query) placeByIndex(ctx context.Context, log store.WorkerStore, o *Overview, n int) (_ *Listing, places []place, err error) {
	if q.Job != "" || !q.Until.IsZero() { // An overview knows nothing about individual jobs.
		all := q
		all.After = Cursor{}
		o, err = countJobs(ctx, log, all.indexFilter())
		if err != nil {
			return nil, nil, err
		}
	}

	l := &Listing{Matches: o.Jobs(q)}
	if l.Matches == 0 {
		return l, nil, nil
	}
	entries, err := q.Entries(ctx, log, min(n, l.Matches))
	for _, e := range entries {
		places = append(places, placeOf(e))
	}
	return l, places, err
}

// placeByScan passes over the whole index, but reads only the jobs whose entries aren't enough.
func (q Query) placeByScan(ctx context.Context, log store.WorkerStore, n int, largest bool, progress func(int)) (*Listing, []place, error) {
	l := &Listing{}
	var places []place
	add := func(p place) {
		l.Matches++
		at, _ := slices.BinarySearchFunc(places, p, func(a, b place) int { return a.compare(b.Cursor) })
		if at < n && (q.After.job == "" || p.compare(q.After) > 0) {
			places = slices.Insert(places, at, p)
			places = places[:min(n, len(places))]
		}
	}

	all := q
	all.After = Cursor{}
	all.Failure = ""
	passed := 0
	err := all.eachBatch(ctx, log, func(entries []store.Entry) error {
		var toRead []store.Entry
		for _, e := range entries {
			if q.ReadsAll(largest) || q.mayHide(e) {
				toRead = append(toRead, e)
			} else {
				add(placeOf(e))
			}
		}

		if (passed+len(entries))/jobs.ProgressEvery > passed/jobs.ProgressEvery {
			progress(passed + len(entries))
		}
		passed += len(entries)

		return q.eachRead(ctx, log, toRead, func(job jobs.Listed) error {
			for i, row := range all.RowsOf(job) {
				failure := row.Failure()
				l.Mix.Add(failure, job.ID)

				p := place{Cursor{since: job.Entry.Since, job: job.Entry.Job, row: i}, job.Entry, &row}
				if largest {
					p.amount = absoluteAmount(row)
				}
				if q.matchesFailure(failure) {
					add(p)
				}
			}
			return nil
		})
	})
	return l, places, err
}

// readPlaces returns the rows, after reading those that are only known by their entries.
func (q Query) readPlaces(ctx context.Context, log store.WorkerStore, places []place) (rows []table.Row) {
	var entries []store.Entry
	for _, p := range places {
		if p.row == nil {
			entries = append(entries, p.entry)
		}
	}

	read := jobs.ReadEntries(ctx, log, entries, nil)
	for _, p := range places {
		if p.row != nil {
			rows = append(rows, *p.row)
			continue
		}
		rows = append(rows, q.Rows(read[:1])...)
		read = read[1:]
	}
	return rows
}

// absoluteAmount returns the size of the amount that a row or its title shows, or zero.
func absoluteAmount(row table.Row) float64 {
	a := cmp.Or(row.Action, row.Timeline.Foremost())
	if a == nil {
		return 0
	}
	return payload.LargestAmount(payload.RawFields(jobs.RequestOf(a.Action).Intent))
}
