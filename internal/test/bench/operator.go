package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// triage measures what an operator does with a log that has many holds, using both intentctl and
// the console.
type triage struct {
	store, log string // what is measured, and its address
	tool       string
	r          *report
}

// operator measures how long an operator waits.
func operator(ctx context.Context, fs *flag.FlagSet, args []string, r *report) (err error) {
	n := fs.Int("holds", 100_000, "requests on hold")
	only := fs.String("store", "", "sqlite or postgres; defaults to both")
	if err := fs.Parse(args); err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "intentlog-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	tool, err := buildTool(ctx, dir)
	if err != nil {
		return err
	}

	server, err := pgtest.Start(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()

	url := server.URL("postgres")
	file := filepath.Join(dir, "intents.db")
	if err := pgstore.Migrate(ctx, url, nil); err != nil {
		return err
	}

	for _, b := range []triage{{"sqlite", file, tool, r}, {"postgres", url, tool, r}} {
		if *only != "" && *only != b.store {
			continue
		}
		if err := b.run(ctx, *n); err != nil {
			return fmt.Errorf("%s: %w", b.store, err)
		}
	}
	return nil
}

// buildTool builds intentctl into dir, and returns its path.
func buildTool(ctx context.Context, dir string) (string, error) {
	tool := filepath.Join(dir, "intentctl")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", tool, "github.com/intentlog/intentlog/cmd/intentctl").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return tool, nil
}

// cost is what one command or page takes.
type cost struct {
	Store string  `json:"store"`
	Work  string  `json:"work"`
	MS    float64 `json:"ms"`
	First float64 `json:"first_ms,omitempty"` // until a page starts to show
	MB    float64 `json:"mb"`                 // peak resident size of intentctl, on Linux
}

func (b *triage) run(ctx context.Context, n int) error {
	log, err := openLog(ctx, b.log)
	if err == nil {
		err = errors.Join(holds.Fill(ctx, log, n), log.Close())
	}
	if err != nil {
		return err
	}

	const confirm = "confirm --by ada --why statement"
	bulk := []string{confirm}
	for i := range min(8000, n/5) {
		bulk = append(bulk, fmt.Sprint("invoice-", 5*i))
	}

	for _, w := range []struct {
		work   string
		rounds int
		what   string // the arguments of a command, or the path of a page
	}{
		{"list", 5, "list"},
		{"trace", 5, "trace notice-1"},
		{"page", 5, "/"},
		{"page_group", 5, "/list?target=bank&reason=unsafe_retry&auto=false"},
		{"page_age", 5, "/list?older=1h"},
		{"page_id", 5, "/list?job=20817"},
		// These three read every job.
		{"search", 1, "/find?text=ferrand"},
		{"largest", 1, "/list?order=amount"},
		{"export", 1, "/export?as=csv"},
		{"decide", 1, confirm + " notice-1"},
		{"bulk8000", 1, strings.Join(bulk, " ")},
		{"page_decisions", 5, "/find?decided=72h"},
	} {
		var times, firsts []float64
		peak := 0.0
		for range w.rounds {
			var c cost
			if strings.HasPrefix(w.what, "/") {
				c, err = b.page(ctx, w.what)
			} else {
				err = child(ctx, &c, append([]string{"operator-one", b.tool, "--log", b.log}, strings.Fields(w.what)...)...)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", w.work, err)
			}
			times = append(times, c.MS)
			firsts = append(firsts, c.First)
			peak = max(peak, c.MB)
		}
		c := cost{b.store, w.work, median(times), median(firsts), math.Round(peak)}
		b.r.print(c, "%-9s %-15s %8.1f ms %4.0f MB", c.Store, c.Work, c.MS, c.MB)
	}
	return nil
}

// page requests a console page from a new intentctl serve.
func (b *triage) page(ctx context.Context, path string) (c cost, err error) {
	cmd := exec.CommandContext(ctx, b.tool, "--log", b.log, "serve", "--by", "ada")
	out, err := cmd.StdoutPipe()
	err = cmp.Or(err, cmd.Start())
	if err != nil {
		return c, err
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()

	var signIn string
	if _, err := fmt.Fscanln(out, &signIn); err != nil {
		return c, err
	}

	base, _, _ := strings.Cut(signIn, "/?")
	jar, _ := cookiejar.New(nil) // it never fails
	for _, url := range []string{signIn, base + path} {
		begun := time.Now()
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return c, err
		}

		res, err := (&http.Client{Jar: jar}).Do(req)
		if err != nil {
			return c, err
		}

		c.First = ms(begun)
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		c.MS = ms(begun)
		if err != nil || res.StatusCode != http.StatusOK || bytes.Contains(body, []byte(`role="alert"`)) {
			return c, errors.Join(err, fmt.Errorf("%s: %.2000s", res.Status, body))
		}
	}
	c.MB = peakMBOf(strconv.Itoa(cmd.Process.Pid))
	return c, nil
}

// operatorOne runs a command and prints its cost. It is a small process of its own, because
// Linux counts the parent's memory toward the peak of a child.
func operatorOne(ctx context.Context, _ *flag.FlagSet, args []string, r *report) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	begun := time.Now()
	out, err := cmd.CombinedOutput()
	c := cost{MS: ms(begun)}
	if code := cmd.ProcessState.ExitCode(); code != 0 && code != 3 { // 3: requests are on hold
		return fmt.Errorf("%w: %s", err, out)
	}
	c.MB = resourceUsage(cmd.ProcessState, "Maxrss") / 1024
	return json.NewEncoder(r.out).Encode(c)
}

// resourceUsage returns a field of a finished process's syscall.Rusage on Linux, and otherwise zero.
func resourceUsage(state *os.ProcessState, field string) float64 {
	if runtime.GOOS != "linux" { // not every system has the field
		return 0
	}
	return float64(reflect.ValueOf(state.SysUsage()).Elem().FieldByName(field).Int())
}

func ms(begun time.Time) float64 { return float64(time.Since(begun).Microseconds()) / 1000 }
