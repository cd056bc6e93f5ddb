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

// kinds are the stores that the cases run on. The first needs nothing but Go.
var kinds = []string{"sqlite", "postgres", "fluss"}

// logs creates a log for each case. A log's address is KIND:LOCATION.
type logs struct {
	kind   string
	server string // the URL of a database, or the address of a cluster
	run    int64  // distinguishes this run's logs from others on the server
	stop   func()
}

// newLogs uses the server at the address, or starts one.
func newLogs(ctx context.Context, kind, at string) (l *logs, err error) {
	l = &logs{kind: kind, server: at, run: time.Now().UnixMilli(), stop: func() {}}
	switch {
	case kind == "sqlite" && at == "", (kind == "postgres" || kind == "fluss") && at != "":
	case kind == "sqlite":
		return nil, errors.New("-at requires -store postgres or -store fluss")
	case kind == "postgres":
		s, err := pgtest.Start(ctx, nil)
		if err != nil {
			return nil, err
		}
		l.server, l.stop = s.URL("postgres"), func() { _ = s.Close() } // its data is temporary
	case kind == "fluss":
		c, err := flusstest.StartCluster(ctx, flusstest.ClusterOptions{
			QuickStart: true,
			// Servers are not killed here, so a slow one must not lose its session.
			Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
		})
		if err != nil {
			return nil, err
		}
		l.server, l.stop = c.Bootstrap(), c.Close
	default:
		return nil, fmt.Errorf("unknown store %q: use one of %s", kind, strings.Join(kinds, ", "))
	}
	return l, nil
}

// create makes the log of the case in dir, and returns its address.
func (l *logs) create(ctx context.Context, dir string) (address string, err error) {
	name := strings.ToLower(strings.ReplaceAll(filepath.Base(dir), "-", "_"))
	switch l.kind {
	case "postgres":
		schema := fmt.Sprintf("crash_%d_%s", l.run, name)
		return "postgres:" + schema + "," + l.server, pgstore.Migrate(ctx, l.server, &pgstore.MigrateOptions{Schema: schema})
	case "fluss":
		// The coordinator of Fluss 0.9.1 may miss that a table was created, and then the table
		// never gets a leader. So the next name is tried.
		for try := 1; ; try++ {
			location := fmt.Sprintf("crash_%d,%s_%d,%s", l.run, name, try, l.server)
			limited, cancel := context.WithTimeout(ctx, 10*time.Second)
			log, err := openFluss(limited, location, true)
			if err == nil {
				_, err = log.Heartbeat(limited, store.Incarnation{ID: "setup", Closed: true}) // creates a second table
				err = errors.Join(err, log.Close())
			}
			cancel()
			if err == nil {
				return "fluss:" + location, nil
			}
			if try == 3 || ctx.Err() != nil {
				return "", err
			}
		}
	}
	location := filepath.Join(dir, "intents.db")
	log, err := sqlitestore.Open(ctx, location, nil)
	if err != nil {
		return "", err
	}
	return "sqlite:" + location, log.Close()
}

// openLog opens the log at an address. readOnly applies only to SQLite.
func openLog(ctx context.Context, address string, readOnly bool) (store.Store, error) {
	kind, location, _ := strings.Cut(address, ":")
	switch kind {
	case "sqlite":
		return sqlitestore.Open(ctx, location, &sqlitestore.Options{ReadOnly: readOnly})
	case "postgres":
		schema, url, _ := strings.Cut(location, ",")
		return pgstore.Open(ctx, url, &pgstore.Options{Schema: schema})
	case "fluss":
		return openFluss(ctx, location, false)
	case "served":
		return dialLog(location)
	}
	return nil, fmt.Errorf("no log at %q", address)
}

func openFluss(ctx context.Context, location string, create bool) (store.Store, error) {
	part := strings.SplitN(location, ",", 3)
	return flussstore.Open(ctx, part[2], &flussstore.Options{Database: part[0], Table: part[1], Create: create})
}
