package repocheck

import (
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A reference is the documentation of a public package, as go doc and pkg.go.dev see it.
type reference struct {
	*doc.Package
	decls    []ast.Decl      // the exported declarations, without function bodies and unexported fields
	comments []string        // the comments of the package, of decls and of the examples
	internal map[string]bool // the names of the internal packages that it imports
	examples []*doc.Example
}

// references returns the packages that users can import, including those of nested modules, by
// import path.
func references(t *testing.T) map[string]*reference {
	fset := token.NewFileSet()
	sources := map[string][]*ast.File{}
	for _, name := range files(t, ".go") {
		dir, err := filepath.Rel(root, filepath.Dir(name))
		require.NoError(t, err)
		importPath := path.Join(module, filepath.ToSlash(dir))
		if regexp.MustCompile(`/(internal|examples|cmd|testdata)(/|$)`).MatchString(importPath) {
			continue
		}

		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments)
		require.NoError(t, err)
		sources[importPath] = append(sources[importPath], file)
	}

	all := map[string]*reference{}
	for importPath, parsed := range sources {
		pkg, err := doc.NewFromFiles(fset, parsed, importPath)
		require.NoError(t, err)
		if len(pkg.Filenames) > 0 { // not only tests
			all[importPath] = newReference(pkg, doc.Examples(parsed...))
		}
	}
	require.Contains(t, all, module+"/worker/otelintentlog")
	return all
}

func newReference(pkg *doc.Package, examples []*doc.Example) *reference {
	r := &reference{Package: pkg, comments: []string{pkg.Doc}, internal: map[string]bool{}, examples: examples}
	for _, imported := range pkg.Imports {
		r.internal[path.Base(imported)] = strings.HasPrefix(imported, module+"/internal/")
	}
	for _, example := range examples {
		r.comments = append(r.comments, example.Doc)
	}

	values := slices.Concat(pkg.Consts, pkg.Vars)
	funcs := slices.Clone(pkg.Funcs)
	for _, typ := range pkg.Types {
		r.add(typ.Decl, typ.Doc)
		values = slices.Concat(values, typ.Consts, typ.Vars)
		funcs = slices.Concat(funcs, typ.Funcs, typ.Methods)
	}
	for _, value := range values {
		r.add(value.Decl, value.Doc)
	}
	for _, fn := range funcs {
		r.add(fn.Decl, fn.Doc)
	}
	return r
}

// add adds a declaration, its doc comment, and the comments inside it.
func (r *reference) add(decl ast.Decl, text string) {
	r.decls = append(r.decls, decl)
	r.comments = append(r.comments, text)
	for node := range ast.Preorder(decl) {
		if group, ok := node.(*ast.CommentGroup); ok {
			r.comments = append(r.comments, group.Text())
		}
	}
}

// A constant is listed under its type only if its declaration names the type. A conversion, as in
// Retry = Kind(1), isn't enough.
func TestReferenceListsConstantsWithTheirType(t *testing.T) {
	for _, r := range references(t) {
		for _, group := range r.Consts {
			for node := range ast.Preorder(group.Decl) {
				ident, ok := node.(*ast.Ident)
				if ok && slices.ContainsFunc(r.Types, func(typ *doc.Type) bool { return typ.Name == ident.Name }) {
					t.Errorf("%s: %v aren't listed under %s; declare them with that type", r.Name, group.Names, ident.Name)
					break
				}
			}
		}
	}
}

// Readers can't look up the fields of an internal type, or the value of an internal constant. The
// value of an error doesn't matter to them, so a variable may be set to an internal one.
func TestReferenceMentionsNothingInternal(t *testing.T) {
	for _, r := range references(t) {
		for _, decl := range r.decls {
			if decl, ok := decl.(*ast.GenDecl); ok && decl.Tok == token.VAR {
				continue
			}
			for node := range ast.Preorder(decl) {
				selector, ok := node.(*ast.SelectorExpr)
				if !ok {
					continue
				}
				if pkg, ok := selector.X.(*ast.Ident); ok && r.internal[pkg.Name] {
					t.Errorf("%s: an exported declaration mentions %s.%s, which is internal", r.Name, pkg.Name, selector.Sel.Name)
				}
			}
		}
	}
}

// Any package of a program can change an exported variable for all the others.
func TestReferenceHasNoVariablesButErrors(t *testing.T) {
	for _, r := range references(t) {
		groups := slices.Clone(r.Vars)
		for _, typ := range r.Types {
			groups = append(groups, typ.Vars...)
		}
		for _, group := range groups {
			for _, name := range group.Names {
				if !strings.HasPrefix(name, "Err") {
					t.Errorf("%s.%s is a variable; make it a constant or a function", r.Name, name)
				}
			}
		}
	}
}

func TestReferenceHasExamples(t *testing.T) {
	for _, r := range references(t) {
		if len(r.examples) == 0 {
			t.Errorf("package %s has no Example", r.Name)
		}
	}
}

// pkg.go.dev shows an example as a whole program, which must compile in the reader's own module.
func TestReferenceExamplesCanBeCopied(t *testing.T) {
	for _, r := range references(t) {
		for _, example := range r.examples {
			if !isWholeProgram(example.Play) {
				t.Errorf("%s: Example%s isn't a whole program; put it in package %[1]s_test, and declare its helpers in the same file", r.Name, example.Name)
				continue
			}
			for node := range ast.Preorder(example.Play) {
				if spec, ok := node.(*ast.ImportSpec); ok && strings.Contains(spec.Path.Value, "/internal/") {
					t.Errorf("%s: Example%s imports %s, which is internal", r.Name, example.Name, spec.Path.Value)
				}
			}
		}
	}
}

// isWholeProgram reports whether an example's program declares or imports every name that it uses.
// Usually go/doc makes no program otherwise, but it doesn't check an example that has a file to
// itself.
func isWholeProgram(program *ast.File) bool {
	if program == nil {
		return false
	}
	for _, ident := range program.Unresolved {
		imported := slices.ContainsFunc(program.Imports, func(spec *ast.ImportSpec) bool {
			elements := strings.Split(strings.Trim(spec.Path.Value, `"`), "/")
			return spec.Name.String() == ident.Name || slices.Contains(elements, ident.Name)
		})
		if !imported && types.Universe.Lookup(ident.Name) == nil {
			return false
		}
	}
	return true
}

var (
	bracketed = regexp.MustCompile(`(?:^|[\s(])(\[\*?[A-Za-z][\w./ ]*\])`)
	barePath  = regexp.MustCompile(`(?:^|[\s(])((?:docs|examples)/[\w/.-]+|\w+\.md\b)`)
)

// Text in brackets is a link, a link to one of our names leads to a declaration, and no comment
// cites a file of the repository by its path alone.
func TestReferenceLinks(t *testing.T) {
	all := references(t)
	for _, r := range all {
		for _, text := range r.comments {
			for _, span := range spans(r.Parser().Parse(text).Content) {
				switch span := span.(type) {
				case comment.Plain:
					for _, m := range bracketed.FindAllStringSubmatch(string(span), -1) {
						if m[1] != "[DONE]" { // the last event of OpenAI's streams
							t.Errorf("%s: %s is not a link", r.Name, m[1])
						}
					}
					for _, m := range barePath.FindAllStringSubmatch(string(span), -1) {
						t.Errorf("%s: %s is not a link; use its URL under %s", r.Name, m[1], repository)
					}
				case *comment.DocLink:
					// The parser has checked the links within the package.
					if strings.HasPrefix(span.ImportPath, module) && !all[span.ImportPath].declares(span.Recv, span.Name) {
						t.Errorf("%s: the link %v leads nowhere", r.Name, span.Text)
					}
				}
			}
		}
	}
}

// spans returns the text of a comment's paragraphs, including those in lists.
func spans(blocks []comment.Block) (all []comment.Text) {
	for _, block := range blocks {
		switch block := block.(type) {
		case *comment.Paragraph:
			all = append(all, block.Text...)
		case *comment.List:
			for _, item := range block.Items {
				all = append(all, spans(item.Content)...)
			}
		}
	}
	return all
}

// declares reports whether the package exists and, unless name is empty, documents that name.
func (r *reference) declares(recv, name string) bool {
	return r != nil && (name == "" || r.Parser().LookupSym(recv, name))
}

const repository = "https://" + module + "/blob/main/"

var repositoryLink = regexp.MustCompile(`https://` + regexp.QuoteMeta(module) + `/(?:blob|tree)/main/([\w/.-]*\w)(?:#([\w-]+))?`)

// Each URL of a file in this repository leads to a file, and to one of its headings if it names
// one.
func TestRepositoryLinks(t *testing.T) {
	found := 0
	for _, name := range files(t, ".go", ".md", ".yml", "llms.txt") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range repositoryLink.FindAllStringSubmatch(string(text), -1) {
			found++
			checkLink(t, name, filepath.Join(root, m[1]), m[2])
		}
	}
	require.NotZero(t, found)
}
