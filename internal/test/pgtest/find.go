package pgtest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// ErrNotFound reports that PostgreSQL is not installed.
var ErrNotFound = errors.New("no initdb and postgres in PATH or /usr/lib/postgresql (Debian: apt-get install postgresql)")

// Variable names the environment variable that chooses a version: the folder of its initdb
// and postgres.
const Variable = "INTENTLOG_POSTGRES"

// Find returns the folder of the programs initdb and postgres. Debian has one folder
// for each version, outside PATH; the latest is taken.
func Find() (string, error) {
	if folder := os.Getenv(Variable); folder != "" {
		return filepath.Abs(folder) // a wrong one fails the tests, and doesn't skip them
	}
	var folders []string
	if path, err := exec.LookPath("initdb"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			folders = append(folders, filepath.Dir(path))
		}
	}
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is well formed
	latest, version := "", 0
	for _, folder := range debian {
		if v, err := strconv.Atoi(filepath.Base(filepath.Dir(folder))); err == nil && v > version {
			latest, version = folder, v
		}
	}
	for _, folder := range append(folders, latest) {
		_, initdb := exec.LookPath(filepath.Join(folder, "initdb"))
		_, postgres := exec.LookPath(filepath.Join(folder, "postgres"))
		if folder != "" && initdb == nil && postgres == nil {
			return folder, nil
		}
	}
	return "", ErrNotFound
}

// Run starts a server for a test and closes it at the test's end. Where PostgreSQL is
// missing it skips the test, or fails it if the environment requires PostgreSQL.
func Run(tb testing.TB, opts *Options) *Server {
	tb.Helper()
	require(tb)
	s, err := Start(tb.Context(), opts)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := s.Close(); err != nil {
			tb.Errorf("close the PostgreSQL server: %v", err)
		}
	})
	return s
}

// Shared returns the one server that all tests of a test binary share, and starts it for
// the first. They choose names of their own, and leave the server as it is. It is not
// closed: it ends with the test binary.
func Shared(tb testing.TB) *Server {
	tb.Helper()
	require(tb)
	s, err := shared()
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

var shared = sync.OnceValues(func() (*Server, error) { return Start(context.Background(), nil) })

func require(tb testing.TB) {
	tb.Helper()
	testenv.Feature(tb, testenv.Postgres, func() error {
		_, err := Find()
		return err
	})
}
