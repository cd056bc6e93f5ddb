package javatest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Command describes one JVM.
type Command struct {
	// Name identifies the JVM in errors.
	Name string
	// ClassPath is the argument of java -cp. Class is the main class, or the path of a Java source
	// file.
	ClassPath, Class string
	// JVMArgs precede the class, as in -Xmx512m. Args follow it.
	JVMArgs, Args []string
	// Env lists additional environment variables, as name=value.
	Env []string
	// Log is the file that standard output and standard error are appended to, so a restarted
	// server keeps its earlier output. Its directory must exist.
	Log string
}

// Process is a JVM that has been started. It is safe for concurrent use.
type Process struct {
	name string
	log  string
	pid  int
	done chan struct{}
	err  error // of the process, valid after done is closed
	cmd  *exec.Cmd
}

// Start starts a JVM in its own process group, and returns immediately. The caller must call Stop
// or Kill.
func Start(c Command) (*Process, error) {
	cmd, err := c.build(context.Background())
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	defer log.Close() // the JVM has its own descriptor
	cmd.Stdout = log
	cmd.Stderr = log
	if err := startBound(cmd); err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	p := &Process{name: c.Name, log: c.Log, pid: cmd.Process.Pid, done: make(chan struct{}), cmd: cmd}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// Run runs a JVM until it exits or ctx ends, and returns its standard output. If the exit code
// isn't zero, Run also returns an error that wraps *exec.ExitError and includes the end of standard
// error. Command.Log is ignored.
func Run(ctx context.Context, c Command) ([]byte, error) {
	cmd, err := c.build(ctx)
	if err != nil {
		return nil, err
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := startBound(cmd); err != nil {
		return nil, fmt.Errorf("run %s: %w", c.Name, err)
	}
	if err := cmd.Wait(); err != nil {
		return stdout.Bytes(), fmt.Errorf("run %s: %w: %s", c.Name, err, tail(stderr.Bytes(), 20))
	}
	return stdout.Bytes(), nil
}

func (c Command) build(ctx context.Context) (*exec.Cmd, error) {
	java, err := Java()
	if err != nil {
		return nil, err
	}
	args := append([]string{}, c.JVMArgs...)
	if c.ClassPath != "" {
		args = append(args, "-cp", c.ClassPath)
	}
	args = append(args, c.Class)
	cmd := exec.CommandContext(ctx, java, append(args, c.Args...)...)
	cmd.Env = append(os.Environ(), c.Env...)
	cmd.Cancel = func() error { return killGroup(cmd.Process) }
	return cmd, nil
}

// Pid returns the process id, which is also the id of its process group.
func (p *Process) Pid() int { return p.pid }

// Running reports whether the JVM is still running.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Kill sends SIGKILL to a running JVM and waits until it has exited.
func (p *Process) Kill() {
	if p.Running() {
		_ = killGroup(p.cmd.Process) // fails only if it has just exited
	}
	<-p.done
}

// stopGrace limits a graceful shutdown. Fluss servers take up to 5 s.
const stopGrace = 15 * time.Second

// Stop sends SIGTERM and waits until the JVM has exited. It kills the JVM after 15
// seconds, or when ctx ends.
func (p *Process) Stop(ctx context.Context) {
	if p.Running() {
		_ = terminate(p.cmd.Process) // fails only if it has just exited
	}
	ctx, cancel := context.WithTimeout(ctx, stopGrace)
	defer cancel()
	select {
	case <-p.done:
	case <-ctx.Done():
		p.Kill()
	}
}

// Log returns the contents of the log file, including the output of earlier JVMs that used it.
func (p *Process) Log() ([]byte, error) { return os.ReadFile(p.log) }

// ErrEnded reports that a JVM exited while the caller was waiting for it to do something.
var ErrEnded = errors.New("the JVM has ended")

// WaitLog waits for a log line that contains text, at or after the byte offset from, and returns
// it. If the JVM exits first, the error wraps [ErrEnded] and includes the end of the log.
func (p *Process) WaitLog(ctx context.Context, from int64, text string) (string, error) {
	var line string
	err := p.Await(ctx, fmt.Sprintf("log line with %q", text), func(context.Context) error {
		log, err := p.Log()
		if err != nil {
			return err
		}
		log = log[min(from, int64(len(log))):]
		at := bytes.Index(log, []byte(text))
		if at < 0 {
			return errors.New("not written yet")
		}
		begin := bytes.LastIndexByte(log[:at], '\n') + 1
		length := bytes.IndexByte(log[at:], '\n')
		if length < 0 {
			return errors.New("half written")
		}
		line = string(log[begin : at+length])
		return nil
	})
	return line, err
}

// WaitPort waits until the address accepts TCP connections. It fails like [Process.WaitLog].
func (p *Process) WaitPort(ctx context.Context, address string) error {
	var d net.Dialer
	return p.Await(ctx, "port "+address, func(ctx context.Context) error {
		conn, err := d.DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// Await calls ready every few milliseconds until it returns nil. If the JVM exits or ctx ends
// first, Await returns an error that includes what, the last error from ready, and the end of the
// log.
func (p *Process) Await(ctx context.Context, what string, ready func(context.Context) error) error {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-p.done:
			return p.wrap(what, fmt.Errorf("%w (%w)", ErrEnded, errors.Join(p.err, err)))
		case <-ctx.Done():
			return p.wrap(what, fmt.Errorf("%w (%w)", context.Cause(ctx), err))
		case <-tick.C:
		}
	}
}

func (p *Process) wrap(what string, err error) error {
	return fmt.Errorf("%s: wait for %s: %w\nend of %s:\n%s", p.name, what, err, filepath.Base(p.log), indent(p.LogTail(40)))
}

// LogTail returns the last n lines of the log.
func (p *Process) LogTail(n int) string {
	log, err := p.Log()
	if err != nil {
		return err.Error()
	}
	return tail(log, n)
}

func indent(text string) string { return "\t" + strings.ReplaceAll(text, "\n", "\n\t") }
