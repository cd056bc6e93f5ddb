package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/intentlog/intentlog/examples/ticket"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/flinktest"
	"github.com/intentlog/intentlog/store/flussstore"
)

// lab is a Fluss and a Flink beside it, with a log and its projection.
type lab struct {
	version flinktest.Version
	fluss   *flusstest.Cluster
	flink   *flinktest.Cluster
	client  *fluss.Client // sees the tables as they are
	session *flinktest.Session
	log     *flussstore.Store
	sink    *flussstore.Projection
	closers []func() error
	options flussstore.Options

	reading  *reading  // of the projection, by a fresh TaskManager
	snapshot *snapshot // with which it began
}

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
	l.fluss, err = flusstest.StartCluster(ctx, flusstest.ClusterOptions{QuickStart: true, Lake: lake, Config: map[string]string{
		// The default of ten minutes is long to wait for a snapshot.
		"kv.snapshot.interval": "1s",
		// So are the defaults for a segment to fill up and to move.
		"log.segment.file-size": "1mb", "remote.log.task-interval-duration": "1s",
		// No server is killed here, so a long pause on a busy machine is not a failure.
		"zookeeper.client.session-timeout": "20s",
	}})
	if err = errors.Join(err, <-started); err != nil {
		return nil, err
	}
	l.client = fluss.New(fluss.Options{Bootstrap: []string{l.fluss.Bootstrap()}})
	l.closers = append(l.closers, l.client.Close)
	if l.session, err = l.flink.OpenSession(ctx); err != nil {
		return nil, err
	}
	l.options = flussstore.Options{SQLTables: true}
	if lake {
		l.options = flussstore.Options{Lake: true, Retention: 4 * time.Second, ReadRemote: flussstore.RemoteDir(l.fluss.RemoteDir())}
	}
	ddl := flussstore.DDL(&l.options)
	if lake { // the default is minutes
		ddl = strings.Replace(ddl, "'table.datalake.enabled' = 'true'", "'table.datalake.enabled' = 'true',\n  'table.datalake.freshness' = '5s'", 1)
	}
	_, err = l.session.Run(ctx, fmt.Sprintf("CREATE CATALOG fluss WITH ('type' = 'fluss', 'bootstrap.servers' = '%s'); "+
		"USE CATALOG fluss; SET 'table.local-time-zone' = 'UTC'; CREATE DATABASE intentlog; USE intentlog;\n%s", l.fluss.Bootstrap(), ddl))
	if err != nil {
		return nil, err
	}
	if l.log, err = flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options); err != nil {
		return nil, err
	}
	l.closers = append(l.closers, l.log.Close)
	if l.sink, err = flussstore.OpenProjection(ctx, l.fluss.Bootstrap(), nil); err != nil {
		return nil, err
	}
	l.closers = append(l.closers, l.sink.Close)
	return l, l.fill(ctx)
}

// Close ends all that the lab started.
func (l *lab) Close() {
	for i := range l.closers {
		_ = l.closers[len(l.closers)-1-i]() // the servers are about to be killed
	}
	if l.flink != nil {
		l.flink.Close()
	}
	if l.fluss != nil {
		l.fluss.Close()
	}
}

// The tickets in the log. The worker of each dies when the effect exists and the log does
// not know that yet.
const (
	recovered = "ticket-1042" // and another process reconciles
	held      = "ticket-1043" // and another one cannot, since the lookup is down
	abandoned = "ticket-1044" // and that is all
)

// fill runs the worker of examples/ticket. examples/crash does the same with real processes.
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
	if err := os.Setenv("POD_NAME", "tickets-0"); err != nil { // each process is the same worker
		return err
	}
	desk := ticket.Desk(server.URL, "flink")
	for _, job := range []string{recovered, held, abandoned} {
		response := service.Catch(fakeservice.Done)
		log, err := flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options)
		if err != nil {
			return err
		}
		w, err := ticket.Open(ctx, log, desk)
		if err != nil {
			return err
		}
		ended := make(chan error, 1)
		go func() { ended <- ticket.Work(ctx, w, desk, job) }()
		if err := response.Reached(ctx); err != nil {
			return err
		}
		_ = log.Close() // nothing of a dead process arrives
		response.Open()
		if err := <-ended; err == nil {
			return errors.New("the worker did not die")
		}
		_ = w.Close()
	}
	w, err := ticket.Open(ctx, l.log, desk)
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
	return nil
}

// table returns a table of one bucket, and the end of its log.
func (l *lab) table(ctx context.Context, name string) (t *fluss.Table, end int64, err error) {
	if t, err = l.client.OpenTable(ctx, fluss.Path{Database: flussstore.DefaultDatabase, Table: name}); err == nil {
		end, err = t.End(ctx, 0)
	}
	return t, end, err
}

// poll asks until the answer is yes.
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
