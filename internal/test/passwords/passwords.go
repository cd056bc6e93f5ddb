// Package passwords has the texts with which tests check that no error quotes a password. Its own
// tests pass them to the public API.
package passwords

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Texts are what a program may pass as any argument, if it mixes up two of its settings. None
// begins with a slash, so a call that takes one for a path writes only below the working directory.
var Texts = []string{
	"postgres://app:hunter2@127.0.0.1:1/shop",
	"postgres://127.0.0.1:1/shop?password=hunter2",
	"https://app:hunter2@127.0.0.1:1/v1/*",
	"https://app:hunter2/x@127.0.0.1:1",
	"app:hunter2@127.0.0.1:1",
	"app:hunter2@127.0.0.1:1/shop?sslmode=disable",
	"127.0.0.1:1/shop?password=hunter2",
	"password=hunter2",
	"host=127.0.0.1 port=1 password=hunter2",
	"port=x password = 'a hunter2'",
	"file:log.db?_auth_pass=hunter2",
}

// Check fails the test if a message has the password of [Texts], or its truncated beginning.
func Check(tb testing.TB, message string, what ...any) {
	tb.Helper()
	assert.NotContains(tb, strings.ToLower(message), "hunt", what...)
}

// CheckError is like [Check] for an error, which may be nil.
func CheckError(tb testing.TB, err error, what ...any) {
	tb.Helper()
	if err != nil {
		Check(tb, err.Error(), what...)
	}
}
