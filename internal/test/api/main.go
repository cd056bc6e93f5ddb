// Command api compares the exported API of the module in the current directory with a baseline, so
// that no change to the API goes unnoticed. make lint runs it.
//
//	go run ./internal/test/api internal/test/api/intentlog.txt          # check
//	go run ./internal/test/api -write internal/test/api/intentlog.txt   # accept the changes
//
// The baseline has one line for each constant, variable, function, type, field and method, like the
// files in Go's own api directory. A line that is removed or changed can break users' programs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

func main() {
	write := flag.Bool("write", false, "replace the baseline instead of checking it")
	dir := flag.String("module", ".", "the module's `directory`")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: api [-write] [-module directory] baseline")
		os.Exit(2)
	}

	if err := run(*dir, flag.Arg(0), *write); err != nil {
		fmt.Fprintln(os.Stderr, "api:", err)
		os.Exit(1)
	}
}

func run(dir, baseline string, write bool) error {
	packages, err := loadPublic(dir)
	if err != nil {
		return err
	}

	var now []string
	for _, pkg := range packages {
		now = append(now, describe(pkg)...)
	}
	slices.Sort(now)
	if write {
		return os.WriteFile(baseline, []byte(strings.Join(now, "\n")+"\n"), 0o644)
	}

	text, err := os.ReadFile(baseline)
	if err != nil {
		return err
	}
	before := strings.Split(strings.TrimSpace(string(text)), "\n")
	changes := missingFrom(now, before, "- ") + missingFrom(before, now, "+ ")
	if changes != "" {
		return errors.New("the API has changed. If that is intended, run make generate, and add a step to CHANGELOG.md if users must act.\n" + changes)
	}
	return nil
}

// missingFrom lists the lines that aren't in set, each after a prefix.
func missingFrom(set, lines []string, prefix string) string {
	var b strings.Builder
	for _, line := range lines {
		if !slices.Contains(set, line) {
			b.WriteString(prefix + line + "\n")
		}
	}
	return b.String()
}

// loadPublic returns the packages of a module that are meant for other modules to import.
func loadPublic(dir string) ([]*types.Package, error) {
	const format = "{{.ImportPath}}\t{{.Name}}\t{{.Export}}"
	cmd := exec.Command("go", "-C", dir, "list", "-export", "-f", format, "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}

	var packages []*types.Package
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if fields[1] == "main" || strings.Contains(fields[0], "/internal/") || strings.Contains(fields[0], "/examples/") {
			continue
		}

		// A package's export data includes everything that it refers to in other packages.
		open := func(string) (io.ReadCloser, error) { return os.Open(fields[2]) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(fields[0])
		if err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

// describe returns one line for each exported name of a package.
func describe(pkg *types.Package) (lines []string) {
	add := func(format string, args ...any) {
		lines = append(lines, path.Base(pkg.Path())+": "+fmt.Sprintf(format, args...))
	}

	for _, name := range pkg.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}

		switch object := pkg.Scope().Lookup(name).(type) {
		case *types.Const:
			add("const %s %s = %s", name, typeText(object.Type()), object.Val().ExactString())
		case *types.Var:
			add("var %s %s", name, typeText(object.Type()))
		case *types.Func:
			add("func %s%s", name, signatureText(object.Type()))
		case *types.TypeName:
			for _, member := range describeType(types.Unalias(object.Type())) {
				add("type %s %s", name, member)
			}
		}
	}
	return lines
}

// describeType returns the kind of a type, followed by its exported fields and methods.
func describeType(t types.Type) (lines []string) {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		lines = append(describeFields(underlying), "struct")
	case *types.Interface:
		lines = append(lines, "interface")
	default:
		lines = append(lines, typeText(underlying))
	}

	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for selection := range types.NewMethodSet(t).Methods() {
		if method := selection.Obj(); method.Exported() {
			lines = append(lines, "method "+method.Name()+signatureText(method.Type()))
		}
	}
	return lines
}

// describeFields returns the exported fields of a struct, including those that are promoted from an
// unexported type.
func describeFields(s *types.Struct) (lines []string) {
	for i := range s.NumFields() {
		field := s.Field(i)
		if field.Exported() {
			lines = append(lines, strings.TrimSpace(fmt.Sprint("field ", field.Name(), " ", typeText(field.Type()), " ", s.Tag(i))))
		} else if embedded, ok := field.Type().Underlying().(*types.Struct); ok && field.Embedded() {
			lines = append(lines, describeFields(embedded)...)
		}
	}
	return lines
}

func typeText(t types.Type) string { return types.TypeString(t, (*types.Package).Name) }

func signatureText(t types.Type) string { return strings.TrimPrefix(typeText(t), "func") }
