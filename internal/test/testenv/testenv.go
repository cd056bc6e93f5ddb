// Package testenv skips tests that need something that the machine lacks, such as Java,
// root privileges or time.
//
// A test names the feature and gives a probe:
//
//	testenv.Feature(t, testenv.Root, func() error { ... })
//
// If the probe fails, the test is skipped. To list the skipped tests, run:
//
//	go test -json ./... | go run ./internal/test/testenv/report
//
// If INTENTLOG_REQUIRE lists the feature, as in INTENTLOG_REQUIRE=fluss,flink, the test
// fails instead, so that CI can't pass by skipping it. An unknown name in the variable
// also fails the test, to catch typos.
package testenv

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Variable is the name of the environment variable that lists the required features,
// separated by commas.
const Variable = "INTENTLOG_REQUIRE"

// Missing is the prefix of each skip message. The feature's name, a colon and the
// probe's error follow. Command report parses it.
const Missing = "missing "

// Name is a feature that the machine or its installation may lack.
type Name string

// The features that tests of this module may need.
const (
	Fluss    Name = "fluss"    // a real Fluss cluster, started from Maven jars
	Flink    Name = "flink"    // a real Flink cluster, started from Maven jars
	Java     Name = "java"     // a Java runtime and Maven, for programs that use the official clients
	PyFluss  Name = "pyfluss"  // the official Python client of Fluss, and python3.12
	Python   Name = "python"   // python3 with the packages requests and psycopg2
	Postgres Name = "postgres" // a PostgreSQL server
	Locales  Name = "locales"  // English and Turkish for PostgreSQL, from the system or from ICU
	MariaDB  Name = "mariadb"  // a MariaDB server
	Gitea    Name = "gitea"    // the issue tracker, as a real service without idempotency keys
	HAProxy  Name = "haproxy"  // the gateway
	Chromium Name = "chromium" // the browser, for pages that are tested in it
	Promtool Name = "promtool" // Prometheus's checker for alert rules
	Root     Name = "root"     // the privileges of root, for mounts and power-cut devices
	Ptrace   Name = "ptrace"   // the right to trace a process of its own, on Linux on amd64
	Time     Name = "time"     // more than some seconds; see Long
)

var all = []Name{Fluss, Flink, Java, PyFluss, Python, Postgres, Locales, MariaDB, Gitea, HAProxy, Chromium, Promtool, Root, Ptrace, Time}

// Feature skips the test if probe returns an error, or fails it if the feature is
// required. With -short it skips optional features without probing, because a probe may
// download files.
func Feature(tb testing.TB, name Name, probe func() error) {
	tb.Helper()
	required, err := parse(os.Getenv(Variable))
	if err != nil {
		tb.Fatal(err)
		return
	}
	must := slices.Contains(required, name)
	if !must && testing.Short() {
		tb.Skipf("%s: not probed in short mode", name)
		return
	}
	err = probe()
	switch {
	case err == nil:
	case must:
		tb.Fatalf("%s is required by %s, and is missing: %v", name, Variable, err)
	default:
		tb.Skipf(Missing+"%s: %v", name, err)
	}
}

// SkipOnWindows skips a test that relies on something that only Unix has. The reason says how
// Windows differs.
func SkipOnWindows(tb testing.TB, reason string) {
	tb.Helper()
	if runtime.GOOS == "windows" {
		tb.Skip("on Windows, " + reason)
	}
}

// Long skips a slow test unless [Unhurried] is true.
func Long(tb testing.TB) {
	tb.Helper()
	if !Unhurried(tb) {
		tb.Skipf(Missing+"%s: they take long", Time)
	}
}

// Sweep skips a test under the race detector, which would take long and find nothing that other
// tests don't. "make test" also runs every package without the detector.
func Sweep(tb testing.TB) {
	tb.Helper()
	if RaceDetector() {
		tb.Skip("too slow with the race detector; make test also runs it without")
	}
}

// Unhurried reports whether Time is required or the flag -long is set. If not, tests
// with many similar cases run a sample.
func Unhurried(tb testing.TB) bool {
	tb.Helper()
	if long := flag.Lookup("long"); long != nil && long.Value.String() == "true" {
		return true
	}
	required, err := parse(os.Getenv(Variable))
	if err != nil {
		tb.Fatal(err)
	}
	return slices.Contains(required, Time)
}

// Sample returns n, the size of a test that takes longer the larger it is: a number of seeds,
// say, or a duration. It returns a fifth of n unless [Unhurried] is true, and under the race
// detector, which makes such tests several times slower.
func Sample[N ~int | ~int64 | ~uint64](tb testing.TB, n N) N {
	tb.Helper()
	if Unhurried(tb) && !RaceDetector() {
		return n
	}
	return max(n/5, 1)
}

// IOBound runs tests that mostly wait for a disk, a server or a timeout. It is meant for TestMain,
// and raises the default of the flag -parallel to n on machines with fewer CPUs.
func IOBound(m *testing.M, n int) {
	SetParallel(n)
	m.Run()
}

// SetParallel is like [IOBound], for a TestMain that runs the tests in another way.
func SetParallel(n int) {
	// m.Run parses the command line later.
	if err := flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
}

// RaceDetector reports whether the test binary was built with -race.
func RaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func parse(list string) ([]Name, error) {
	var names []Name
	for word := range strings.SplitSeq(list, ",") {
		name := Name(strings.TrimSpace(word))
		if name == "" {
			continue
		}
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("%s names %q, which is none of %q", Variable, name, all)
		}
		names = append(names, name)
	}
	return names, nil
}
