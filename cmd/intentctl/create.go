package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/store/flussstore"
)

func createCommand(t *tool) *cobra.Command {
	opts := flussstore.Options{Create: true}
	var retention age
	var readRemote bool
	cmd := &cobra.Command{
		Use:   "create",
		Args:  cobra.NoArgs,
		Short: "Create a log on Fluss",
		Long: `Create a log on Fluss. If the log exists, the command adds any missing side tables, and fails.

Run it once, by hand, and not on every deployment. A new log knows nothing about earlier requests,
so if it replaces a log that was lost, redelivered requests are sent again.`,
		Example: "  intentctl --log fluss://fluss:9123 create --buckets 8 --retention 30d\n  intentctl --log fluss://127.0.0.1:9123/intentlog.trial create --replicas 1",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if !t.log.isFluss() {
				return usageErrorf("create only works with Fluss: set INTENTLOG_LOG or --log to a fluss:// address, or use intentctl migrate for PostgreSQL")
			}
			if opts.Buckets < 1 || opts.Replicas < 1 {
				return usageErrorf("--buckets and --replicas must be at least 1")
			}
			opts.Retention = time.Duration(retention)
			if readRemote {
				opts.ReadRemote = unreadableRemote
			}

			log, err := t.log.openFluss(ctx, opts)
			if errors.Is(err, fs.ErrExist) { // The store's advice is for a program.
				return explainExistingLog(ctx, t)
			}
			if err != nil {
				return err
			}
			t.printf("The log was created.\n")
			return log.Close()
		}),
	}
	cmd.Flags().IntVar(&opts.Buckets, "buckets", 1, "the number of buckets")
	cmd.Flags().IntVar(&opts.Replicas, "replicas", 3, "the number of copies of each event; use 1 only for a trial")
	cmd.Flags().Var(&retention, "retention", "delete jobs this long after they have ended, such as 30d (default: keep them)")
	cmd.Flags().BoolVar(&opts.SQLTables, "sql-tables", false, "also maintain the tables jobs and events_by_id, for Flink SQL")
	cmd.Flags().BoolVar(&opts.Lake, "lake", false, "let the cluster copy the log to its lakehouse; needs a single bucket")
	cmd.Flags().BoolVar(&readRemote, "read-remote", false, "let the servers keep old segments only in remote storage, as ?remote=DIR in the address does; every program must then be able to read that storage")
	return cmd
}

// explainExistingLog returns the error for a log that create has found. It advises intentctl
// restored only if that command could open the log.
func explainExistingLog(ctx context.Context, t *tool) error {
	const exists = "the log already exists, and has all of its side tables"
	log, err := t.log.openFluss(ctx, flussstore.Options{})
	if err != nil {
		return fmt.Errorf("%s, but can't be opened: %w", exists, err)
	}
	return errors.Join(errors.New(exists+"; if its creation was interrupted, finish it with intentctl restored --yes"), log.Close())
}
