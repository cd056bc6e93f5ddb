package pgtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// Bouncer runs PgBouncer in transaction mode in front of the server until the test ends, and lets
// the named users log in. The result is used like [Server.URL]. If PgBouncer isn't installed,
// package testenv skips or fails the test.
func (s *Server) Bouncer(tb testing.TB, users ...string) string {
	tb.Helper()
	return s.BouncerWith(tb, "", users...)
}

// BouncerWith is like [Server.Bouncer], but adds lines to PgBouncer's settings. They override the
// others.
func (s *Server) BouncerWith(tb testing.TB, settings string, users ...string) string {
	tb.Helper()
	program := "pgbouncer"
	testenv.Feature(tb, testenv.Postgres, func() error {
		if _, err := exec.LookPath(program); err == nil {
			return nil
		}
		program = "/usr/sbin/pgbouncer" // often not in PATH
		_, err := exec.LookPath(program)
		return err
	})

	if err := s.bounce(tb, program, settings, users); err != nil {
		tb.Fatal(err)
	}
	return strings.Replace(s.URL("postgres"), s.Address(), s.bouncer, 1)
}

// MoveBouncer points the server's PgBouncer at another server, while its clients stay connected.
// The user postgres must be allowed to log in.
func (s *Server) MoveBouncer(tb testing.TB, to *Server) {
	tb.Helper()
	config := filepath.Join(s.dir, "pgbouncer.ini")
	text, err := os.ReadFile(config)
	if err != nil {
		tb.Fatal(err)
	}
	text = regexp.MustCompile(`port=\d+`).ReplaceAll(text, fmt.Appendf(nil, "port=%d", to.port))
	if err := os.WriteFile(config, text, 0o644); err != nil {
		tb.Fatal(err)
	}

	console := strings.Replace(s.URL("pgbouncer"), s.Address(), s.bouncer, 1)
	out, err := exec.CommandContext(tb.Context(), filepath.Join(s.bin, "psql"), "-c", "RELOAD", "-c", "WAIT_CLOSE", console).CombinedOutput()
	if err != nil {
		tb.Fatalf("%v: %s", err, out)
	}
}

func (s *Server) bounce(tb testing.TB, program, settings string, users []string) error {
	ports, release, err := javatest.Ports(1)
	if err != nil {
		return err
	}

	tb.Cleanup(release)
	s.bouncer = "127.0.0.1:" + strconv.Itoa(ports[0])
	var list strings.Builder
	for _, u := range users {
		fmt.Fprintf(&list, "%q \"\"\n", u)
	}

	usersFile := filepath.Join(s.dir, "users.txt")
	config := filepath.Join(s.dir, "pgbouncer.ini")
	if err := os.WriteFile(usersFile, []byte(list.String()), 0o644); err != nil {
		return err
	}
	if err := os.WriteFile(config, fmt.Appendf(nil, `[databases]
* = host=127.0.0.1 port=%d
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
admin_users = postgres
server_login_retry = 1
auth_file = %s
pool_mode = transaction
default_pool_size = 3
%s
`, s.port, ports[0], usersFile, settings), 0o644); err != nil {
		return err
	}

	var log strings.Builder
	cmd := exec.CommandContext(tb.Context(), program, config) // killed before the cleanups of the test
	cmd.Dir = s.dir
	cmd.Stdout = &log
	cmd.Stderr = &log
	if err := unprivileged(cmd); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it is killed
		close(done)
	}()

	tb.Cleanup(func() { <-done })
	for {
		if c, err := net.Dial("tcp", s.bouncer); err == nil {
			return c.Close()
		}

		select {
		case <-done:
			return fmt.Errorf("pgbouncer has ended: %s", log.String())
		case <-time.After(10 * time.Millisecond):
		}
	}
}
