package javatest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Bundle is a set of jars: the transitive runtime dependencies of a Maven POM.
type Bundle struct {
	// Name is the prefix of the cache directory's name.
	Name string
	// POM is the contents of the project file.
	POM []byte
	// Properties are name=value definitions that the POM refers to as ${name}. Bundles with
	// different properties are cached separately.
	Properties []string
	// Standalone lists more jars, as group:artifact:version. Maven downloads them without reading
	// their POMs, which may be broken.
	Standalone []string
}

// plugin downloads the jars. Version 3.11 fails for a jar whose POM it can't read, which
// [Bundle.Standalone] has to allow.
const plugin = "org.apache.maven.plugins:maven-dependency-plugin:3.10.0"

// ErrNotFetched reports that a bundle's jars are not in the cache.
var ErrNotFetched = errors.New("jars are not in the cache")

// Cached returns the bundle's class path if an earlier Fetch has downloaded it, and [ErrNotFetched]
// otherwise. It doesn't use the network.
func (b Bundle) Cached() (string, error) {
	dir, err := b.dir()
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(dir); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("%s: %w", dir, ErrNotFetched)
		}
		return "", err
	}
	return filepath.Join(dir, "*"), nil
}

// fetchTimeout limits a fetch for a test. Maven keeps its downloads, so the next fetch
// continues.
const fetchTimeout = 5 * time.Minute

// failed caches the errors of fetches, by folder.
var failed sync.Map

// Available fetches the bundle for a test, and returns an error if Java or the jars are
// unavailable. It doesn't retry a failed fetch, so an unresponsive registry delays only
// the first test.
func (b Bundle) Available(ctx context.Context) error {
	if _, err := Java(); err != nil {
		return err
	}
	dir, err := b.dir()
	if err != nil {
		return err
	}
	if err, ok := failed.Load(dir); ok {
		return err.(error)
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	if _, err := b.Fetch(ctx); err != nil {
		failed.Store(dir, err)
		return err
	}
	return nil
}

// Fetch returns the bundle's class path. The first call downloads the jars with Maven to the user's
// cache directory, and later calls don't use the network. If several processes fetch the same
// bundle, one downloads it while the others wait. An interrupted download is never mistaken for a
// complete one.
func (b Bundle) Fetch(ctx context.Context) (string, error) {
	if cp, err := b.Cached(); !errors.Is(err, ErrNotFetched) {
		return cp, err
	}
	mvn, err := exec.LookPath("mvn")
	if err != nil {
		return "", fmt.Errorf("fetch %s: %w", b.Name, ErrNoMaven)
	}
	dir, err := b.dir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	unlock, err := lockFile(ctx, dir+".lock")
	if err != nil {
		return "", fmt.Errorf("fetch %s: %w", b.Name, err)
	}
	defer unlock()
	if cp, err := b.Cached(); !errors.Is(err, ErrNotFetched) {
		return cp, err // another process was here first
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(tmp)
	pom := filepath.Join(tmp, "pom.xml")
	lib := filepath.Join(tmp, "lib")
	if err := os.WriteFile(pom, b.POM, 0o644); err != nil {
		return "", err
	}
	goals := [][]string{{plugin + ":copy-dependencies", "-DincludeScope=runtime"}}
	for i, jar := range b.Standalone { // Maven can fetch only one per run
		if i > 0 {
			goals = append(goals, nil)
		}
		goals[i] = append(goals[i], plugin+":copy", "-Dartifact="+jar)
	}
	args := []string{"-B", "-q", "-Dstyle.color=never", "-f", pom, "-DoutputDirectory=" + lib}
	for _, p := range b.Properties {
		args = append(args, "-D"+p)
	}
	for _, goal := range goals {
		cmd := exec.CommandContext(ctx, mvn, append(goal, args...)...)
		// Maven exits too soon to benefit from the optimizing compiler.
		cmd.Env = append(os.Environ(), "MAVEN_OPTS=-XX:TieredStopAtLevel=1 "+os.Getenv("MAVEN_OPTS"))
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("fetch %s: mvn: %w: %s", b.Name, err, tail(out, 10))
		}
	}
	renamed := os.Rename(lib, dir)
	cp, err := b.Cached() // without file locks, another process may have finished first
	if err != nil {
		return "", fmt.Errorf("fetch %s: %w", b.Name, errors.Join(renamed, err))
	}
	return cp, nil
}

// dir returns the cache folder, whose name depends on the bundle's whole definition.
func (b Bundle) dir() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	h := sha256.New()
	h.Write(b.POM)
	h.Write([]byte("\x00" + strings.Join(b.Properties, "\x00")))
	for _, jar := range b.Standalone {
		h.Write([]byte("\x00\x00" + jar))
	}
	return filepath.Join(cache, "intentlog", b.Name+"-"+hex.EncodeToString(h.Sum(nil)[:8])), nil
}

// tail returns the last n lines of a text.
func tail(text []byte, n int) string {
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
