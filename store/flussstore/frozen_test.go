package flussstore

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// gobFields returns the paths of the fields that gob stores for a type.
func gobFields(typ reflect.Type, prefix string) (paths []string) {
	for typ.Kind() == reflect.Slice || typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct {
		return []string{prefix}
	}

	for field := range typ.Fields() {
		if field.IsExported() {
			paths = append(paths, gobFields(field.Type, prefix+"."+field.Name)...)
		}
	}
	return paths
}

// A checkpoint stores Go field names, including those of store.Record, and gob silently skips a
// name that it doesn't know. After a rename, a released checkpoint would load with that field
// empty.
func TestFrozenCheckpointFields(t *testing.T) {
	require.ElementsMatch(t, []string{
		".Version", ".Last.Next", ".Last.ID", ".Last.CommitMS", ".DeletedMS", ".Ended", ".OpenJobs",
		".Runs.Filter.Offset", ".Runs.Filter.Checksum", ".Runs.OldestMS", ".Runs.Moved", ".Runs.Valid",
		".Marks.Begun", ".Marks.LostMS", ".Marks.RestoredID", ".Marks.RestoredMS", ".Marks.PausesNext",
	}, gobFields(reflect.TypeFor[checkpoint](), ""))

	require.ElementsMatch(t, []string{
		".FirstMS", ".Offsets", ".Records.CommitMS",
		".Records.Event.JobID", ".Records.Event.EventID", ".Records.Event.Attempt", ".Records.Event.Step", ".Records.Event.Type",
		".Records.Event.ActionID", ".Records.Event.PayloadDigest", ".Records.Event.EmittedAtMS", ".Records.Event.Detail",
	}, gobFields(reflect.TypeFor[openJob](), ""))
}
