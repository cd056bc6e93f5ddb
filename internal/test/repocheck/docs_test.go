package repocheck

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

// root is the repository's folder, seen from this package.
const root = "../../.."

// files returns the repository's files with the given suffixes.
func files(t *testing.T, endings ...string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() == ".git":
			return filepath.SkipDir
		case d.IsDir():
			return nil
		}
		for _, e := range endings {
			if strings.HasSuffix(path, e) {
				names = append(names, path)
			}
		}
		return nil
	})
	require.NoError(t, err)
	require.NotEmpty(t, names)
	return names
}

var (
	link    = regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]*))?(?:\s+"[^"]*")?\)`)
	code    = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`") // brackets in code are not links
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

func TestDocsLinks(t *testing.T) {
	for _, name := range files(t, ".md", "llms.txt") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(string(text), ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			to := name
			if m[1] != "" {
				to = filepath.Join(filepath.Dir(name), m[1])
			}
			checkLink(t, name, to, m[2])
		}
	}
}

// checkLink checks a link from one file to another. anchor may be empty.
func checkLink(t *testing.T, from, to, anchor string) {
	t.Helper()
	if _, err := os.Stat(to); err != nil {
		t.Errorf("%s: link to %s leads nowhere", from, to)
	} else if anchor != "" && !slices.Contains(anchors(t, to), anchor) {
		t.Errorf("%s: %s has no heading #%s", from, to, anchor)
	}
}

// anchors returns the headings of a document as links name them.
func anchors(t *testing.T, name string) (all []string) {
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		all = append(all, strings.Map(func(c rune) rune {
			switch {
			case c == ' ' || c == '-':
				return '-'
			case unicode.IsLetter(c) || unicode.IsDigit(c):
				return unicode.ToLower(c)
			}
			return -1
		}, m[1]))
	}
	return all
}

var (
	fence     = regexp.MustCompile("(?s)```go\n(.*?)```")
	diffFence = regexp.MustCompile("(?s)```diff\n(.*?)```")
)

// goBlocks returns the Go code in a document. A diff counts as two blocks: the old code and the
// new.
func goBlocks(text string) (blocks []string) {
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	for _, m := range diffFence.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks,
			regexp.MustCompile(`(?m)^(\+.*|-)`).ReplaceAllString(m[1], ""),
			regexp.MustCompile(`(?m)^(-.*|\+)`).ReplaceAllString(m[1], ""))
	}
	return blocks
}

// Each block of Go code in a document also occurs in a Go file, so it compiles.
func TestDocsGoCode(t *testing.T) {
	var sources []string
	for _, name := range files(t, ".go") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		sources = append(sources, squeeze(string(text)))
	}
	for _, name := range files(t, ".md") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, block := range goBlocks(string(text)) {
			found := false
			for _, src := range sources {
				found = found || strings.Contains(src, squeeze(block))
			}
			if !found {
				t.Errorf("%s: no Go file contains this code; make it part of an Example:\n%s", name, block)
			}
		}
	}
}

// squeeze drops indentation and empty lines.
func squeeze(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

var testName = regexp.MustCompile("`((?:Test|Fuzz)[A-Z][A-Za-z0-9_]+)`")

// Every test that a document names exists.
func TestDocsTestNames(t *testing.T) {
	var sources strings.Builder
	for _, name := range files(t, "_test.go") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		sources.Write(text)
	}
	all := sources.String()
	for _, name := range files(t, ".md") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range testName.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(all, "func "+m[1]+"(") {
				t.Errorf("%s: no test is called %s", name, m[1])
			}
		}
	}
}

var reason = regexp.MustCompile(`Reason = "([a-z_]+)"`)

// docs/holds.md has a row for every reason of a hold.
func TestDocsReasons(t *testing.T) {
	source, err := os.ReadFile(filepath.Join(root, "receipt", "reason.go"))
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "holds.md"))
	require.NoError(t, err)
	reasons := reason.FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, reasons)
	for _, m := range reasons {
		require.Contains(t, string(page), "\n| `"+m[1]+"` |")
	}
}

var apiName = regexp.MustCompile(`\b(?:Worker|Job|Options|Target|Contract|HTTP|intentlog|worker|recovery|store|intent|receipt|pgstore|sqlitestore|flussstore)\.([A-Z]\w+)`)

// Every name of the API that a document or llms.txt uses is declared in a public package.
func TestDocsAPINames(t *testing.T) {
	var sources strings.Builder
	for _, name := range files(t, ".go") {
		if strings.HasSuffix(name, "_test.go") || strings.Contains(filepath.ToSlash(name), "/internal/") {
			continue
		}
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		sources.Write(text)
	}
	declared := map[string]bool{}
	declaration := regexp.MustCompile(`(?m)^(?:\t|type |var |const |func (?:\(.*?\) )?)([A-Z]\w*(?:, \w+)*)`)
	for _, m := range declaration.FindAllStringSubmatch(sources.String(), -1) {
		for name := range strings.SplitSeq(m[1], ", ") {
			declared[name] = true
		}
	}
	for _, name := range append(files(t, ".md"), filepath.Join(root, "llms.txt")) {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range apiName.FindAllStringSubmatch(string(text), -1) {
			if !declared[m[1]] {
				t.Errorf("%s: %s is not declared", name, m[0])
			}
		}
	}
}
