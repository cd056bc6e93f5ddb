// Command crossvet is go vet for packages whose dependencies take minutes to compile: those for
// other platforms, and the tests of SDKs. It reads only the declarations of the dependencies,
// from their sources.
//
//	go -C internal/test/crossvet build -o "$PWD/crossvet"
//	GOOS=windows ./crossvet    # checks ./... and its tests
//
// Unlike go vet, it doesn't check that the dependencies themselves compile, and can't tell that
// one of their functions wraps fmt.Printf.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	dir, err := os.Getwd()
	if err == nil {
		err = run(dir, os.Stderr)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "crossvet:", err)
		os.Exit(1)
	}
}

// run checks the packages in and below dir, and prints what it finds.
func run(dir string, out io.Writer) error {
	own := func(file string) bool { return strings.HasPrefix(file, dir+string(os.PathSeparator)) }
	roots, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax | packages.NeedModule, Dir: dir, Tests: true,
		ParseFile: func(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
			if own(name) {
				return parser.ParseFile(fset, name, src, parser.AllErrors|parser.ParseComments)
			}
			return declarations(fset, name, src)
		},
	}, "./...")
	if err != nil {
		return err
	}
	var errs []error
	for p := range packages.Postorder(roots) {
		for _, e := range p.Errors {
			// Without their bodies, dependencies have type errors such as unused imports.
			if e.Kind != packages.TypeError || own(e.Pos) {
				errs = append(errs, e)
			}
		}
		p.Errors, p.TypeErrors, p.IllTyped = nil, nil, false
		if !slices.ContainsFunc(p.GoFiles, own) {
			p.Syntax = nil // declarations tell the analyzers nothing that the types don't
		}
	}
	if len(roots) == 0 {
		errs = append(errs, errors.New("no packages"))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	graph, err := checker.Analyze(vet.Suite, roots, nil)
	if err != nil {
		return err
	}
	for action := range graph.All() {
		if action.Err != nil || action.IsRoot && len(action.Diagnostics) > 0 {
			return errors.Join(errors.New("the check failed"), graph.PrintText(out, -1))
		}
	}
	return nil
}

// declarations parses a file without the bodies of its functions.
func declarations(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, decl := range file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok {
			fn.Body = nil
		}
	}
	return file, nil
}
