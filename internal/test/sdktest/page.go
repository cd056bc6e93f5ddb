package main

import (
	"embed"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"strings"
	"text/tabwriter"
)

func printTable(w io.Writer, rows []row) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "client\tscenario\tkeys\tsends\teffects\tok\t")
	for _, r := range rows {
		fmt.Fprintf(t, "%s\t%s\t%t\t%d\t%d\t%t\t%s\n", r.Client, r.Scenario, r.Keys, r.Sends, r.Effects, r.OK, r.Seen)
	}
	t.Flush()
}

//go:embed *.go
var sources embed.FS

// writePage replaces the table of a Markdown page, and the set-ups behind it.
func writePage(file string, rows []row) error {
	old, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	intro, _, _ := strings.Cut(string(old), "| client |")
	var b strings.Builder
	b.WriteString(intro)
	b.WriteString("| client |")
	for _, s := range scenarios {
		b.WriteString(" " + s.name + " |")
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(scenarios)) + "\n")
	for _, c := range clients() {
		fmt.Fprintf(&b, "| %s |", c.name)
		for _, s := range scenarios {
			var cell []string
			for _, r := range rows {
				if r.Client == c.name && r.Scenario == s.name {
					text := fmt.Sprintf("%d→%d", r.Sends, r.Effects)
					if !r.OK {
						text = "**" + text + "**"
					}
					cell = append(cell, text)
				}
			}
			fmt.Fprintf(&b, " %s |", strings.Join(cell, ", "))
		}
		b.WriteString("\n")
	}
	modules, err := tested()
	if err != nil {
		return err
	}
	b.WriteString("\n## Tested versions\n\n```text\n" + modules + "```\n")
	b.WriteString("\n## How they are set up\n\n`w` is the worker; the service is one of its targets.\n")
	shown := map[string]bool{"": true}
	for _, c := range clients() {
		if shown[c.setup] {
			continue
		}
		shown[c.setup] = true
		code, err := source(c.setup)
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "\n%s:\n\n```go\n%s\n```\n", c.name, code)
	}
	for _, f := range []struct{ says, name string }{
		{"A custom contract, for requests that choose the ID of what they create", "calendarContract"},
		{"A request that an AWS SDK has signed is sent unchanged. A recovery needs this as the target's `Auth`", "sigV4"},
	} {
		code, err := source(f.name)
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "\n%s:\n\n```go\n%s\n```\n", f.says, code)
	}
	return os.WriteFile(file, []byte(b.String()), 0o644)
}

// tested returns the modules that go.mod requires by itself, with their versions.
func tested() (modules string, err error) {
	text, err := os.ReadFile("go.mod")
	_, list, _ := strings.Cut(string(text), "require (\n")
	list, _, _ = strings.Cut(list, ")")
	for line := range strings.Lines(list) {
		if !strings.Contains(line, "intentlog") {
			modules += strings.TrimSpace(line) + "\n"
		}
	}
	return modules, err
}

// source returns a function of this program as it is written.
func source(name string) (string, error) {
	files, err := sources.ReadDir(".")
	if err != nil {
		return "", err
	}
	for _, f := range files {
		text, err := sources.ReadFile(f.Name())
		if err != nil {
			return "", err
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, f.Name(), text, parser.ParseComments)
		if err != nil {
			return "", err
		}
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.Name == name {
				from := fn.Pos()
				if fn.Doc != nil {
					from = fn.Doc.Pos()
				}
				return string(text[set.Position(from).Offset:set.Position(fn.End()).Offset]), nil
			}
		}
	}
	return "", fmt.Errorf("no function %s", name)
}
