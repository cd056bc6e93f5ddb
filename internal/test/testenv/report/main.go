// Command report reads the output of go test -json and prints it as plain go test would. It adds a
// last line that says how many tests were skipped because the machine lacks something, and how to
// run them:
//
//	go test -json ./... | go run ./internal/test/testenv/report
//
// Its exit status is 1 if a test failed.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

func main() {
	ok, err := run(os.Stdin, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
	}
	if !ok || err != nil {
		os.Exit(1)
	}
}

// event is what go test -json prints on a line; see go doc test2json.
type event struct {
	Action, Package, Test, Output string
}

// message matches the first line of a message that a test has logged.
var message = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// want is a feature that the machine lacks.
type want struct {
	tests    int
	reason   string
	packages map[string]bool
}

func run(in io.Reader, out io.Writer) (ok bool, err error) {
	ok = true
	output := map[string]string{}    // by package: its output, until it ends
	logged := map[[2]string]string{} // by package and test: its last message, which says why if it is skipped
	wants := map[string]*want{}
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadString('\n')
		if err == io.EOF && line == "" {
			break
		}
		if err != nil && err != io.EOF {
			return false, err
		}
		var e event
		if json.Unmarshal([]byte(line), &e) != nil {
			fmt.Fprint(out, line) // of the go command itself
			continue
		}
		test := [2]string{e.Package, e.Test}
		switch {
		case e.Action == "output" || e.Action == "build-output":
			output[e.Package] += e.Output
			if m := message.FindStringSubmatch(e.Output); m != nil {
				logged[test] = m[1]
			}
		case e.Action == "skip" && e.Test != "":
			if rest, found := strings.CutPrefix(logged[test], testenv.Missing); found {
				note(wants, e.Package, rest)
			}
		case e.Action == "build-fail":
			ok = false
		case e.Test != "":
		case e.Action == "fail":
			ok = false
			fmt.Fprint(out, output[""], output[e.Package])
			delete(output, "")
			delete(output, e.Package)
		case e.Action == "pass" || e.Action == "skip":
			fmt.Fprint(out, lastLine(output[e.Package]))
			delete(output, e.Package)
		}
	}
	if len(wants) > 0 {
		fmt.Fprintln(out, summary(wants))
	}
	return ok, nil
}

func note(wants map[string]*want, pkg, text string) {
	name, reason, _ := strings.Cut(text, ": ")
	w := wants[name]
	if w == nil {
		w = &want{reason: reason, packages: map[string]bool{}}
		wants[name] = w
	}
	w.tests++
	w.packages[pkg] = true
}

func lastLine(text string) string {
	text = strings.TrimSuffix(text, "\n")
	return text[strings.LastIndex(text, "\n")+1:] + "\n"
}

// summary is one line, however many features are missing.
func summary(wants map[string]*want) string {
	names := slices.Sorted(maps.Keys(wants))
	packages := map[string]bool{}
	var missing []string
	for _, name := range names {
		w := wants[name]
		maps.Copy(packages, w.packages)
		missing = append(missing, fmt.Sprintf("%d for lack of %s (%s)", w.tests, name, w.reason))
	}
	return fmt.Sprintf("skipped tests: %s; this runs them or fails: %s=%s go test %s", strings.Join(missing, ", "),
		testenv.Variable, strings.Join(names, ","), strings.Join(slices.Sorted(maps.Keys(packages)), " "))
}
