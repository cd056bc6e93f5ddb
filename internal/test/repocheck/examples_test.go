package repocheck

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	exampleRow   = regexp.MustCompile(`(?m)^\| \[(\w+)\]\(\w+\) \| (.*?) \|`)
	linkedFile   = regexp.MustCompile(`\[(\w+\.go)\]`)
	goFile       = regexp.MustCompile(`\w+\.go`)
	copySentence = regexp.MustCompile(`The files? to copy (?:is|are) (.*?\.go)\.`)
)

// demos are the examples that start servers and processes of this repository. Every other one is
// there to be copied.
var demos = []string{"crash", "flink", "flusscluster"}

// filesToCopy returns the files that examples/README.md lists for each example.
func filesToCopy(t *testing.T) map[string][]string {
	text, err := os.ReadFile(filepath.Join(root, "examples", "README.md"))
	require.NoError(t, err)

	listed := map[string][]string{}
	for _, row := range exampleRow.FindAllStringSubmatch(string(text), -1) {
		for _, file := range linkedFile.FindAllStringSubmatch(row[2], -1) {
			listed[row[1]] = append(listed[row[1]], file[1])
		}
	}
	require.NotEmpty(t, listed)
	return listed
}

// examples/README.md lists the files to copy from each example, and the example's package comment
// names the same ones. TestGoGet checks that they are enough.
func TestExamplesSayWhatToCopy(t *testing.T) {
	listed := filesToCopy(t)
	entries, err := os.ReadDir(filepath.Join(root, "examples"))
	require.NoError(t, err)

	for _, entry := range entries {
		if !entry.IsDir() || slices.Contains(demos, entry.Name()) {
			continue
		}
		t.Run(entry.Name(), func(t *testing.T) {
			dir := filepath.Join(root, "examples", entry.Name())
			require.NoFileExists(t, filepath.Join(dir, "go.work"), "a copy of the directory wouldn't build; use examples/go.work")

			sentence := copySentence.FindStringSubmatch(packageComment(t, dir))
			require.NotNil(t, sentence, `the package comment has no sentence that starts with "The files to copy are"`)
			require.Equal(t, listed[entry.Name()], goFile.FindAllString(sentence[1], -1))
		})
	}
}

// packageComment returns the comment of the package in dir, on one line.
func packageComment(t *testing.T, dir string) string {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)

	var words []string
	for _, name := range names {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
		require.NoError(t, err)
		words = append(words, strings.Fields(f.Doc.Text())...)
	}
	return strings.Join(words, " ")
}
