package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// payload is the body of each call.
var payload = []byte(`{"order":"order-1729","amount":1799,"note":"` + strings.Repeat("x", 400) + `"}`)

// workload names a load of the command calls.
type workload string

const (
	oneCaller   workload = "one caller"
	manyCallers workload = "64 callers"
	slowService workload = "50 ms service"
	counted     workload = "one caller, counted" // apart from oneCaller, so that counting doesn't slow that down
)

// load returns the workload's load. unit is the duration of the shortest measurement.
func (w workload) load(unit time.Duration) load {
	switch w {
	case oneCaller, counted:
		return load{Callers: 1, Duration: unit}
	case manyCallers:
		return load{Callers: 64, Duration: 2 * unit}
	default:
		return load{Callers: 16, Service: 50 * time.Millisecond, Duration: 3 * unit}
	}
}

// The systems that are compared.
const (
	bareHTTP        = "bare HTTP call"
	twoSyncedWrites = "two synced writes"
	onSQLite        = "intentlog, SQLite"
	sendSQLite      = "intentlog, SQLite, Send"
	outcomeSQLite   = "intentlog, SQLite, OnOutcome"
	dbosShipped     = "DBOS, SQLite, as shipped"
	dbosFull        = "DBOS, SQLite, FULL"
	tableSQLite     = "a table of your own, SQLite"
	onPostgres      = "intentlog, PostgreSQL"
	sendPostgres    = "intentlog, PostgreSQL, Send"
	outcomePostgres = "intentlog, PostgreSQL, OnOutcome"
	dbosPostgres    = "DBOS, PostgreSQL"
	tablePostgres   = "a table of your own, PostgreSQL"
	onFluss         = "intentlog, Fluss"
)

// system is one way to make calls.
type system struct {
	name      string
	workloads []workload
	measure   func(load) (measurement, error)
}

// comparison is one execution of the command calls.
type comparison struct {
	runs         int
	unit         time.Duration
	dir          string
	peers        *peers
	library      library
	created      int // files and databases; each measurement starts with an empty one
	measurements measurements
}

// calls measures durable HTTP calls on each store, and compares them with DBOS and with a plain
// table.
func calls(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	c := &comparison{measurements: measurements{}}
	fs.IntVar(&c.runs, "runs", 5, "how often each figure is measured")
	fs.DurationVar(&c.unit, "time", time.Second, "duration of the shortest measurement")
	fs.BoolVar(&c.library.randomIDs, "random", false, "use random job IDs instead of ascending ones")
	stores := fs.String("stores", "sqlite,postgres", "the stores to measure: sqlite, postgres, and fluss, which needs Java")
	chart := fs.String("chart", "", "write an SVG chart of the results to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}

	dir, err := os.MkdirTemp(".", ".bench-") // the directory for temporary files may be in memory
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	c.dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}

	c.peers, err = buildPeers(ctx, c.dir)
	if err != nil {
		return err
	}

	// The stores are measured one after the other, so that one's server doesn't slow another down.
	parts := map[string]func(context.Context) error{"sqlite": c.sqlite, "postgres": c.postgres, "fluss": c.fluss}
	err = c.compare(system{bareHTTP, []workload{slowService}, func(l load) (measurement, error) {
		return measureBare(ctx, l, func(post func() error) error { return post() })
	}})
	for name := range strings.SplitSeq(*stores, ",") {
		if parts[name] == nil {
			return fmt.Errorf("unknown store %q: use sqlite, postgres or fluss", name)
		}
		if err == nil {
			err = parts[name](ctx)
		}
	}

	// What was measured before an error is still worth seeing.
	figures := c.measurements.figures()
	if r.json {
		for _, f := range figures {
			r.print(f, "")
		}
	} else {
		writeTables(r.out, figures)
	}
	if err != nil || *chart == "" {
		return err
	}
	return os.WriteFile(*chart, drawChart(c.measurements), 0o644)
}

// compare measures each system once per run, and reverses their order in every other run.
func (c *comparison) compare(systems ...system) error {
	for run := range c.runs {
		fmt.Fprintf(os.Stderr, "run %d of %d: %s\n", run+1, c.runs, systems[0].name)
		order := slices.Clone(systems)
		if run%2 == 1 {
			slices.Reverse(order)
		}

		for _, w := range []workload{oneCaller, manyCallers, slowService, counted} {
			for _, s := range order {
				if !slices.Contains(s.workloads, w) {
					continue
				}
				got, err := s.measure(w.load(c.unit))
				if err != nil {
					return fmt.Errorf("%s, %s: %w", s.name, w, err)
				}
				c.measurements[series{s.name, w}] = append(c.measurements[series{s.name, w}], got)
			}
		}
	}
	return nil
}

var allWorkloads = []workload{oneCaller, manyCallers, slowService}

func (c *comparison) newName() string {
	c.created++
	return fmt.Sprint("bench_", c.created)
}

func (c *comparison) sqlite(ctx context.Context) error {
	newFile := func() string { return filepath.Join(c.dir, c.newName()+".db") }
	ours := func(onOutcome bool) func(load) (measurement, error) {
		return func(l load) (measurement, error) { return c.library.onSQLite(ctx, newFile(), l, onOutcome) }
	}

	dbos := func(mode string) func(load) (measurement, error) {
		return func(l load) (measurement, error) {
			path := newFile()
			l.WAL = path + "-wal"
			got, err := c.peers.measure(ctx, mode, path, l)
			return measurement{result: got}, err
		}
	}

	costOf := func(through api) func(load) (measurement, error) {
		return func(l load) (measurement, error) {
			got, err := count(ctx, newFile(), through, l.Duration, nil)
			return measurement{Cost: got}, err
		}
	}

	return c.compare(
		system{onSQLite, allWorkloads, ours(false)},
		system{onSQLite, []workload{counted}, costOf(c.library.do)},
		system{sendSQLite, []workload{counted}, costOf(c.library.send)},
		system{dbosFull, allWorkloads, dbos("full")},
		system{dbosShipped, allWorkloads, dbos("shipped")},
		system{outcomeSQLite, []workload{manyCallers}, ours(true)},
		system{tableSQLite, []workload{oneCaller, manyCallers}, func(l load) (measurement, error) { return c.library.tableOnSQLite(ctx, newFile(), l) }},
		system{twoSyncedWrites, []workload{oneCaller}, func(l load) (measurement, error) { return measureSynced(ctx, newFile(), l) }},
	)
}

func (c *comparison) postgres(ctx context.Context) error {
	server, err := pgtest.Start(ctx, nil)
	if err != nil {
		return err
	}
	defer server.Close()

	admin, err := pgx.Connect(ctx, server.URL("postgres"))
	if err != nil {
		return err
	}
	defer admin.Close(ctx)

	// The database is dropped afterward, or its vacuum would run during a later measurement.
	inNewDatabase := func(measure func(url string, l load) (measurement, error)) func(load) (measurement, error) {
		return func(l load) (measurement, error) {
			name := c.newName()
			if _, err := admin.Exec(ctx, "CREATE DATABASE "+name); err != nil {
				return measurement{}, err
			}
			got, err := measure(server.URL(name), l)
			if err != nil {
				return measurement{}, err
			}
			_, err = admin.Exec(ctx, "DROP DATABASE "+name+" WITH (FORCE)")
			return got, err
		}
	}

	ours := func(onOutcome bool) func(load) (measurement, error) {
		return inNewDatabase(func(url string, l load) (measurement, error) { return c.library.onPostgres(ctx, url, l, onOutcome) })
	}
	dbos := inNewDatabase(func(url string, l load) (measurement, error) {
		got, err := c.peers.measure(ctx, "shipped", url, l)
		return measurement{result: got}, err
	})

	table := inNewDatabase(func(url string, l load) (measurement, error) { return c.library.tableOnPostgres(ctx, url, l) })

	costOf := func(through api) func(load) (measurement, error) {
		return inNewDatabase(func(url string, l load) (measurement, error) {
			if err := pgstore.Migrate(ctx, url, nil); err != nil {
				return measurement{}, err
			}
			got, err := count(ctx, url, through, l.Duration, nil)
			return measurement{Cost: got}, err
		})
	}

	return c.compare(
		system{onPostgres, allWorkloads, ours(false)},
		system{onPostgres, []workload{counted}, costOf(c.library.do)},
		system{sendPostgres, []workload{counted}, costOf(c.library.send)},
		system{dbosPostgres, allWorkloads, dbos},
		system{outcomePostgres, []workload{manyCallers}, ours(true)},
		system{tablePostgres, []workload{oneCaller, manyCallers}, table},
	)
}

func (c *comparison) fluss(ctx context.Context) error {
	cluster, log, err := newFlussLog(ctx, 1)
	if err != nil {
		return err
	}
	defer cluster.Close()
	defer log.Close()

	return c.compare(system{onFluss, []workload{manyCallers, slowService}, func(l load) (measurement, error) {
		return c.library.measure(ctx, log, l, nil)
	}})
}
