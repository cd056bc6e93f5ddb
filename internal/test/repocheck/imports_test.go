package repocheck

import (
	"go/parser"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A program that doesn't keep its log in SQLite shouldn't have to download the driver, which is
// several times as large as all other dependencies together.
//
// It isn't enough that the program doesn't link the driver. For every package that a program
// imports, directly or not, go mod tidy also downloads what the tests of that package import.
func TestSQLiteIsNotDownloaded(t *testing.T) {
	const driver = "modernc.org/sqlite"

	// Package worker is missing because its examples and many of its tests use a SQLite file.
	for _, dir := range []string{
		".", "recovery", "receipt/provider", "receipt/receipttest",
		"store", "store/flussstore", "store/memstore", "store/pgstore", "store/projection",
	} {
		name := path.Join(module, dir)
		linked := importChains{name: name}
		linked.follow(t, name, false)

		downloaded := maps.Clone(linked)
		for _, pkg := range slices.Sorted(maps.Keys(linked)) {
			downloaded.follow(t, pkg, true)
		}

		if chain, ok := downloaded[driver]; ok {
			t.Errorf("everyone who imports %s downloads SQLite; use memstore in the test, or move it to store/sqlitestore:\n%s", name, chain)
		}
	}

	// The search must be able to find the driver, although a build tag can leave it out.
	const sqlitestore = module + "/store/sqlitestore"
	linked := importChains{sqlitestore: sqlitestore}
	linked.follow(t, sqlitestore, false)
	require.Contains(t, linked, driver)
}

// importChains maps the path of a package to a description of the imports that lead to it.
type importChains map[string]string

// follow adds the packages that pkg imports, directly or through other packages of this module. It
// starts from the test files of pkg if tests is set, and from its other files if not.
//
// It parses the files itself because go list applies build constraints, and go mod tidy doesn't.
func (c importChains) follow(t *testing.T, pkg string, tests bool) {
	dir, ok := strings.CutPrefix(pkg, module)
	if !ok {
		return
	}
	names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, names, "%s has no Go files", pkg)

	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") != tests {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
		require.NoError(t, err)

		for _, spec := range f.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			require.NoError(t, err)
			if _, seen := c[imported]; seen {
				continue
			}
			c[imported] = c[pkg] + ", whose " + filepath.Base(name) + " imports\n" + imported
			c.follow(t, imported, false)
		}
	}
}
