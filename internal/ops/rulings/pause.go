package rulings

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/store"
)

// ErrPauseChanged means that [Resume] has left a pause, because it isn't what the operator saw.
var ErrPauseChanged = engine.ErrPauseChanged

// Pause pauses a target under a ruling's name and reason, until end unless that is zero. Once the
// pause holds, it returns the pause as the log has it, which includes the ends of other operators.
// That is nil if it can't be read, which is no error, because the pause holds anyway.
func Pause(ctx context.Context, log store.WorkerStore, target string, signature Ruling, end time.Time) (*history.Pause, error) {
	if err := engine.New(log, engine.Options{}).Pause(ctx, target, signature.By, signature.Why, end); err != nil {
		return nil, err
	}

	all, _, _ := engine.ViewPauses(ctx, log)
	return all.Named(target), nil
}

// Resumed is the result of [Resume].
type Resumed struct {
	Ended   *history.Pause // nil if the target had no pause
	Release backlog.Release
	Lasting history.Pauses // the pauses of any target that remain
}

// Resume counts what the pause of a target holds back, and then ends it. seen are the lasting pauses
// that the operator has acted on. The count can take seconds, in which somebody else may join the
// pause with "do not resume". Resume then returns [ErrPauseChanged].
//
// After any other error, the pause has ended if Ended is set, and otherwise may have.
func Resume(ctx context.Context, log store.WorkerStore, seen history.Pauses, target string, signature Ruling) (Resumed, error) {
	release := backlog.CountRelease(ctx, log, seen, target)
	if err := ctx.Err(); err != nil {
		return Resumed{}, err
	}

	ctx = context.WithoutCancel(ctx) // Nobody would know whether an interrupted write was saved.
	by := display.Trim(signature.By)
	why := display.Trim(signature.Why)
	ended, lasting, err := engine.New(log, engine.Options{}).ResumeSeen(ctx, target, by, why, seen.Named(target))
	return Resumed{Ended: ended, Release: release, Lasting: lasting}, err
}
