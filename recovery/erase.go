package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/erase"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Erase removes the paths, headers, bodies, messages, reasons and computed values of a job that has
// ended, which can't be undone. The job keeps its IDs and outcomes, so unlike deleting it, erasing
// can't cause a request to be sent again. A program that has a Worker passes Worker.Log as log.
//
// If name ends in "/*", Erase erases every job below it. For example, "acme/ann/*" matches
// acme/ann/order-1 and acme/ann/2026/order-2, but neither acme/anna/order-1 nor acme/ann itself. If
// the part before "/*" is empty, as in "acme//*", it matches nothing. So join the parts with +,
// because path.Join would drop an empty ID, and the name would then match the whole tenant.
//
// Erase erases all the jobs that it can, and returns the IDs of those that keep their data,
// together with an error. It is safe to repeat, and returns nil once no job has any data left. The
// error matches:
//
//   - [store.ErrJobOpen] if trying later can help, because a job is open, has an outcome that
//     OnOutcome hasn't accepted, or had its last event less than 61 seconds ago.
//   - [store.ErrCorrupt] if a job is damaged, and must be deleted instead.
//   - [intentlog.ErrNotRecorded] if name matches no job.
//   - [intent.ErrInvalid] if no job can have that name.
//   - [errors.ErrUnsupported] unless log is a store of package sqlitestore, pgstore or memstore, or
//     a [store.Wrapper] of one.
//
// If the store fails or ctx ends, Erase stops and returns that error. The IDs then include the jobs
// that it didn't get to, provided that it could list them.
//
// The [manual] says what remains of a job, and where copies of its data may remain.
//
// [manual]: https://github.com/intentlog/intentlog/blob/main/docs/backups.md#erase-a-customers-data
func Erase(ctx context.Context, log store.Store, name string) ([]string, error) {
	if storeadmin.Of(log).Erase == nil {
		return nil, decide.Mark(errors.New("this store can't erase jobs: use sqlitestore, pgstore or memstore, "+
			"and give a wrapper of one the method Unwrap; with other stores, keep personal data out of the requests"), errors.ErrUnsupported)
	}

	jobs, err := erase.Match(ctx, log, strings.Clone(name)) // The store's write can outlive the call.
	if err != nil {
		return nil, err
	}
	report, err := erase.Jobs(ctx, log, jobs, erase.Options{})

	kept := report.Unreached
	for _, refusal := range report.Refused {
		kept = append(kept, refusal.Job)
	}
	if len(kept) == 0 {
		return nil, nil
	}
	slices.Sort(kept)

	// The store's error stands alone. If it matched ErrJobOpen, a program would keep waiting for a
	// job to end while its role lacks the right to erase.
	if err == nil {
		err = firstOfEachKind(report.Refused)
	}
	return kept, fmt.Errorf("%d of %d jobs not erased: %w", len(kept), len(jobs), err)
}

// firstOfEachKind joins one refusal of each kind, with its advice, because there can be thousands.
func firstOfEachKind(refusals []erase.Refusal) error {
	var errs []error
	seen := map[error]bool{}
	for _, r := range refusals {
		advice, kind := classifyRefusal(r)
		if !seen[kind] {
			seen[kind] = true
			errs = append(errs, fmt.Errorf("%w%s", r.Err, advice))
		}
	}
	return errors.Join(errs...)
}

// classifyRefusal returns the advice that a refusal's error lacks, and its kind.
func classifyRefusal(r erase.Refusal) (advice string, kind error) {
	switch {
	case errors.Is(r.Err, engine.ErrTooRecent):
		return "", engine.ErrTooRecent
	case errors.Is(r.Err, storeadmin.ErrUndelivered):
		return "", storeadmin.ErrUndelivered
	case errors.Is(r.Err, store.ErrJobOpen):
		return "; wait until it ends, or end an unsent action with Cancel, a pending one with Report, " +
			"a hold with Resolve and an unfinished job with Worker.GiveUp", store.ErrJobOpen
	case errors.Is(r.Err, store.ErrCorrupt):
		return "; run intentctl verify, and if the job itself is damaged, check what the services did " +
			"and remove it with intentctl delete --damaged", store.ErrCorrupt
	}
	return "", nil // written by a newer version
}
