package javatest

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
)

// MinVersion is the oldest supported version of Java.
const MinVersion = 25

// ErrNoJava reports that no Java of at least [MinVersion] is installed.
var ErrNoJava = errors.New("found no Java 25 or newer in PATH; install it (on Debian 13: apt-get install openjdk-25-jdk-headless)")

// ErrNoMaven reports that jars are not in the cache and there is no Maven to fetch them.
var ErrNoMaven = errors.New("mvn is needed to download jars, but is not in PATH; install it (on Debian: apt-get install maven)")

// Java returns the path of the java command, after checking its version. It caches the
// result, because the check starts a JVM.
var Java = sync.OnceValues(findJava)

var versionLine = regexp.MustCompile(`version "(\d+)`)

func findJava() (string, error) {
	path, err := exec.LookPath("java")
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoJava, err)
	}
	out, err := exec.Command(path, "-version").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s -version: %w", ErrNoJava, path, err)
	}
	m := versionLine.FindSubmatch(out)
	if m == nil {
		return "", fmt.Errorf("%w: %s -version printed %q", ErrNoJava, path, out)
	}
	if major, err := strconv.Atoi(string(m[1])); err != nil || major < MinVersion {
		return "", fmt.Errorf("%w: %s has version %s", ErrNoJava, path, m[1])
	}
	return path, nil
}
