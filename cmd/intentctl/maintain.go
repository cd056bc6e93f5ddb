package main

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/intentlog/intentlog/internal/control"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// audit reads the whole log.
func (c *call) audit(ctx context.Context, before time.Time) (found *explain.Audit, err error) {
	log, err := c.openLog(ctx, false)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	found, err = explain.AuditLog(ctx, log, before)
	if file, ok := log.(*sqlitestore.Store); ok && err == nil {
		err = file.Verify(ctx)
	}
	return found, err
}

func verify(ctx context.Context, c *call) error {
	found, err := c.audit(ctx, time.Time{})
	if found == nil {
		return err
	}
	if err != nil { // the counts would look like those of the whole log
		return errors.Join(append(found.Broken, fmt.Errorf("stopped after %s: %w", explain.Count(found.Events, "event", "events"), err))...)
	}
	fmt.Fprintf(c.out, "%s read. Jobs: %s ended, %s in progress, %s on hold, %s damaged.\n", explain.Count(found.Events, "event", "events"),
		explain.Number(found.Ended), explain.Number(found.Open), explain.Number(found.Held), explain.Number(len(found.Broken)))
	return errors.Join(found.Broken...)
}

func reindex(ctx context.Context, c *call) error {
	derive := func(h store.History) (store.Index, error) { return history.IndexOf(&h) }
	if c.embedded() {
		return sqlitestore.Reindex(ctx, c.log, derive)
	}
	if !c.isPostgres() {
		return c.fillJobs(ctx)
	}
	log, err := pgstore.Open(ctx, c.log, &pgstore.Options{Schema: c.schema})
	if err != nil {
		return err
	}
	return errors.Join(log.Reindex(ctx, derive), log.Close())
}

func expire(ctx context.Context, c *call) (err error) {
	if c.older <= 0 {
		return misuse("how long ago must jobs have ended? Add: -older 30d")
	}
	if !c.yes {
		found, err := c.audit(ctx, time.Now().Add(-time.Duration(c.older)))
		if err != nil {
			return err
		}
		fmt.Fprintf(c.out, "%s of %s would be deleted.\nNothing was done. To do this, add: -yes\n", explain.Count(found.Old, "job", "jobs"), explain.Number(found.Ended))
		return nil
	}
	log, err := c.openLog(ctx, true)
	if errors.Is(err, store.ErrLocked) {
		return fmt.Errorf("%w: a running service deletes old jobs by itself, with Options.Retention", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	deleted := 0
	for n := 1; n > 0 && err == nil; deleted += n {
		n, err = log.Expire(ctx, time.Duration(c.older))
	}
	fmt.Fprintf(c.out, "%s deleted.\n", explain.Count(deleted, "job was", "jobs were"))
	return err
}

func deleteJobs(ctx context.Context, c *call) (err error) {
	d, err := c.session(ctx, c.yes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.log.Close()) }()
	events := make([]int32, len(c.args))
	for i, job := range c.args {
		if s, err := explain.Find(ctx, d.log, job); err == nil && s.Job != job {
			return misuse(fmt.Sprintf("%q is one request of a job, and jobs are deleted as a whole: name the job, %q", job, s.Job))
		}
		h, err := d.log.View(ctx, job)
		if err != nil && !errors.Is(err, store.ErrCorrupt) {
			return err
		}
		events[i] = h.Events
	}
	if c.yes {
		err = d.act(ctx, func(worker *control.Client) error { return worker.DeleteJobs(ctx, c.args...) },
			func(log store.Store) error { return log.Delete(ctx, c.args...) })
	}
	for i, job := range c.args {
		h, unread := d.log.View(ctx, job)
		switch {
		case events[i] == 0:
			fmt.Fprintf(c.out, "%s  The job is not in the log.\n", explain.Plain(job))
		case h.Events == 0 && unread == nil:
			fmt.Fprintf(c.out, "%s  %s deleted. The job is no longer in the log.\n", explain.Plain(job), explain.Count(int(events[i]), "event was", "events were"))
		default:
			fmt.Fprintf(c.out, "%s  %s.\n", explain.Plain(job), explain.Count(int(events[i]), "event", "events"))
		}
	}
	if !c.yes {
		fmt.Fprintln(c.out, "Nothing was done. To delete them, add: -yes")
	}
	return err
}

func backup(ctx context.Context, c *call) error {
	if !c.embedded() {
		return misuse("backup is for a log in a file: use the tools of the database")
	}
	if err := sqlitestore.Backup(ctx, c.log, c.args[0]); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "%s is a complete copy.\n", explain.Plain(c.args[0]))
	return nil
}

func version(_ context.Context, c *call) error {
	text := "unknown"
	if info, ok := debug.ReadBuildInfo(); ok {
		text = info.Main.Version
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				text += " " + s.Value
			}
		}
		text += " " + info.GoVersion
	}
	fmt.Fprintln(c.out, "intentctl", text)
	return nil
}
