package frozen_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/frozen"
)

// During a rolling upgrade, a process that doesn't know of the rows that begin the buckets writes a
// checkpoint after them. A store that starts from it never sees those rows, and must not conclude
// that the log was emptied.
func TestFlussCheckpointHidesBeginning(t *testing.T) {
	t.Parallel()
	r := frozen.Release("v0.1.0")
	const properties = `"custom_properties":{`
	dump := r.File(t, "fluss.jsonl")
	require.Contains(t, dump, properties+`"intentlog.retention"`)

	check(t, r, restoreFluss(t, strings.Replace(dump, properties, properties+`"intentlog.begun":"true",`, 1), true))
}
