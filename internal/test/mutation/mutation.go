package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mutation is a deliberate bug in the library, together with the test that must catch it.
//
//	what: a bare 404 counts as an absence
//	in: receipt
//	test: ./receipt ^TestProtocolLookup$
//	--- old
//	lines as they stand, once, in the package
//	+++ new
//	lines in their place
//
// A mutation may have several pairs of old and new lines, and extra flags for the test run in which
// it is active. The lines must be inside a function body. The next "what" starts the next mutation.
type mutation struct {
	what  string
	dir   string // the package that is changed, in the module; "." for the root
	pkg   string // of the test, as the go command takes it
	test  string // a pattern for -run
	flags []string
	edits [][2]string
}

// load reads all mutations of the module at root.
func load(root string) (mutations []mutation, err error) {
	names, err := filepath.Glob(filepath.Join(root, "internal", "test", "mutation", "testdata", "*.txt"))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		some, err := parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, p := range some {
			if slices.ContainsFunc(mutations, func(other mutation) bool { return other.what == p.what }) {
				return nil, fmt.Errorf("%s: two mutations are described as %q", name, p.what)
			}
			mutations = append(mutations, p)
		}
	}
	return mutations, nil
}

func parse(text string) (mutations []mutation, err error) {
	var p *mutation
	var part *string // what lines are added to
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch {
		case strings.HasPrefix(line, "what: "):
			mutations = append(mutations, mutation{what: value})
			p = &mutations[len(mutations)-1]
			part = nil
		case p == nil:
			return nil, fmt.Errorf("a file begins with %q", line)
		case key == "--- old":
			p.edits = append(p.edits, [2]string{})
			part = &p.edits[len(p.edits)-1][0]
		case key == "+++ new" && part != nil:
			part = &p.edits[len(p.edits)-1][1]
		case part != nil:
			*part += line
		case key == "in":
			p.dir = value
		case key == "test":
			if part := strings.Fields(value); len(part) > 1 {
				p.pkg = part[0]
				p.test = part[1]
				p.flags = part[2:]
			}
		case key != "":
			return nil, fmt.Errorf("unknown line %q", line)
		}
	}
	for _, p := range mutations {
		if p.dir == "" || p.test == "" || len(p.edits) == 0 {
			return nil, fmt.Errorf("%s: incomplete", p.what)
		}
	}
	return mutations, nil
}

// apply returns the mutated files by path. It searches the whole package for the old
// lines, because code moves between files.
func (p *mutation) apply(root string) (map[string]string, error) {
	names, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(p.dir), "*.go"))
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") })

	changed := map[string]string{}
	for _, e := range p.edits {
		old := strings.TrimRight(e[0], "\n")
		count := 0
		for _, name := range names {
			text, ok := changed[name]
			if !ok {
				b, err := os.ReadFile(name)
				if err != nil {
					return nil, err
				}
				text = string(b)
			}
			if n := strings.Count(text, old); n > 0 {
				count += n
				changed[name] = strings.Replace(text, old, strings.TrimRight(e[1], "\n"), 1)
			}
		}
		if count != 1 || old == "" {
			return nil, errors.New("these lines occur " + fmt.Sprint(count) + " times in " + p.dir + ", want once:\n" + old)
		}
	}
	return changed, nil
}
