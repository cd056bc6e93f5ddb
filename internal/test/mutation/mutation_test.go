package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// Every mutation still matches the code, and names a test that exists.
func TestApply(t *testing.T) {
	testenv.Sweep(t)
	mutations, err := load("../../..")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(mutations), 30)
	_, err = weave("../../..", mutations)
	require.NoError(t, err)
	for _, p := range mutations {
		assert.True(t, hasTest(t, filepath.Join("../../..", p.pkg), p.test), "%s has no test %s", p.pkg, p.test)
	}
}

var testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// hasTest reports whether a pattern for -run matches a top-level test in dir.
func hasTest(t *testing.T, dir, pattern string) bool {
	pattern, _, _ = strings.Cut(pattern, "/")
	run := regexp.MustCompile(pattern)
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	require.NoError(t, err)
	for _, name := range files {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range testFunc.FindAllSubmatch(text, -1) {
			if run.Match(m[1]) {
				return true
			}
		}
	}
	return false
}

func TestWeaveOutsideFunction(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "p.go"), []byte("package p\nconst n = 1\nfunc f(a int) {}\n"), 0o600))
	for _, edit := range [][2]string{{"n = 1", "n = 2"}, {"a int", "a uint"}, {"{}", "{}\nvar v int"}} {
		_, err := weave(root, []mutation{{what: "x", dir: ".", edits: [][2]string{edit}}})
		require.ErrorContains(t, err, "only the bodies of functions")
	}
}

func TestParseIncomplete(t *testing.T) {
	for _, text := range []string{"x", "what: x\n", "what: x\nin: y\ntest: ./z T\n", "what: x\nwhen: y\n"} {
		_, err := parse(text)
		require.Error(t, err)
	}
}
