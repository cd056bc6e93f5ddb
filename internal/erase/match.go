package erase

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Match returns the job with the given ID or, if name ends in "/*", the jobs below it, in order. It
// returns [intentlog.ErrNotRecorded] if there are none. A name that no job can have is
// [intent.ErrInvalid] instead, because "not recorded" would suggest that the data is gone.
func Match(ctx context.Context, log store.Store, name string) ([]string, error) {
	parent, isRange := strings.CutSuffix(name, "/*")
	switch {
	case strings.Contains(parent, "*"):
		return nil, decide.Mark(fmt.Errorf("%s has a * that is not its whole last part, as in acme/ann/*", ids.QuoteID(name)), intent.ErrInvalid)
	case isRange && (parent == "" || strings.HasSuffix(parent, "/")):
		// Jobs such as acme//order-1 can exist, but they belong to everyone who had no ID.
		return nil, noMatch(name, "the ID before /* is empty")
	}
	if err := ids.CheckJob(parent); err != nil {
		return nil, decide.Mark(err, intent.ErrInvalid)
	}

	if !isRange {
		h, err := log.Load(ctx, name)
		switch {
		case err != nil && !errors.Is(err, store.ErrCorrupt):
			return nil, err
		case err == nil && h.Events == 0:
			return nil, noMatch(name, "give a job's own ID, or a name such as acme/ann/* for the jobs below it")
		}
		return []string{name}, nil
	}

	// The byte after "/" is "0", so the range has exactly the IDs that begin with parent + "/".
	jobs, err := storeadmin.Of(log).JobsBetween(ctx, parent+"/", parent+"0")
	if err == nil && len(jobs) == 0 {
		err = noMatch(name, fmt.Sprintf("no job's ID begins with %q", parent+"/"))
	}
	return jobs, err
}

func noMatch(name, why string) error {
	return decide.Mark(fmt.Errorf("%s matches no job: %s", ids.QuoteID(name), why), intentlog.ErrNotRecorded)
}
