package sqlitestore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/store/storetest"
)

// With one of these set to the path of a log, the test binary is another process on that log.
const (
	serveVariable = "SQLITESTORE_TEST_SERVE"
	shopVariable  = "SQLITESTORE_TEST_SHOP"
)

func TestMain(m *testing.M) {
	if path := os.Getenv(serveVariable); path != "" {
		serve(path)
	} else if path := os.Getenv(shopVariable); path != "" {
		runShop(path, os.Args[1], os.Args[2])
	} else {
		testenv.IOBound(m, 6)
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		path := filepath.Join(t.TempDir(), "log.db")
		st, err := sqlitestore.Open(t.Context(), path, nil)
		require.NoError(t, err)
		return storetest.Harness{
			Store: st,
			Reopen: func() (store.Store, error) {
				st, err := sqlitestore.Open(t.Context(), path, nil)
				if err != nil {
					return nil, err
				}
				return st, st.Verify(t.Context())
			},
			Another: func() (store.Store, error) { return startProcess(t, path), nil },
		}
	})
}

func TestNew(t *testing.T) {
	t.Parallel()
	sqlitetest.Run(t, "sqlite", sqlitetest.Settings)
}

// A process that has died is gone from the next heartbeat, and its active jobs are due.
func TestHeartbeatProcessKilled(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	other := startProcess(t, path)
	_, err := other.Heartbeat(t.Context(), store.Incarnation{Worker: "other", ID: "../1"})
	require.NoError(t, err)
	require.NoError(t, next(other, "job-of-other", 0, store.Index{Worker: "other", Wait: time.Hour}))
	require.NoError(t, next(other, "held", 0, store.Index{State: store.Held, Worker: "other", Wait: time.Hour}))
	look := func() (others []store.Incarnation, due []store.Entry) {
		others, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "me", ID: "2"})
		require.NoError(t, err)
		due, err = st.Due(t.Context(), store.Retries, 9, time.Hour, nil)
		require.NoError(t, err)
		return others, due
	}
	others, due := look()
	require.Len(t, others, 1)
	require.Empty(t, due)

	require.NoError(t, other.cmd.Process.Kill())
	require.Error(t, other.Close())
	others, due = look()
	require.Empty(t, others)
	require.Len(t, due, 1)
	require.Equal(t, "job-of-other", due[0].Job)
	require.NoError(t, st.Close())
	left, err := filepath.Glob(path + "-worker-*")
	require.NoError(t, err)
	require.Empty(t, left)
}

// process is a log that a child process has open. It has the methods that storetest calls on
// another handle.
type process struct {
	store.WorkerStore
	cmd    *exec.Cmd
	client *rpc.Client
}

// Message has the arguments and the results of a call.
type Message struct {
	Method, Job string
	After       store.Head
	Events      []store.Event
	Index       store.Index
	Queue       store.Queue
	Limit       int
	Me          store.Incarnation

	History store.History
	Now     time.Time
	Due     []store.Entry
}

// pipes joins the two directions of a connection.
type pipes struct {
	io.Reader
	io.WriteCloser
}

func startProcess(t *testing.T, path string) *process {
	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), serveVariable+"="+path, "GORACE=atexit_sleep_ms=0")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	return &process{cmd: cmd, client: rpc.NewClient(pipes{out, in})}
}

func (p *process) call(m Message) (result Message, err error) {
	err = p.client.Call("Server.Call", m, &result)
	if err != nil && strings.Contains(err.Error(), store.ErrConflict.Error()) {
		err = fmt.Errorf("%w: %w", store.ErrConflict, err)
	}
	return result, err
}

func (p *process) Load(_ context.Context, job string) (store.History, error) {
	m, err := p.call(Message{Method: "Load", Job: job})
	return m.History, err
}

func (p *process) View(_ context.Context, job string) (store.History, error) {
	m, err := p.call(Message{Method: "View", Job: job})
	return m.History, err
}

func (p *process) Append(_ context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	m, err := p.call(Message{Method: "Append", Job: job, After: after, Events: events, Index: index})
	return m.Now, err
}

func (p *process) Due(_ context.Context, queue store.Queue, limit int, _ time.Duration, _ map[string]int) ([]store.Entry, error) {
	m, err := p.call(Message{Method: "Due", Queue: queue, Limit: limit})
	return m.Due, err
}

func (p *process) Heartbeat(_ context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	_, err := p.call(Message{Method: "Heartbeat", Me: me})
	return nil, err
}

func (p *process) Close() error { return errors.Join(p.client.Close(), p.cmd.Wait()) }

// Server is the child's side of a process.
type Server struct{ log store.WorkerStore }

func (s Server) Call(m Message, result *Message) (err error) {
	switch ctx := context.Background(); m.Method {
	case "Load":
		result.History, err = s.log.Load(ctx, m.Job)
	case "View":
		result.History, err = s.log.View(ctx, m.Job)
	case "Append":
		result.Now, err = s.log.Append(ctx, m.Job, m.After, m.Events, m.Index)
	case "Due":
		result.Due, err = s.log.Due(ctx, m.Queue, m.Limit, time.Hour, nil)
	case "Heartbeat":
		_, err = s.log.Heartbeat(ctx, m.Me)
	}
	return err
}

func serve(path string) {
	st, err := sqlitestore.Open(context.Background(), path, nil)
	check(err)
	check(rpc.Register(Server{st}))
	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
	check(st.Close())
}

// check ends a child process after an error.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
