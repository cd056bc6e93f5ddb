package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilterSpellings(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	o.do("lost", "payout", "bank", "/lose", "Ann")
	o.enqueue("withdrawn", "payout", "bank", "Bob")
	o.run(exitOK, "cancel", "withdrawn", "--by", "ada", "--why", "a mistake")

	require.Equal(t, []string{"lost"}, o.export("job", "list", "--reason", "Transport", "--failure", "DISCONNECTED"))
	require.Equal(t, []string{"withdrawn"}, o.export("job", "find", "--state", "Cancelled")) //nolint:misspell // the British spelling
}

func TestFilterTakesOneValue(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	for _, command := range []string{"cancel --action a --action b", "find --target bank --target mail", "retry --job a --job b"} {
		require.Contains(t, f.run(t.Context(), exitUsage, command), "takes one value")
	}
	require.Contains(t, f.run(t.Context(), exitUsage, "cancel --action= --since 1h"), "is empty")
}
