package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/store/flussstore"
)

// lakehouse is a lab whose log is copied into a lakehouse, and then expires.
type lakehouse struct {
	*lab
	events *fluss.Table // the log
	end    int64        // the end of the log after the four jobs were written
	want   [][]any      // the trace of the recovered job
}

func (l *lakehouse) cases() []namedCase {
	const lake, both = "`" + flussstore.DefaultTable + "$lake`", flussstore.DefaultTable
	return []namedCase{
		{"tiering", l.startTiering},
		{"lake", l.trace(lake)},
		{"union", l.trace(both)},
		{"expiry", l.expire},
		{"lake-after-expiry", l.trace(lake)},
		{"union-after-expiry", l.trace(both)},
	}
}

// startTiering reads the trace from the log, and starts the job that fills the lakehouse.
func (l *lakehouse) startTiering(ctx context.Context) (o outcome, err error) {
	l.events, l.end, err = l.table(ctx, flussstore.DefaultTable)
	if err != nil {
		return o, err
	}
	l.want, err = l.historyOf(ctx, recovered)
	if err != nil {
		return o, err
	}
	return outcome{int64(len(l.want)), "the trace as Go reads it"}, l.flink.StartTiering(ctx, l.fluss.Bootstrap(), l.fluss.LakeConfig())
}

// trace runs the trace query on a table until it returns the rows of the log. The log has no void
// rows here.
func (l *lakehouse) trace(table string) func(context.Context) (outcome, error) {
	return func(ctx context.Context) (o outcome, err error) {
		if _, err := l.session.Exec(ctx, "SET 'execution.runtime-mode' = 'batch'"); err != nil {
			return o, err
		}
		statement, err := traceQuery(table, recovered)
		if err != nil {
			return o, err
		}

		var last error // at first the lakehouse has no snapshot
		err = poll(ctx, func() (bool, error) {
			r, err := l.session.Exec(ctx, statement)
			last = err
			if err == nil {
				last = expectEqual("rows", r.Fields(), l.want)
			}
			return last == nil, nil
		})
		if err != nil {
			return o, fmt.Errorf("%w: %w", err, last)
		}
		return outcome{int64(len(l.want)), "the same rows from " + strings.Trim(table, "`")}, nil
	}
}

// expire fills more segments, and waits until Fluss has deleted the one with the four jobs. A new
// store must then still find the open job, in a checkpoint.
func (l *lakehouse) expire(ctx context.Context) (o outcome, err error) {
	if l.events == nil {
		return o, errors.New("the log was not read")
	}

	padding := record.Row{
		record.String(""), record.String("padding"), record.Int(0), record.Int(0), record.String("BARRIER"),
		record.String(""), record.String(""), record.Bigint(0), record.String(strings.Repeat("x", 600<<10)),
	}
	for range 4 {
		if _, err := l.events.Append(ctx, 0, []record.Row{padding}); err != nil {
			return o, err
		}
	}
	want, err := l.log.Load(ctx, abandoned)
	if err != nil {
		return o, err
	}

	var first int64
	err = poll(ctx, func() (_ bool, err error) {
		first, err = l.events.Start(ctx, 0)
		return first >= l.end, err
	})
	if err != nil {
		return o, err
	}

	fresh, err := flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options)
	if err != nil {
		return o, err
	}
	defer fresh.Close()
	got, err := fresh.Load(ctx, abandoned)
	o = outcome{int64(got.Events), fmt.Sprintf("the log now starts at offset %d, and the open job is still complete", first)}
	return o, errors.Join(err, expectEqual("events", got.Records, want.Records))
}
