package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/examples/ticket"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/flinktest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// A lab is a Fluss cluster and a Flink cluster, with a log and its events_by_id table.
type lab struct {
	version flinktest.Version
	fluss   *flusstest.Cluster
	flink   *flinktest.Cluster
	client  *fluss.Client // reads the raw tables, including void rows
	session *flinktest.Session
	log     *flussstore.Store
	sink    *flussstore.Projection
	closers []func() error
	options flussstore.Options

	reading  *reading  // the scan of events_by_id by a fresh TaskManager
	snapshot *snapshot // the snapshot that this scan started from
}

// openLab starts both clusters, creates the log, and fills it with jobs.
func openLab(ctx context.Context, v flinktest.Version, lake bool) (_ *lab, err error) {
	l := &lab{version: v}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()

	started := make(chan error, 1)
	go func() {
		var err error
		l.flink, err = flinktest.Start(ctx, flinktest.Options{Version: v, QuickStart: true, Lake: lake})
		started <- err
	}()
	var servers string
	if lake { // They must match the job that fills the lakehouse.
		servers = flusstest.OldVersion
	}
	l.fluss, err = flusstest.StartCluster(ctx, flusstest.ClusterOptions{Version: servers, QuickStart: true, Lake: lake, Config: map[string]string{
		// By default, the cases would have to wait ten minutes for a snapshot.
		"kv.snapshot.interval": "1s",
		// Make segments fill up and move to remote storage quickly, too.
		"log.segment.file-size": "1mb", "remote.log.task-interval-duration": "1s",
		// No server is killed here, so a long stall on a busy machine is not a failure.
		"zookeeper.client.session-timeout": "20s",
	}})
	err = errors.Join(err, <-started)
	if err != nil {
		return nil, err
	}

	l.client = fluss.New(fluss.Options{Bootstrap: []string{l.fluss.Bootstrap()}})
	l.closers = append(l.closers, l.client.Close)
	l.session, err = l.flink.OpenSession(ctx)
	if err != nil {
		return nil, err
	}

	// Create the tables through Flink, as a user of flussstore.DDL would.
	l.options = flussstore.Options{SQLTables: true}
	if lake {
		l.options = flussstore.Options{Lake: true, Retention: 4 * time.Second, ReadRemote: flussstore.RemoteDir(l.fluss.RemoteDir())}
	}
	l.options.Replicas = 1 // The lab's cluster has a single server.
	l.options.Require.Replicas = 1
	ddl := flussstore.DDL(&l.options)
	l.options.Retention = 0 // The table records it, and Open would refuse one that is so short.
	if lake {               // by default, the lakehouse lags by minutes
		ddl = strings.Replace(ddl, "'table.datalake.enabled' = 'true'", "'table.datalake.enabled' = 'true',\n  'table.datalake.freshness' = '5s'", 1)
	}
	_, err = l.session.Run(ctx, fmt.Sprintf("CREATE CATALOG fluss WITH ('type' = 'fluss', 'bootstrap.servers' = '%s'); "+
		"USE CATALOG fluss; SET 'table.local-time-zone' = 'UTC'; CREATE DATABASE intentlog; USE intentlog;\n%s", l.fluss.Bootstrap(), ddl))
	if err != nil {
		return nil, err
	}

	l.log, err = flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options)
	if err != nil {
		return nil, err
	}
	l.closers = append(l.closers, l.log.Close)
	l.sink, err = flussstore.OpenProjection(ctx, l.fluss.Bootstrap(), nil)
	if err != nil {
		return nil, err
	}
	l.closers = append(l.closers, l.sink.Close)

	if err := l.fill(ctx); err != nil || lake { // The lakehouse's cases don't ask for open intents.
		return l, err
	}
	return l, l.addReplaced(ctx)
}

// anyRetention hides a log's retention from a worker. The lab has to see the table's TTL pass
// within seconds, and a worker refuses such a log because it could repeat effects. Don't do this in
// a program.
type anyRetention struct{ store.WorkerStore }

// Close stops everything that the lab started.
func (l *lab) Close() {
	for _, closer := range slices.Backward(l.closers) {
		_ = closer() // the servers are about to be killed
	}
	if l.flink != nil {
		l.flink.Close()
	}
	if l.fluss != nil {
		l.fluss.Close()
	}
}

// The jobs in the log. Each one's worker dies after the service has created the follow-up, but
// before that is recorded.
const (
	recovered = "ticket-1042" // another worker then finds the receipt
	held      = "ticket-1043" // another worker holds it, because the lookup is down
	abandoned = "ticket-1044" // no worker recovers it
	stopped   = "ticket-1045" // an operator stops it
)

// fill writes the four jobs by running the worker of examples/ticket. It simulates a crash by
// closing the worker's log. See examples/crash for the same with real processes.
func (l *lab) fill(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "intentlog-flink-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ledger, err := fakeservice.Open(filepath.Join(dir, "service.db"))
	if err != nil {
		return err
	}
	defer ledger.Close()
	service := fakeservice.NewService(ledger)
	server := httptest.NewServer(service)
	defer server.Close()

	// With the same ID, each worker can take over from the previous one at once.
	if err := os.Setenv("POD_NAME", "tickets-0"); err != nil {
		return err
	}
	desk := ticket.Desk(server.URL, "flink")
	for _, job := range []string{recovered, held, abandoned, stopped} {
		response := service.Catch(fakeservice.Done)
		log, err := flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options)
		if err != nil {
			return err
		}
		w, err := ticket.Open(ctx, anyRetention{log}, desk)
		if err != nil {
			return err
		}

		ended := make(chan error, 1)
		go func() { ended <- ticket.Work(ctx, w, desk, job) }()
		if err := response.Reached(ctx); err != nil {
			return err
		}
		_ = log.Close() // from now on the worker can't record anything
		response.Open()
		if err := <-ended; err == nil {
			return errors.New("the worker did not die")
		}
		_ = w.Close()
	}

	w, err := ticket.Open(ctx, anyRetention{l.log}, desk)
	if err != nil {
		return err
	}
	defer w.Close()
	if err := ticket.Work(ctx, w, desk, recovered); err != nil {
		return err
	}
	service.SetFault(fakeservice.Unavailable)
	if err := ticket.Work(ctx, w, desk, held); err == nil {
		return errors.New("the action is not held")
	}

	// An operator stops the last one, which must not count as an outcome.
	if err := w.Cancel(ctx, stopped, "followup", intentlog.Cancellation{Stop: true}); !errors.Is(err, intentlog.ErrTooLate) {
		return errors.Join(err, errors.New("the action is not stopped"))
	}
	return nil
}

// replaced is the job of a wrapped client. Both of its requests get a 429, and the second replaces
// the first.
const replaced = "ticket-1046"

func (l *lab) addReplaced(ctx context.Context) error {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) }))
	defer server.Close()
	w, err := worker.Open(ctx, l.log, &worker.Options{Targets: intentlog.Targets{"chat": {Base: server.URL}}})
	if err != nil {
		return err
	}
	defer w.Close()

	client := &http.Client{Transport: w.Wrap(nil)}
	for _, body := range []string{"first", "second"} {
		req, err := http.NewRequestWithContext(worker.WithID(ctx, replaced), http.MethodPost, server.URL+"/messages", strings.NewReader(body))
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		_ = resp.Body.Close()
	}
	return nil
}

// table opens a table that has a single bucket, and also returns the end of its log.
func (l *lab) table(ctx context.Context, name string) (t *fluss.Table, end int64, err error) {
	t, err = l.client.OpenTable(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: name})
	if err == nil {
		end, err = t.End(ctx, 0)
	}
	return t, end, err
}

// poll calls done until it returns true or an error.
func poll(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}
