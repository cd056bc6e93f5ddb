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

// Variable is the environment variable that selects a PostgreSQL version. Set it to the directory
// that contains initdb and postgres.
const Variable = "INTENTLOG_POSTGRES"

// Find returns the directory that contains initdb and postgres. Debian installs each version in its
// own directory outside PATH, and Find picks the latest.
func Find() (string, error) {
	if folder := os.Getenv(Variable); folder != "" {
		return filepath.Abs(folder) // a wrong one fails the tests, and doesn't skip them
	}
	var folders []string
	if path, err := exec.LookPath("initdb"); err == nil {
		path, err = filepath.EvalSymlinks(path)
		if err == nil {
			folders = append(folders, filepath.Dir(path))
		}
	}

	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is well formed
	latest := ""
	version := 0
	for _, folder := range debian {
		if v, err := strconv.Atoi(filepath.Base(filepath.Dir(folder))); err == nil && v > version {
			latest = folder
			version = v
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

// Shared returns a server that all tests in the binary share, starting it on first use. Tests must
// use their own schemas or databases, and must not stop or reconfigure it. It runs until the test
// binary exits.
func Shared(tb testing.TB) *Server {
	tb.Helper()
	require(tb)
	s, err := shared()
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

var shared = sync.OnceValues(func() (*Server, error) {
	// Each parallel test has its own pools of connections.
	return Start(context.Background(), &Options{Conf: []string{"max_connections = 300"}})
})

func require(tb testing.TB) {
	tb.Helper()
	testenv.Feature(tb, testenv.Postgres, func() error {
		_, err := Find()
		return err
	})
}
