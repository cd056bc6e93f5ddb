// Package browse defines the reads that are needed only for the console, intentctl and warnings. They are
// kept out of the stores' exported methods so that they can change whenever the console does.
package browse

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Reader holds the additional reads that a store supports. Any of its fields may be unset. Only the
// SQL stores set ViewAll and ScanResolved; without them, callers get the same results from View
// and Scan, only more slowly.
type Reader struct {
	// ViewAll is like calling View for each job. It fails if one of those calls would fail.
	ViewAll func(ctx context.Context, jobs []string) ([]store.History, error)

	// ScanResolved calls fn for each [store.HoldResolved] event that was committed at or after
	// since, the latest first. If fn returns an error, ScanResolved stops and returns it.
	ScanResolved func(ctx context.Context, since time.Time, fn func(store.Record) error) error

	// Workers returns the last heartbeat of each worker process that hasn't closed, without
	// writing to the log. The result may include processes that have died, so check Silent.
	Workers func(ctx context.Context) ([]store.Incarnation, error)

	// Retention is how long a log that deletes jobs by itself keeps them.
	Retention time.Duration
}

// Offer is how a store offers a [Reader]. It has no exported fields or methods, so a store that
// embeds it under an unexported alias adds nothing to its public API.
type Offer struct{ reader Reader }

// NewOffer returns an Offer of r.
func NewOffer(r Reader) Offer { return Offer{r} }

func (o Offer) offered() Reader { return o.reader }

// Of returns the Reader of log, or of a store that log wraps. If there is none, it returns the
// zero Reader.
func Of(log store.Store) Reader {
	offer, ok := store.As[interface{ offered() Reader }](log)
	if !ok {
		return Reader{}
	}
	return offer.offered()
}
