package main

import (
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/intentlog/intentlog"
)

// maxAttempts is River's highest limit, which a job never reaches. Use it for every job that calls
// intentlog. River discards a job that is killed or panics in its last attempt, and no code of
// yours can prevent that. Worker.Run would still send the job's open request, but nobody would run
// the rest of the job.
const maxAttempts = math.MaxInt16

// snooze is how long a job waits before it checks on a held or pending action again.
const snooze = 30 * time.Second

// riverResult converts the error of Worker.Job, Worker.Do or Worker.Call to the result of a River
// job.
func riverResult(job *rivertype.JobRow, err error) error {
	_, isHeld := errors.AsType[*intentlog.HeldError](err)
	_, isPending := errors.AsType[*intentlog.PendingError](err)

	switch {
	case err == nil:
		return nil

	// Worker.Run, a webhook or an operator will settle the action, and the job must be there to
	// continue. Snoozing uses no attempt. Check this first, because such an error can match a
	// permanent one too.
	case isHeld, isPending, errors.Is(err, intentlog.ErrClosed):
		return river.JobSnooze(snooze)

	case intentlog.IsPermanent(err):
		return river.JobCancel(withoutMessage(err))

	// The job was inserted with a lower limit than maxAttempts, and an error would discard it.
	case job.Attempt >= job.MaxAttempts:
		return river.JobSnooze(snooze)
	}

	return err // For example, the job timed out or the log is unreachable. River retries with backoff.
}

// withoutMessage removes the service's message from an error. That message may quote the request,
// with the customer's data, and River logs errors and shows them in its UI.
func withoutMessage(err error) error {
	type redactable interface {
		error
		slog.LogValuer
	}
	if found, ok := errors.AsType[redactable](err); ok {
		return errors.New(found.LogValue().String())
	}
	return err
}
