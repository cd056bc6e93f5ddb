package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReportPastedFromEmail(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	o.do("invoice-1", "payout", "bank", "/accept", "Ann")
	o.run(exitOK, "report", "Failed", "invoice-1", "--by", "ada", "--message", "\ufeffaccount\r\nclosed\r")
	require.Equal(t, []string{"Refused account closed"}, o.export("state why", "find", "--decided", "1h"))
}
