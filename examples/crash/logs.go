package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

const storeKinds = "sqlite, postgres or fluss"

// A logFactory creates an empty log for each case.
type logFactory struct {
	kind       string // one of storeKinds
	server     string // a PostgreSQL URL or the address of a Fluss cluster
	runID      int64  // keeps this run's logs apart from others on the same server
	clock      clock
	stopServer func()
}

// newLogFactory returns a factory for one kind of log. If that kind needs a server and none is
// given, it starts a temporary one.
func newLogFactory(ctx context.Context, kind, server string) (*logFactory, error) {
	f := &logFactory{kind: kind, server: server, runID: time.Now().UnixMilli(), clock: clockOf(kind, server), stopServer: func() {}}

	switch {
	case kind != "sqlite" && kind != "postgres" && kind != "fluss":
		return nil, fmt.Errorf("unknown store %q; use %s", kind, storeKinds)

	case kind == "sqlite" && server != "":
		return nil, errors.New("-at requires -store postgres or -store fluss")

	case kind == "postgres" && server == "":
		postgres, err := pgtest.Start(ctx, nil)
		if err != nil {
			return nil, err
		}
		f.server = postgres.URL("postgres")
		f.stopServer = func() { _ = postgres.Close() } // its data is temporary

	case kind == "fluss" && server == "":
		cluster, err := flusstest.StartCluster(ctx, flusstest.ClusterOptions{
			QuickStart: true,
			// No case kills a server, so one that is merely slow shouldn't be declared dead.
			Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
		})
		if err != nil {
			return nil, err
		}
		f.server = cluster.Bootstrap()
		f.stopServer = cluster.Close
	}
	return f, nil
}

// create creates the log of the case whose directory is dir, and returns its address for [openLog].
func (f *logFactory) create(ctx context.Context, dir string) (address string, err error) {
	name := strings.ToLower(strings.ReplaceAll(filepath.Base(dir), "-", "_"))

	switch f.kind {
	case "postgres":
		schema := fmt.Sprintf("crash_%d_%s", f.runID, name)
		err := pgstore.Migrate(ctx, f.server, &pgstore.MigrateOptions{Schema: schema})
		return "postgres:" + schema + "," + f.server, err

	case "fluss":
		// The coordinator of Fluss 0.9.1 occasionally misses a new table, which then never gets a
		// leader. Another name usually works.
		for attempt := 1; ; attempt++ {
			location := fmt.Sprintf("crash_%d,%s_%d,%s", f.runID, name, attempt, f.server)
			err := createFlussLog(ctx, location)
			if err == nil || attempt == 3 || ctx.Err() != nil {
				return "fluss:" + location, err
			}
		}

	default:
		file := filepath.Join(dir, "intents.db")
		log, err := sqlitestore.Open(ctx, file, &sqlitestore.Options{UnsafeLocation: true}) // It only has to outlast its case.
		if err != nil {
			return "", err
		}
		return "sqlite:" + file, log.Close()
	}
}

func createFlussLog(ctx context.Context, location string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	log, err := openFluss(ctx, location, true)
	if err != nil {
		return err
	}

	// A heartbeat shows that the heartbeats table has a leader too.
	_, err = log.Heartbeat(ctx, store.Incarnation{ID: "setup", Closed: true})
	return errors.Join(err, log.Close())
}

// openLog opens the log at an address of one of these forms. readOnly applies only to SQLite.
//
//	sqlite:FILE
//	postgres:SCHEMA,URL
//	fluss:DATABASE,TABLE,HOST:PORT
//	proxy:HOST:PORT
func openLog(ctx context.Context, address string, readOnly bool) (store.WorkerStore, error) {
	kind, location, _ := strings.Cut(address, ":")
	switch kind {
	case "sqlite":
		return sqlitestore.Open(ctx, location, &sqlitestore.Options{MustExist: true, ReadOnly: readOnly})
	case "postgres":
		schema, url, _ := strings.Cut(location, ",")
		return pgstore.Open(ctx, url, &pgstore.Options{Schema: schema})
	case "fluss":
		return openFluss(ctx, location, false)
	case "proxy":
		return dialLogProxy(location)
	}
	return nil, fmt.Errorf("invalid log address %q", address)
}

func openFluss(ctx context.Context, location string, create bool) (store.WorkerStore, error) {
	database, rest, _ := strings.Cut(location, ",")
	table, bootstrap, _ := strings.Cut(rest, ",")
	oneServer := flussstore.Durability{Replicas: 1} // That is enough here, because only workers are killed.
	return flussstore.Open(ctx, bootstrap, &flussstore.Options{Database: database, Table: table, Create: create, Replicas: 1, Require: oneServer})
}
