// Command mutation shows that the tests can fail. It applies known bugs to the library,
// one at a time, and runs the test that must catch each.
//
//	go run ./internal/test/mutation             # all, about ten minutes
//	go run ./internal/test/mutation -run 404    # those whose description matches
//	go run ./internal/test/mutation -v          # also how each test fails
//
// The mutations are in testdata. They reach the compiler as an overlay, so the sources
// don't change, and an environment variable activates one of them. A mutation is caught
// if its test passes without it and fails with it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutation:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("mutation", flag.ContinueOnError)
	only := flags.String("run", "", "only the mutations whose description matches this `pattern`")
	verbose := flags.Bool("v", false, "print how each test fails")
	if err := flags.Parse(args); err != nil {
		return err
	}
	match, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return fmt.Errorf("find the module: %w", err)
	}
	tmp, err := os.MkdirTemp("", "mutation")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	b := &runner{root: strings.TrimSpace(string(root)), tmp: tmp, built: map[string]string{}, clean: map[string]bool{}}
	mutations, err := load(b.root)
	if err != nil {
		return err
	}
	mutations = slices.DeleteFunc(mutations, func(p mutation) bool { return !match.MatchString(p.what) })
	if err := b.writeOverlay(mutations); err != nil {
		return err
	}
	caught := 0
	all := 0
	for _, p := range mutations {
		start := time.Now()
		failure, err := b.check(ctx, &p)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		word := "caught"
		switch {
		case errors.Is(err, errSkips):
			word = "skipped"
		case err != nil:
			word = "MISSED"
			all++
		default:
			caught = caught + 1
			all = all + 1
		}
		fmt.Fprintf(out, "%-7s %4.1f s  %s (%s %s)\n", word, time.Since(start).Seconds(), p.what, p.pkg, p.test)
		if err != nil {
			fmt.Fprintf(out, "        %v\n", err)
		} else if *verbose {
			fmt.Fprintln(out, failure)
		}
	}
	fmt.Fprintf(out, "%d of %d caught\n", caught, all)
	if caught != all || all == 0 {
		return errors.New("not every mutation was caught")
	}
	return nil
}

// errSkips reports that the machine lacks what the test needs.
var errSkips = errors.New("the test skips on this machine")

// runner runs tests with mutations.
type runner struct {
	root, tmp string
	built     map[string]string // test binaries, by package
	clean     map[string]bool   // the tests that pass without a mutation
}

// writeOverlay writes the files that the compiler uses instead of the sources.
func (b *runner) writeOverlay(mutations []mutation) error {
	woven, err := weave(b.root, mutations)
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for name, text := range woven {
		replace[name] = filepath.Join(b.tmp, fmt.Sprintf("%d-%s", len(replace), filepath.Base(name)))
		if err := os.WriteFile(replace[name], []byte(text), 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.tmp, "overlay.json"), overlay, 0o600)
}

// build compiles the tests of a package, unless it has done so before.
func (b *runner) build(ctx context.Context, pkg string) error {
	if b.built[pkg] != "" {
		return nil
	}
	binary := filepath.Join(b.tmp, fmt.Sprintf("%d.test.exe", len(b.built)))
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", binary, "-vet=off", "-ldflags=-w", "-overlay", filepath.Join(b.tmp, "overlay.json"), pkg)
	cmd.Dir = b.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("the test doesn't compile: %w\n%s", err, tail(string(out)))
	}
	b.built[pkg] = binary
	return nil
}

// check runs a mutation's test. If the test catches the mutation, check returns the test's output,
// and otherwise an error.
func (b *runner) check(ctx context.Context, p *mutation) (failure string, _ error) {
	if err := b.build(ctx, p.pkg); err != nil {
		return "", err
	}
	if name := p.pkg + " " + p.test; !b.clean[name] {
		switch text, err := b.test(ctx, p, ""); {
		case err != nil:
			return "", fmt.Errorf("the test fails without the mutation: %w\n%s", err, tail(text))
		case strings.Contains("\n"+text, "\n--- SKIP: "):
			return "", errSkips
		case !strings.Contains(text, "--- PASS: "):
			return "", errors.New("there is no such test")
		}
		b.clean[name] = true
	}
	text, err := b.test(ctx, p, p.what, p.flags...)
	switch {
	case err == nil:
		return "", errors.New("the test passes with the mutation")
	case strings.Contains(text, "panic: test timed out"): // a busy machine would catch every mutation
		return "", errors.New("the test timed out, which proves nothing")
	case !strings.Contains(text, "--- FAIL: ") && !strings.Contains(text, "panic: "):
		return "", fmt.Errorf("the test did not run, which proves nothing: %w\n%s", err, tail(text))
	}
	return text, nil
}

// test runs the test of p with the mutation that has the given description, or with none.
func (b *runner) test(ctx context.Context, p *mutation, what string, args ...string) (string, error) {
	args = append([]string{"-test.failfast", "-test.timeout=3m", "-test.v", "-test.run=" + p.test}, args...)
	cmd := exec.CommandContext(ctx, b.built[p.pkg], args...)
	cmd.Dir = filepath.Join(b.root, p.pkg)
	cmd.Env = append(cmd.Environ(), variable+"="+what, testenv.Variable+"="+os.Getenv(testenv.Variable)+","+string(testenv.Time))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// tail is the end of a test's output.
func tail(text string) string { return text[max(0, len(text)-2000):] }
