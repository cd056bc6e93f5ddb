package repocheck

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

const module, version = "github.com/intentlog/intentlog", "v0.0.1"

// userEnv returns an environment in which the go command gets this checkout as a
// module, from a local file proxy. Other modules come from the module cache.
func userEnv(t *testing.T) (env []string) {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		t.Skip("not a git checkout: the files of the module are not known")
	}
	proxy := t.TempDir()
	serve(t, proxy)
	settings := strings.Split(run(t, root, nil, "go", "env", "GOMODCACHE", "GOPROXY"), "\n")
	return []string{
		// The cache may lack what only the tests of other modules need.
		"GOPROXY=file://" + filepath.ToSlash(proxy) + ",file://" + filepath.ToSlash(filepath.Join(settings[0], "cache", "download")) + "," + settings[1],
		"GOMODCACHE=" + filepath.Join(t.TempDir(), "cache"), "GONOSUMDB=" + module, "GONOSUMCHECK=1",
		"GOFLAGS=-modcacherw", "GOWORK=off", "GOSUMDB=off",
	}
}

const program = `package main

import (
	"context"
	"fmt"
	"os"

	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

func main() {
	ctx := context.Background()
	st, err := sqlitestore.Open(ctx, os.Args[1], nil)
	if err != nil {
		panic(err)
	}
	defer st.Close()
	w, err := worker.Open(ctx, st, nil)
	if err != nil {
		panic(err)
	}
	defer w.Close()
	decisions, err := w.RunOnce(ctx)
	fmt.Println(len(decisions), err)
}
`

// An empty module can import the library, and vet the files that examples/README.md says to copy.
func TestGoGet(t *testing.T) {
	testenv.Long(t)
	env := userEnv(t)
	dir := t.TempDir()
	write := func(name string, text []byte) {
		name = filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, text, 0o644))
	}
	write("program/main.go", []byte(program))
	run(t, dir, env, "go", "mod", "init", "example.org/stranger")

	for example, names := range filesToCopy(t) {
		for _, name := range names {
			text, err := os.ReadFile(filepath.Join(root, "examples", example, name))
			require.NoError(t, err)
			write(filepath.Join(example, name), text)
		}
	}

	// The examples that are separate modules get the dependencies that they were tested with, and
	// not whatever is newest today.
	separate, err := filepath.Glob(filepath.Join(root, "examples", "*", "go.mod"))
	require.NoError(t, err)
	for _, name := range separate {
		var mod struct {
			Require []struct {
				Path, Version string
				Indirect      bool
			}
		}
		require.NoError(t, json.Unmarshal([]byte(run(t, ".", env, "go", "mod", "edit", "-json", name)), &mod))
		for _, r := range mod.Require {
			if r.Path != module && !r.Indirect {
				run(t, dir, env, "go", "mod", "edit", "-require", r.Path+"@"+r.Version)
			}
		}
	}

	run(t, dir, env, "go", "get", module+"@"+version)
	run(t, dir, env, "go", "mod", "tidy")
	require.NotContains(t, run(t, dir, env, "go", "list", "-m", "all"), "hashicorp/go-retryablehttp", "peers stay in modules of their own")

	// Build the downloaded copy. Its dependencies come from the usual cache, where they are
	// compiled already.
	downloaded := strings.TrimSpace(run(t, dir, env, "go", "list", "-m", "-f", "{{.Dir}}", module))
	run(t, dir, env, "go", "mod", "edit", "-replace", module+"="+downloaded)
	env = []string{"GOWORK=off"}
	run(t, dir, env, "go", "vet", "./...")
	require.Equal(t, "0 <nil>\n", run(t, dir, env, "go", "run", "./program", filepath.Join(dir, "intents.db")))
}

// serve lays out the checkout as a file module proxy does.
func serve(t *testing.T, proxy string) {
	dir := filepath.Join(proxy, filepath.FromSlash(module), "@v")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	mod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	require.NoError(t, err)
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	write("list", version+"\n")
	write(version+".info", fmt.Sprintf(`{"Version":%q,"Time":"2026-01-01T00:00:00Z"}`, version))
	write(version+".mod", string(mod))
	f, err := os.Create(filepath.Join(dir, version+".zip"))
	require.NoError(t, err)
	z := zip.NewWriter(f)
	listed := strings.Split(strings.TrimSpace(run(t, root, nil, "git", "ls-files", "--cached", "--others", "--exclude-standard")), "\n")
	var nested []string
	for _, name := range listed {
		if dir, ok := strings.CutSuffix(name, "/go.mod"); ok {
			nested = append(nested, dir+"/")
		}
	}
files:
	for _, name := range listed {
		for _, dir := range nested {
			if strings.HasPrefix(name, dir) {
				continue files
			}
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if os.IsNotExist(err) {
			continue // deleted, not yet committed
		}
		require.NoError(t, err)
		w, err := z.Create(module + "@" + version + "/" + name)
		require.NoError(t, err)
		_, err = w.Write(text)
		require.NoError(t, err)
	}
	require.NoError(t, z.Close())
	require.NoError(t, f.Close())
}

func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	require.NoError(t, err, "%s %s: %s", name, strings.Join(args, " "), errs.String())
	return string(out)
}

var requiredTag = regexp.MustCompile(module + ` v(\d+\.\d+\.\d+)\s`)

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

		// A version that is no commit must be a release, and each of those has a tag.
		if tag := requiredTag.FindSubmatch(text); tag != nil {
			tags, err := exec.CommandContext(t.Context(), "git", "-C", root, "tag", "--list", "v"+string(tag[1])).Output()
			require.NoError(t, err)
			require.NotEmpty(t, tags, "%s requires an unreleased version: run .ci/pin COMMIT", name)
		}
	}
}
