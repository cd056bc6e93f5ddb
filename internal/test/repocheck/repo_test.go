package repocheck

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/intentlog/intentlog"

// root is the repository's folder, seen from this package.
const root = "../../.."

// pkg is the output of go list for one package.
type pkg struct {
	ImportPath   string
	Dir          string
	Name         string
	Doc          string
	GoFiles      []string
	Imports      []string
	Deps         []string
	TestGoFiles  []string
	XTestGoFiles []string
}

var goList = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("go", "list", "-e", "-json=ImportPath,Dir,Name,Doc,GoFiles,Imports,Deps,TestGoFiles,XTestGoFiles", "./...")
	cmd.Dir = root
	return cmd.Output()
})

func packages(t *testing.T) []pkg {
	t.Helper()
	out, err := goList()
	require.NoError(t, err)
	var all []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	require.NotEmpty(t, all)
	return all
}

// short is an import path inside the module: "" for the root package.
func (p pkg) short() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
}

func (p pkg) public() bool {
	return p.Name != "main" && !strings.HasPrefix(p.short(), "internal/")
}

func TestDocComments(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) == 0 {
			continue // tests only
		}
		if p.Doc == "" {
			t.Errorf("%s: package comment is missing", p.ImportPath)
		}
		if !p.public() {
			continue
		}
		for _, name := range undocumented(t, p) {
			t.Errorf("%s.%s: doc comment is missing", p.ImportPath, name)
		}
	}
}

// undocumented lists the exported functions, types, methods and values of a
// package that have no comment. A comment on a group counts for its members.
func undocumented(t *testing.T, p pkg) (names []string) {
	fset := token.NewFileSet()
	var files []*ast.File
	for _, f := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, f), nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}
	d, err := doc.NewFromFiles(fset, files, p.ImportPath)
	require.NoError(t, err)
	funcs := func(prefix string, list []*doc.Func) {
		for _, f := range list {
			if f.Doc == "" && !conventional(f.Name) {
				names = append(names, prefix+f.Name)
			}
		}
	}
	values := func(list []*doc.Value) {
		for _, v := range list {
			if v.Doc == "" {
				for _, spec := range v.Decl.Specs {
					if vs := spec.(*ast.ValueSpec); vs.Doc == nil && vs.Comment == nil && ast.IsExported(vs.Names[0].Name) {
						names = append(names, vs.Names[0].Name)
					}
				}
			}
		}
	}
	funcs("", d.Funcs)
	values(d.Consts)
	values(d.Vars)
	for _, typ := range d.Types {
		if typ.Doc == "" {
			names = append(names, typ.Name)
		}
		funcs("", typ.Funcs)
		funcs(typ.Name+".", typ.Methods)
		values(typ.Consts)
		values(typ.Vars)
	}
	return names
}

// conventional methods mean what their interfaces say.
func conventional(name string) bool {
	return slices.Contains([]string{"Error", "Unwrap", "String", "Is"}, name)
}

// order lists the packages that programs are built from, from the ground up. Each may import
// those above it, and no others. "" is the root package.
var order = []string{
	"internal/ids", "internal/backoff", "internal/headers", "internal/httpcall/wire",

	"intent", "receipt", "receipt/provider", "store",
	"internal/decide", "internal/detail", "internal/history", "internal/httpcall", "receipt/receipttest",

	"store/storetest", "store/memstore", "store/sqlitestore", "store/pgstore", "store/flussstore", "store/sealed", "store/projection",

	"internal/guard", "internal/heartbeat", "internal/joblock", "internal/remote", "internal/engine", "recovery", "internal/control",
	"",
	"intent/intenttest", "internal/explain", "recovery/console",
}

// apart are folders whose packages need no place in order: the Fluss client, which knows
// nothing of intents, programs, and what only tests use.
var apart = []string{"internal/fluss", "internal/test", "examples", "cmd"}

func TestImportOrder(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range packages(t) {
		dir := p.short()
		seen[dir] = true
		place := slices.Index(order, dir)
		if place < 0 && !below(dir, apart...) {
			t.Errorf("package %q has no place: add it to order", dir)
			continue
		}
		for _, path := range p.Imports {
			imported, ours := strings.CutPrefix(path, module)
			imported = strings.TrimPrefix(imported, "/")
			switch {
			case !ours:
			case below(dir, "internal/fluss"):
				if !below(imported, "internal/fluss", "internal/test") {
					t.Errorf("%s imports %s: the Fluss client knows nothing of intents", dir, imported)
				}
			case place < 0 || below(imported, "internal/fluss"):
			case !slices.Contains(order[:place], imported):
				t.Errorf("%q imports %q, which is not above it in order: move the code, or change the order", dir, imported)
			}
		}
	}
	for _, dir := range order {
		if !seen[dir] {
			t.Errorf("no package %q: remove it from order", dir)
		}
	}
}

// Nothing in internal/test ships, and the root has no tests but its examples.
func TestTestCodeApart(t *testing.T) {
	for _, p := range packages(t) {
		for _, dep := range p.Deps {
			if (p.public() || below(p.short(), "cmd")) && below(dep, module+"/internal/test", module+"/internal/fluss/flusstest") {
				t.Errorf("%s depends on %s, which is for tests only", p.ImportPath, dep)
			}
		}
		for _, name := range append(p.TestGoFiles, p.XTestGoFiles...) {
			if p.short() == "" && !strings.HasPrefix(name, "example") {
				t.Errorf("%s: move it to internal/test/workertest", name)
			}
		}
	}
}

// below reports whether a package is in one of the folders.
func below(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return dir == folder || strings.HasPrefix(dir, folder+"/") })
}

// dependencies are the modules that a program may come to depend on through the library. To
// add one, argue for it here.
var dependencies = []string{
	"github.com/google/uuid",        // event IDs; modernc.org/sqlite needs it anyway
	"github.com/gowebpki/jcs",       // RFC 8785
	"github.com/klauspost/compress", // zstd batches of other Fluss writers
	"github.com/pierrec/lz4/v4",     // lz4 batches of other Fluss writers
	"modernc.org/sqlite",            // the embedded log
	"github.com/jackc/pgx/v5",       // the log in PostgreSQL, and what it needs:
	"github.com/jackc/pgpassfile",
	"github.com/jackc/pgservicefile",
	"github.com/jackc/puddle/v2",
	"golang.org/x/text", // of pgx and x/net
	"golang.org/x/net",  // header validation
	"golang.org/x/sync", // Target.Parallel
	"golang.org/x/time", // Target.PerSecond
	"modernc.org/libc",  // of modernc.org/sqlite, and so on:
	"modernc.org/mathutil",
	"modernc.org/memory",
	"github.com/dustin/go-humanize",
	"github.com/mattn/go-isatty",
	"github.com/ncruces/go-strftime",
	"github.com/remyoudompheng/bigfft",
	"golang.org/x/sys",
	"golang.org/x/exp",
}

func TestDependencies(t *testing.T) {
	for _, p := range packages(t) {
		if !p.public() {
			continue
		}
		for _, dep := range p.Deps {
			first, _, _ := strings.Cut(dep, "/")
			if !strings.Contains(first, ".") || strings.HasPrefix(dep, module) {
				continue
			}
			ok := slices.ContainsFunc(dependencies, func(m string) bool { return dep == m || strings.HasPrefix(dep, m+"/") })
			if !ok {
				t.Errorf("%s depends on %s: use a module of the list, or none", p.ImportPath, dep)
			}
		}
	}
}

func TestNoRealSleep(t *testing.T) {
	for _, p := range packages(t) {
		var sleepers []string
		bubbles := false // the package uses synctest
		for _, f := range append(p.TestGoFiles, p.XTestGoFiles...) {
			text, err := os.ReadFile(filepath.Join(p.Dir, f))
			require.NoError(t, err)
			bubbles = bubbles || bytes.Contains(text, []byte(`"testing/synctest"`))
			if bytes.Contains(text, []byte("time."+"Sleep(")) {
				sleepers = append(sleepers, f)
			}
		}
		if len(sleepers) > 0 && !bubbles {
			t.Errorf("%s: %v sleep: wait for an event, or use testing/synctest", p.short(), sleepers)
		}
	}
}

// A replace directive would break go run MODULE/...@latest.
func TestModuleFiles(t *testing.T) {
	for _, name := range files(t, "go.mod") {
		sources, err := filepath.Glob(filepath.Join(filepath.Dir(name), "*.go"))
		require.NoError(t, err)
		testsOnly := !slices.ContainsFunc(sources, func(name string) bool { return !strings.HasSuffix(name, "_test.go") })
		if testsOnly || strings.Contains(filepath.ToSlash(name), "/internal/") {
			continue // users cannot import it
		}
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		require.NotContains(t, string(text), "replace", "%s: put it into a go.work beside the module", name)
		require.NotContains(t, string(text), "toolchain", name)
	}
}
