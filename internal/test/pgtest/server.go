package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/test/javatest"
)

// Options change how a server is set up. The zero value, and nil, leave it as initdb
// configures it: fsync and synchronous_commit are on.
type Options struct {
	// Conf are further lines of postgresql.conf, as in "wal_level = logical".
	Conf []string
}

// Server is a PostgreSQL server on a port of 127.0.0.1. Its superuser is called
// postgres and needs no password. One goroutine at a time may start and stop it.
type Server struct {
	bin     string // the folder of initdb and postgres
	dir     string // holds all that the server writes
	port    int
	release func() // gives the port back
	guard   *guard
	running *process // nil after Stop
	bouncer string   // the address of PgBouncer before it
}

// process is a running server.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process is gone
}

// Start creates a server and waits until it accepts connections. The caller must close it.
func Start(ctx context.Context, opts *Options) (*Server, error) {
	from, err := fresh()
	if err != nil {
		return nil, err
	}
	return start(ctx, opts, "cp", "-R", "-p", from.data())
}

// Standby creates a replica of s, with the settings of s plus the given options. Its
// name for synchronous_standby_names is standby.
func (s *Server) Standby(ctx context.Context, opts *Options) (*Server, error) {
	return start(ctx, opts, filepath.Join(s.bin, "pg_basebackup"), "--dbname="+s.URL("postgres")+"&application_name=standby",
		"--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--pgdata")
}

// fresh is a template data directory. Copying it is ten times faster than initdb. It is
// removed when this process exits.
var fresh = sync.OnceValues(func() (*Server, error) {
	s, err := prepare()
	if err != nil {
		return nil, err
	}

	// Most databases sort text by the rules of a language, as Docker's image does, and the "C" locale
	// would hide any dependence on that. Messages stay in English.
	for _, locale := range [][]string{
		{"--lc-collate=en_US.UTF-8", "--lc-ctype=en_US.UTF-8"},
		{"--locale-provider=icu", "--icu-locale=en-US"},
		nil,
	} {
		err = s.fill(context.Background(), filepath.Join(s.bin, "initdb"),
			append(locale, "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync", "--pgdata")...)
		if err == nil {
			return s, nil
		}
	}
	return nil, errors.Join(err, s.Close())
})

// start creates a server, running the given program to initialize its data directory.
func start(ctx context.Context, opts *Options, program string, args ...string) (*Server, error) {
	s, err := prepare()
	if err != nil {
		return nil, err
	}
	if opts == nil {
		opts = new(Options)
	}

	err = s.fill(ctx, program, args...)
	if err == nil {
		err = s.begin(ctx, opts)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// prepare creates a directory that is removed when this process exits.
func prepare() (*Server, error) {
	bin, err := Find()
	if err != nil {
		return nil, err
	}

	s := &Server{bin: bin}
	s.dir, err = os.MkdirTemp("", "pgtest-")
	if err != nil {
		return nil, err
	}

	s.guard, err = watch(s.dir)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, nil
}

// fill initializes the data directory by running a program with it as the last argument.
func (s *Server) fill(ctx context.Context, program string, args ...string) error {
	if err := chownToServer(s.dir); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, append(args, s.data())...)
	if err := unprivileged(cmd); err != nil {
		return err
	}

	cmd.Dir = s.dir // the server's user may not be allowed to enter ours
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(program), err, out)
	}
	return nil
}

func (s *Server) begin(ctx context.Context, opts *Options) error {
	ports, release, err := javatest.Ports(1)
	if err != nil {
		return err
	}

	s.port = ports[0]
	s.release = release
	conf, err := os.OpenFile(filepath.Join(s.data(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	lines := append([]string{
		"", "listen_addresses = '127.0.0.1'", "port = " + strconv.Itoa(s.port), "unix_socket_directories = '" + s.dir + "'",
	}, opts.Conf...)
	_, err = conf.WriteString(strings.Join(lines, "\n") + "\n")
	if err := errors.Join(err, conf.Close()); err != nil {
		return err
	}
	return s.Start(ctx)
}

func (s *Server) data() string { return filepath.Join(s.dir, "data") }

// URL returns what clients need to connect to a database of the server. It stays the
// same when the server is stopped and started. A fresh server has the database
// "postgres".
func (s *Server) URL(database string) string {
	return fmt.Sprintf("postgres://postgres@%s/%s?sslmode=disable", s.Address(), database)
}

// Address returns the host and port on which the server listens.
func (s *Server) Address() string { return "127.0.0.1:" + strconv.Itoa(s.port) }

// Log returns what the server has written to its log so far.
func (s *Server) Log() string {
	text, err := os.ReadFile(filepath.Join(s.dir, "log"))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Start restarts a stopped server with its existing data, and waits until it accepts connections.
func (s *Server) Start(ctx context.Context) error {
	if s.running != nil {
		return errors.New("start postgres: it is running")
	}
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the server has its own descriptor
	cmd := exec.Command(filepath.Join(s.bin, "postgres"), "-D", s.data())
	cmd.Dir = s.dir
	cmd.Stdout = log
	cmd.Stderr = log
	if err := unprivileged(cmd); err != nil {
		return err
	}

	if err := cmd.Start(); err != nil {
		return err
	}
	p := &process{cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the log has the cause
		close(p.done)
	}()

	s.running = p
	if err := errors.Join(s.guard.started(cmd.Process.Pid), s.awaitReady(ctx, p)); err != nil {
		return errors.Join(fmt.Errorf("start postgres: %w; its log:\n%s", err, s.Log()), s.Stop(Immediate))
	}
	return nil
}

// awaitReady waits until the server's lock file says "ready". A stale lock file has
// another process ID.
func (s *Server) awaitReady(ctx context.Context, p *process) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		text, _ := os.ReadFile(filepath.Join(s.data(), "postmaster.pid")) // there is none at first
		lines := strings.Split(string(text), "\n")
		if len(lines) > 7 && lines[0] == strconv.Itoa(p.cmd.Process.Pid) && strings.TrimSpace(lines[7]) == "ready" {
			return nil
		}

		select {
		case <-p.done:
			return errors.New("it has ended")
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}
