package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/store"
)

// Run recovers until ctx ends. At once, and then after each [Options.Interval], it decides as
// [Recover] does, applies the decisions, and passes each claim to [Options.Retry]. It also logs what
// needs a person, and tells [Options.OnHold]. Every replica of a program may call it.
//
// opts must have Targets and Retry, and must not have Alone. lookup is as for Recover. If these are
// wrong, Run logs the error and returns it at once. Otherwise it returns only the error of ctx, and
// logs all other failures. Don't give ctx a deadline, because nothing is retried after it.
//
// Once ctx has ended, Run claims no further request. But it waits for the retries that it has
// claimed, and for OnHold, so wait for it to return before you close the log.
//
// Each service gets one retry at a time, and one that hangs delays no other service. Targets belong
// to the same service if their Base has the same host and port or, without a Base, if their names
// are the same up to the first / or :. A service that is still busy is left out of the next pass.
//
// If five of a target's unsent requests in a row get no answer, the others wait for the next pass,
// so that an outage doesn't turn them all into reviews. A request never waits if it has Expires, or
// could safely be retried for an hour.
func Run(ctx context.Context, log store.Store, lookup ReceiptLookup, opts *Options) error {
	opts = cmp.Or(opts, &Options{})
	l, err := newLoop(log, lookup, opts)
	if err == nil && opts.Alone {
		err = errors.New("Options.Alone would take over the requests that the program is sending; pass it only to RunOnce, at startup")
	}
	if err != nil {
		safelog.New(opts.Logger).ErrorContext(ctx, "recovery is not running", "error", err)
		return fmt.Errorf("recovery.Run: %w", err)
	}

	l.run(ctx, func() {
		for ctx.Err() == nil {
			l.pass(ctx)
			_ = backoff.Sleep(ctx, l.opts.Interval)
		}
	})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		l.logger.ErrorContext(ctx, "recovery has stopped", "error", ctx.Err(), "hint", "give Run a context without a deadline, or call RunOnce")
	}
	return ctx.Err()
}

// RunOnce makes one pass of [Run], and waits for it. Use it in a cron job or a test, or at startup
// with [Options.Alone].
//
// It returns an error if the log or Retry has failed, if it has left a target's requests waiting, or
// if ctx has ended before the pass did. A hold or a rejection is no error, so nil doesn't mean that
// every action has taken effect. RunOnce remembers nothing of earlier calls, so each one announces
// all holds that still need a person.
func RunOnce(ctx context.Context, log store.Store, lookup ReceiptLookup, opts *Options) error {
	l, err := newLoop(log, lookup, cmp.Or(opts, &Options{}))
	if err == nil {
		l.isOnce = true
		l.run(ctx, func() { l.pass(ctx) })
		err = l.failures.err()
	}
	if err != nil {
		return fmt.Errorf("recovery.RunOnce: %w", err)
	}
	return nil
}

// loop is the state of one call of [Run] or [RunOnce].
type loop struct {
	log      store.Store
	opts     Options
	isOnce   bool
	engine   *engine.Engine
	logger   *slog.Logger
	targets  map[string]loopTarget // by name
	failures *failures
	alerts   *alerts
	working  sync.WaitGroup // a goroutine for each busy service

	warned map[warning]bool // only for the goroutine that starts the passes

	mu       sync.Mutex
	busy     map[string]bool           // by service
	seen     map[string]map[event]bool // by job; see [loop.isFirst]
	warnedAt map[[2]string]time.Time   // by message and target
}

// loopTarget is what a loop knows about a target, apart from what the engine does.
type loopTarget struct {
	service     string
	stallsAfter time.Duration
}

func newLoop(log store.Store, lookup ReceiptLookup, opts *Options) (*loop, error) {
	// The log doesn't show whether a first request came from Claim.Send or Claim.Do. A default that
	// guessed wrong would send its retry to another account, where the key is unknown.
	switch {
	case opts.Retry == nil:
		return nil, errors.New("Options.Retry is required: it must send a claim the way that the first request was sent, such as with Claim.Send")
	case len(opts.Targets) == 0:
		return nil, errors.New("Options.Targets is required: list the targets that this program recovers")
	}

	services, err := opts.services(lookup)
	if err := cmp.Or(opts.check(), duration.Check("Interval", opts.Interval, time.Millisecond), err); err != nil {
		return nil, err
	}

	l := &loop{
		log: log, opts: *opts, engine: opts.engine(log, services), logger: safelog.New(opts.Logger), targets: map[string]loopTarget{},
		warned: map[warning]bool{}, busy: map[string]bool{}, seen: map[string]map[event]bool{}, warnedAt: map[[2]string]time.Time{},
	}
	l.opts.Interval = cmp.Or(opts.Interval, time.Minute)
	l.failures = newFailures(l.logger)
	l.alerts = newAlerts(opts.OnHold, l.failures)
	for name, t := range opts.Targets {
		l.targets[name] = loopTarget{serviceOf(name, t), stallsAfter(t.Contract)}
	}
	return l, nil
}

// serviceOf returns the service to which a target belongs. A target for each tenant must not make
// hundreds of retries at once, which a small service would answer too late.
func serviceOf(name string, t intentlog.Target) string {
	t.Send = nil // It would hide the Base.
	if svc, err := engine.NewService(t); err == nil && svc.HTTP != nil {
		return "//" + svc.HTTP.Host()
	}
	return ids.Service(name)
}

// run calls passes, and then waits for what those have started.
func (l *loop) run(ctx context.Context, passes func()) {
	defer l.alerts.start(context.WithoutCancel(ctx), l.opts.Interval)()
	defer l.working.Wait()
	passes()
}
