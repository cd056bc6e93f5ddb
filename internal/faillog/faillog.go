// Package faillog logs failures that can repeat, such as those of a loop that polls a database.
//
// A line for each failure would flood the program's logs during an outage, and would still not show
// whether the trouble is a blip or needs an operator. So a failure is a warning at first and an
// error once it has lasted, and each of the two is logged at most once an hour.
package faillog

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
)

const repeatAfter = time.Hour

// Log logs one kind of failure. Set the exported fields before calling any method. The methods are
// safe for concurrent use.
//
// Each method takes a subject, which is the thing that has failed or succeeded, such as a job. The
// subjects share the limit on lines, so an outage that affects thousands of them costs no more than
// one. But each has its own clock, so the successes of the others can't hide one that always fails.
type Log struct {
	Logger  *slog.Logger
	Message string
	// Subject is the key under which subjects are logged, such as "job". Leave it empty if there is
	// only one subject.
	Subject string
	// Patience is how long a subject must keep failing before that is an error. Defaults to a
	// minute.
	Patience time.Duration

	mu         sync.Mutex
	failing    map[string]streak // by subject
	warnedAt   time.Time
	erredAt    time.Time
	errorEnded bool // the subject of the last error has succeeded since
	suppressed int  // failures since the last line
}

// streak is a subject's run of failures without a success.
type streak struct {
	first, last time.Time
	warned      bool
	erred       bool
}

// Failed notes a failure, and logs it with attrs unless that would exceed the limit.
func (l *Log) Failed(ctx context.Context, subject string, attrs ...any) {
	l.log(ctx, subject, false, attrs)
}

// FailedBadly is like Failed, for a failure that is already known to need an operator. It is an
// error from the start.
func (l *Log) FailedBadly(ctx context.Context, subject string, attrs ...any) {
	l.log(ctx, subject, true, attrs)
}

func (l *Log) log(ctx context.Context, subject string, isBad bool, attrs []any) {
	if level, counts, isDue := l.add(subject, isBad); isDue {
		l.Logger.With(l.attrsOf(subject)...).Log(ctx, level, l.Message, append(attrs, counts...)...)
	}
}

// add counts a failure. If a line is due, it returns the line's level and the attributes that
// describe the extent of the failure.
func (l *Log) add(subject string, isBad bool) (level slog.Level, counts []any, isDue bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	s, known := l.failing[subject]
	if !known || l.isStale(s) {
		s = streak{first: now}
	}
	s.last = now
	isError := isBad || now.Sub(s.first) >= l.patience()

	// After the end of one outage has been logged, the next must not wait an hour for its error.
	betweenErrors := repeatAfter
	if l.errorEnded {
		betweenErrors = l.patience()
	}

	switch {
	case isError && now.Sub(l.erredAt) >= betweenErrors:
		level = slog.LevelError
		isDue = true
		s.erred = true
		l.erredAt = now
		l.errorEnded = false
	case !isError && now.Sub(l.warnedAt) >= repeatAfter:
		level = slog.LevelWarn
		isDue = true
		s.warned = true
		l.warnedAt = now
	}

	if l.failing == nil {
		l.failing = map[string]streak{}
	}
	l.failing[strings.Clone(subject)] = s // An ID may share memory with a whole request.
	if !isDue {
		l.suppressed++
		return 0, nil, false
	}

	if l.suppressed > 0 || now.After(s.first) {
		counts = []any{"duration", now.Sub(s.first).Round(time.Second), "suppressed", l.suppressed}
	}
	l.suppressed = 0
	maps.DeleteFunc(l.failing, func(_ string, s streak) bool { return l.isStale(s) })
	return level, counts, true
}

// Succeeded ends a subject's run of failures. If one of them was logged, so is the end.
func (l *Log) Succeeded(ctx context.Context, subject string) {
	l.mu.Lock()
	s := l.failing[subject]
	delete(l.failing, subject)
	l.errorEnded = l.errorEnded || s.erred
	l.mu.Unlock()

	if (s.warned || s.erred) && !l.isStale(s) {
		l.Logger.With(l.attrsOf(subject)...).InfoContext(ctx, "failure has ended",
			"failure", l.Message, "duration", time.Since(s.first).Round(time.Second))
	}
}

// Restart forgets how long a subject has been failing, without claiming that it has succeeded.
func (l *Log) Restart(subject string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.failing, subject)
}

// isStale reports whether a subject last failed too long ago to count. Its success may never be
// noted, for example if another process has finished the job.
func (l *Log) isStale(s streak) bool { return time.Since(s.last) > 100*l.patience() }

func (l *Log) patience() time.Duration { return cmp.Or(l.Patience, time.Minute) }

func (l *Log) attrsOf(subject string) []any {
	if l.Subject == "" {
		return nil
	}
	return []any{l.Subject, subject}
}
