package pgtest

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// Database creates an empty database in an encoding such as LATIN1, and returns its URL.
func (s *Server) Database(tb testing.TB, encoding string) string {
	tb.Helper()
	url, err := s.createWithLibc(tb, fmt.Sprintf("ENCODING '%s' LOCALE 'C'", encoding))
	if err != nil {
		tb.Fatal(err)
	}
	return url
}

// DatabaseIn creates an empty UTF-8 database in a locale such as tr_TR, and returns its URL. It
// prefers the operating system's locale to ICU's. If there is neither, package testenv skips or
// fails the test.
func (s *Server) DatabaseIn(tb testing.TB, locale string) (url string) {
	tb.Helper()
	testenv.Feature(tb, testenv.Locales, func() (err error) {
		url, err = s.createWithLibc(tb, fmt.Sprintf("LOCALE '%s.UTF-8'", locale))
		if err != nil {
			url, err = s.create(tb, fmt.Sprintf("LOCALE_PROVIDER icu ICU_LOCALE '%s'", locale))
		}
		return err
	})
	return url
}

// createWithLibc keeps a database from inheriting the server's ICU locale. PostgreSQL 14 doesn't
// know that option, and doesn't need it.
func (s *Server) createWithLibc(tb testing.TB, options string) (url string, err error) {
	url, err = s.create(tb, options+" LOCALE_PROVIDER libc")
	if err != nil {
		return s.create(tb, options)
	}
	return url, nil
}

func (s *Server) create(tb testing.TB, options string) (url string, err error) {
	name := "db_" + strings.ToLower(rand.Text())
	sql := "CREATE DATABASE " + name + " TEMPLATE template0 " + options
	out, err := exec.CommandContext(tb.Context(), filepath.Join(s.bin, "psql"), "-X", "-c", sql, s.URL("postgres")).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("create a database with %s: %w: %s", options, err, strings.TrimSpace(string(out)))
	}
	return s.URL(name), nil
}
