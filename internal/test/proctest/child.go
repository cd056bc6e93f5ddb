package proctest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// Child is a supervised process. It is not safe for concurrent use.
type Child struct {
	cmd    *exec.Cmd
	exited chan struct{} // closed once the process is reaped
	stderr tail
}

// ErrEnded reports that a child exited before the awaited event.
var ErrEnded = errors.New("the process has ended")

// Start runs a program with a minimal environment plus env. It disables the race
// detector's one-second sleep at exit.
func Start(env []string, program string, args ...string) (*Child, error) {
	c := &Child{cmd: exec.Command(program, args...), exited: make(chan struct{})}
	c.cmd.Env = append([]string{"GORACE=atexit_sleep_ms=0"}, env...)
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "SYSTEMROOT", "GOCOVERDIR", "INTENTLOG_MUTATION"} {
		if value, set := os.LookupEnv(name); set {
			c.cmd.Env = append(c.cmd.Env, name+"="+value)
		}
	}
	c.cmd.Stderr = &c.stderr
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	go func() {
		_ = c.cmd.Wait() // ProcessState has the result
		close(c.exited)
	}()
	return c, nil
}

// Reached waits until the child is blocked at the barrier.
func (c *Child) Reached(ctx context.Context, b *Barrier) error {
	select {
	case <-b.reached:
		return nil
	case <-c.exited:
		return fmt.Errorf("%w: %s%s", ErrEnded, c.cmd.ProcessState, c.stderrSuffix())
	case <-ctx.Done():
		return fmt.Errorf("waiting for a process: %w%s", ctx.Err(), c.stderrSuffix())
	}
}

// Kill kills the process and returns once it is dead. It is an error if the process
// died of anything else.
func (c *Child) Kill() error {
	if err := c.cmd.Process.Kill(); err != nil {
		return fmt.Errorf("kill: %w%s", err, c.stderrSuffix())
	}
	<-c.exited
	if !killed(c.cmd.ProcessState) {
		return fmt.Errorf("kill: the process had already exited: %s%s", c.cmd.ProcessState, c.stderrSuffix())
	}
	return nil
}

// Signal sends a signal, such as SIGTERM, and doesn't wait for its effect.
func (c *Child) Signal(s os.Signal) error {
	if err := c.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("signal: %w%s", err, c.stderrSuffix())
	}
	return nil
}

// Exited waits for the process to exit. It returns the exit status and the end of the
// standard error output.
func (c *Child) Exited(ctx context.Context) (status int, stderr string, err error) {
	select {
	case <-c.exited:
	case <-ctx.Done():
		return 0, "", fmt.Errorf("waiting for the end of a process: %w%s", ctx.Err(), c.stderrSuffix())
	}
	if !c.cmd.ProcessState.Exited() {
		return 0, "", fmt.Errorf("%w: %s%s", ErrEnded, c.cmd.ProcessState, c.stderrSuffix())
	}
	return c.cmd.ProcessState.ExitCode(), c.stderr.String(), nil
}

// Stderr returns the end of what the process has written to its standard error so far.
func (c *Child) Stderr() string { return c.stderr.String() }

// Close kills the process if it is running, and waits for it to exit.
func (c *Child) Close() {
	_ = c.cmd.Process.Kill() // an error means that it is gone
	<-c.exited
}

// stderrSuffix formats the standard error output for an error message.
func (c *Child) stderrSuffix() string {
	if text := c.stderr.String(); text != "" {
		return "; it wrote: " + text
	}
	return ""
}

// tail keeps the end of what the child writes to its standard error.
type tail struct {
	mu   sync.Mutex
	text []byte
}

const tailSize = 4 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	if over := len(t.text) - tailSize; over > 0 {
		t.text = append([]byte(nil), t.text[over:]...)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(string(t.text))
}
