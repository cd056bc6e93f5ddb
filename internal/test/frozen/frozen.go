// Package frozen pins the stored formats, so that every version keeps reading the logs of all
// earlier releases.
//
// Each release has a directory in testdata, which is never regenerated once it is on main:
//
//	sqlite.sql, postgres.sql, fluss.jsonl   a dump of the same log in each store
//	events.jsonl                            the events that each dump must contain
//	note.json                               a worker's heartbeat note
//	state.txt                               what those events mean
//	continued.txt                           what a worker sends when it continues the log
//	schemas.sha256                          checksums of the migrations and of SQLite's schema
//
// testdata/commits has the same log as it was written by each commit that stored it in another
// format. There, migrations.sql is that commit's output of "intentctl migrate --print --role app
// --delete", and a file is left out if it is the same as in v0.1.0.
//
// The tests here restore each dump, compare it with those files, and run a worker on it. Tests in
// packages history and limit use this package to check that no stored key is missing from the
// frozen logs, and that none of theirs has been renamed.
//
// To freeze a new release, add any new event types and keys to the jobs in scenario_test.go, run
//
//	go test ./internal/test/frozen -run TestFreeze -release v0.7.0
//
// and review the new state.txt and continued.txt before you commit them.
package frozen

import (
	"embed"
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

//go:embed all:testdata
var testdata embed.FS

// Release is the directory of a frozen log, such as v0.1.0 or commits/ffb07ad.
type Release string

// Releases returns all releases that have a frozen log.
func Releases(tb testing.TB) []Release {
	tb.Helper()
	return find(tb, "v*/events.jsonl")
}

// Commits returns the logs of the commits that have a dump with the given name.
func Commits(tb testing.TB, dump string) []Release {
	tb.Helper()
	return find(tb, "commits/*/"+dump)
}

func find(tb testing.TB, pattern string) (all []Release) {
	tb.Helper()
	files, err := fs.Glob(testdata, "testdata/"+pattern)
	require.NoError(tb, err)
	require.NotEmpty(tb, files)

	for _, file := range files {
		all = append(all, Release(strings.TrimPrefix(path.Dir(file), "testdata/")))
	}
	return all
}

// File returns the contents of one of the release's files.
func (r Release) File(tb testing.TB, name string) string {
	tb.Helper()
	text, err := testdata.ReadFile("testdata/" + string(r) + "/" + name)
	if err != nil && strings.HasPrefix(string(r), "commits/") {
		return Release("v0.1.0").File(tb, name)
	}
	require.NoError(tb, err)
	return string(text)
}

// Migration is a file of a commit's migrations for PostgreSQL.
type Migration struct{ Name, SQL string }

// Migrations returns a commit's migrations, in order.
func (r Release) Migrations(tb testing.TB) (all []Migration) {
	tb.Helper()
	printed, _, _ := strings.Cut(r.File(tb, "migrations.sql"), "GRANT USAGE ON SCHEMA")
	for _, file := range strings.Split("\n"+printed, "\n-- 0000")[1:] {
		name, sql, _ := strings.Cut("0000"+file, "\n")
		all = append(all, Migration{name, sql})
	}
	return all
}

// Event is a line of events.jsonl. It has the fields of [store.Event], under names of its own so
// that the file doesn't depend on how that type is encoded.
type Event struct {
	JobID         string `json:"job_id"`
	EventID       string `json:"event_id"`
	Attempt       int32  `json:"attempt"`
	Step          int32  `json:"step"`
	Type          string `json:"event_type"`
	ActionID      string `json:"action_id"`
	PayloadDigest string `json:"payload_digest"`
	EmittedAtMS   int64  `json:"emitted_at_ms"`
	Detail        string `json:"detail"`
}

// Events returns the release's events, ordered by job and step.
func (r Release) Events(tb testing.TB) (all []store.Event) {
	tb.Helper()
	for line := range strings.Lines(r.File(tb, "events.jsonl")) {
		var e Event
		require.NoError(tb, json.Unmarshal([]byte(line), &e))
		all = append(all, store.Event(e))
	}
	return all
}

// CheckKeys compares the JSON encoding of the struct type typ with frozen documents. It fails the
// test if a document loses anything when it is decoded and encoded again, as it does after a key
// was renamed. It also fails if typ has a key that no document uses, or that docs/formats.md
// doesn't mention. The test must run in a directory two levels below the module's root.
func CheckKeys(tb testing.TB, typ reflect.Type, documents []string) {
	tb.Helper()
	var values []reflect.Value
	for _, document := range documents {
		value := reflect.New(typ)
		require.NoError(tb, json.Unmarshal([]byte(document), value.Interface()))
		values = append(values, value.Elem())

		again, err := json.Marshal(value.Interface())
		require.NoError(tb, err)
		require.JSONEq(tb, document, string(again), "%v no longer reads a released format: stored keys must not be renamed or removed", typ)
	}

	CheckFields(tb, typ, values, func(field reflect.StructField) {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "" {
			RequireDocumented(tb, key)
		}
	})
}

// CheckFields fails the test unless every exported field of the struct type typ, at any depth, is
// set in at least one of the values. It calls visit, if not nil, for each of those fields. unstored
// names the fields of typ that are never written to the log.
func CheckFields(tb testing.TB, typ reflect.Type, values []reflect.Value, visit func(reflect.StructField), unstored ...string) {
	tb.Helper()
	for _, field := range reflect.VisibleFields(typ) {
		if !field.IsExported() || field.Anonymous || slices.Contains(unstored, field.Name) {
			continue
		}
		if visit != nil {
			visit(field)
		}

		var set []reflect.Value
		for _, value := range values {
			if v := value.FieldByIndex(field.Index); !v.IsZero() {
				set = append(set, v)
			}
		}
		require.NotEmpty(tb, set, "no frozen log contains %v.%s: add it to the scenario in internal/test/frozen, and freeze the next release", typ, field.Name)

		var nested []reflect.Value
		for _, v := range set {
			nested = append(nested, structsIn(v)...)
		}
		switch {
		case field.Tag.Get("json") == "response,omitempty": // An operator's response is always whole and direct.
			CheckFields(tb, nested[0].Type(), nested, visit, "Omitted", "Indirect")
		case len(nested) > 0:
			CheckFields(tb, nested[0].Type(), nested, visit)
		}
	}
}

// structsIn returns the structs that a value is, points to, or contains as elements.
func structsIn(v reflect.Value) (all []reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		return []reflect.Value{v}
	case reflect.Pointer:
		return structsIn(v.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			all = append(all, structsIn(element)...)
		}
	default:
	}
	return all
}

// RequireDocumented fails the test unless docs/formats.md mentions name in backquotes.
func RequireDocumented(tb testing.TB, name string) {
	tb.Helper()
	text, err := os.ReadFile("../../docs/formats.md")
	require.NoError(tb, err)

	if !strings.Contains(string(text), "`"+name+"`") {
		tb.Errorf("docs/formats.md doesn't describe `%s`", name)
	}
}
