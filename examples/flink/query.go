package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/test/flinktest"
	"github.com/intentlog/intentlog/store"
)

//go:embed *.sql
var files embed.FS

// query returns the only statement of a file.
func query(name string) (string, error) {
	text, err := files.ReadFile(name)
	if err != nil {
		return "", err
	}
	statements, err := flinktest.Split(string(text))
	if err != nil || len(statements) != 1 {
		return "", fmt.Errorf("%s: %d statements: %w", name, len(statements), err)
	}
	return statements[0].Text, nil
}

// wanted returns the expected rows of a query, in order. It omits the age of open intents,
// which varies.
func (l *lab) wanted(ctx context.Context, name string) ([]string, error) {
	switch name {
	case "open_intents.sql":
		return []string{
			held + " " + held + "/followup 1", abandoned + " " + abandoned + "/followup 1", stopped + " " + stopped + "/followup 1",
			replaced + " " + replaced + "/call 1",
		}, nil
	case "held_intents.sql":
		return []string{"awaiting_call 1", "canceled 1", "transport 1"}, nil
	}
	h, err := l.log.Load(ctx, recovered)
	at := slices.IndexFunc(h.Records, func(r store.Record) bool { return r.Type == store.ActionConfirmed })
	if err != nil || at < 0 {
		return nil, errors.Join(err, errors.New("no effect"))
	}
	return []string{time.UnixMilli(h.Records[at].EmittedAtMS).UTC().Format("2006-01-02 15:00") + " 1"}, nil
}

// query runs a file's query as a stream until it produces the expected rows. That result could be
// an intermediate state of the stream, so it then checks that a batch job returns the same rows.
func (l *lab) query(name string) func(context.Context) (outcome, error) {
	return func(ctx context.Context) (o outcome, err error) {
		statement, err := query(name)
		if err != nil {
			return o, err
		}
		want, err := l.wanted(ctx, name)
		if err != nil {
			return o, err
		}
		if strings.Contains(statement, "AS age_s") {
			statement = "SELECT job_id, action_id, attempt FROM (" + statement + ") WHERE age_s >= 0"
		}

		if err := converge(ctx, l.session, statement, want); err != nil {
			return o, err
		}

		rows, err := l.batch(ctx, statement)
		if err != nil {
			return o, err
		}
		var got []string
		for _, fields := range rows {
			got = append(got, formatRow(fields))
		}
		slices.Sort(got)
		return outcome{int64(len(want)), strings.Join(want, ", ")}, expectEqual("as a batch", got, want)
	}
}

// batch runs a query of events_by_id as a batch job.
func (l *lab) batch(ctx context.Context, statement string) ([][]any, error) {
	if _, err := l.session.Exec(ctx, "SET 'execution.runtime-mode' = 'batch'"); err != nil {
		return nil, err
	}
	if l.version != flinktest.Flink120Fluss1 {
		// A 0.9.1 connector scans a table with a primary key only with a LIMIT, of up to 2048 rows.
		statement = strings.ReplaceAll(statement, "events_by_id", "(SELECT * FROM events_by_id LIMIT 2048)")
	}
	r, err := l.session.Exec(ctx, statement)
	if err != nil {
		return nil, fmt.Errorf("as a batch: %w", err)
	}
	return r.Fields(), nil
}

// converge runs a streaming query, applying its changes one by one until the result equals want. If
// ctx ends first, the error shows the result so far.
func converge(ctx context.Context, s *flinktest.Session, statement string, want []string) error {
	if _, err := s.Exec(ctx, "SET 'execution.runtime-mode' = 'streaming'"); err != nil {
		return err
	}

	var have []string
	var bad error
	_, err := s.Stream(ctx, statement, func(row flinktest.Row) bool {
		text := formatRow(row.Fields)
		at, found := slices.BinarySearch(have, text)
		switch row.Kind {
		case "INSERT", "UPDATE_AFTER":
			have = slices.Insert(have, at, text)
		default:
			if !found {
				bad = fmt.Errorf("%s of %s, which is not there", row.Kind, text)
				return false
			}
			have = slices.Delete(have, at, at+1)
		}
		return !slices.Equal(have, want)
	})
	err = errors.Join(err, bad)
	if err != nil || !slices.Equal(have, want) {
		return fmt.Errorf("got %q, want %q: %w", have, want, errors.Join(err, errors.New("the query ended")))
	}
	return nil
}

// formatRow joins the fields of a row with spaces.
func formatRow(fields []any) string { return strings.TrimSuffix(fmt.Sprintln(fields...), "\n") }
