package testenv

import (
	"errors"
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder stands in for a test and keeps what Feature did to it.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Helper()                   {}
func (r *recorder) Fatal(args ...any)         { r.outcome = "fail: " + fmt.Sprint(args...) }
func (r *recorder) Fatalf(f string, a ...any) { r.outcome = "fail: " + fmt.Sprintf(f, a...) }
func (r *recorder) Skipf(f string, a ...any)  { r.outcome = "skip: " + fmt.Sprintf(f, a...) }

func TestFeature(t *testing.T) {
	if testing.Short() {
		t.Skip("short mode is one of the things that Feature looks at")
	}
	missing := errors.New("no java in PATH")
	for _, c := range []struct {
		name, env string
		probe     error
		want      string
	}{
		{"available", "", nil, ""},
		{"available_and_required", "fluss", nil, ""},
		{"missing", "", missing, "skip: missing fluss: no java in PATH"},
		{"missing_and_other_required", "flink,root", missing, "skip: missing fluss: no java in PATH"},
		{"missing_and_required", "flink, fluss", missing, "fail: fluss is required by INTENTLOG_REQUIRE, and is missing: no java in PATH"},
		{"misspelled_requirement", "flus", nil, `fail: INTENTLOG_REQUIRE names "flus", which is none of ["fluss" "flink" "java" "pyfluss" "python" "postgres" "locales" "mariadb" "gitea" "haproxy" "chromium" "promtool" "root" "ptrace" "time"]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(Variable, c.env)
			r := &recorder{TB: t}
			Feature(r, Fluss, func() error { return c.probe })
			require.Equal(t, c.want, r.outcome)
		})
	}
}

func TestLong(t *testing.T) {
	for env, want := range map[string]string{"": "skip: missing time: they take long", "root": "skip: missing time: they take long", "root,time": ""} {
		t.Setenv(Variable, env)
		r := &recorder{TB: t}
		Long(r)
		require.Equal(t, want, r.outcome, env)
	}
	*long = true
	defer func() { *long = false }()
	t.Setenv(Variable, "")
	r := &recorder{TB: t}
	Long(r)
	require.Empty(t, r.outcome)
}

var long = flag.Bool("long", false, "as other packages have it")
