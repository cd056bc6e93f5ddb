package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

func reindexCommand(t *tool) *cobra.Command {
	return &cobra.Command{
		Use:   "reindex",
		Args:  cobra.NoArgs,
		Short: "Rebuild the index of open jobs from the events",
		Long:  "Rebuild the index of open jobs from the events.\nWith a large SQLite log, stop the workers first, because they can't write in the meantime.\nOn Fluss, the command creates and fills the tables for SQL instead.",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if t.log.isFluss() {
				return fillSQLTables(ctx, t)
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error {
				reindex := storeadmin.Of(log).Reindex
				if reindex == nil {
					return errors.New("this kind of log has no index to rebuild")
				}
				return reindex(ctx, func(h store.History) (store.Index, error) { return history.IndexOf(&h) })
			})
		}),
	}
}

// fillSQLTables rebuilds the tables that Flink SQL queries. They are the only index that a log on
// Fluss stores.
func fillSQLTables(ctx context.Context, t *tool) error {
	log, err := t.log.openFluss(ctx, flussstore.Options{SQLTables: true})
	if err != nil {
		return err
	}
	n, err := log.FillSQLTables(ctx)
	if err == nil {
		t.printf("Jobs written to the tables events_by_id and jobs: %s.\n", n)
	}
	return errors.Join(err, log.Close())
}
