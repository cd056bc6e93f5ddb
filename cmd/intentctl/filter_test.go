package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilterSpellings(t *testing.T) {
	o := officeOnSQLite(t)
	o.do("lost", "payout", "bank", "/lose", "Ann")
	o.enqueue("withdrawn", "payout", "bank", "Bob")
	o.run(exitOK, "cancel", "withdrawn", "--by", "ada", "--why", "a mistake")

	require.Equal(t, []string{"lost"}, o.export("job", "list", "--reason", "Transport", "--failure", "DISCONNECTED"))
	require.Equal(t, []string{"withdrawn"}, o.export("job", "find", "--state", "Cancelled")) //nolint:misspell // the British spelling
}
