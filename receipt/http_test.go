package receipt_test

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

// The service would treat the second action as a repetition of the first.
func TestCheckCollidingKeys(t *testing.T) {
	replace := func(old, with string) func(string) string {
		return func(action string) string { return strings.ReplaceAll(action, old, with) }
	}
	for name, key := range map[string]func(string) string{
		"slash becomes a dash":        replace("/", "-"),
		"slash becomes an underscore": replace("/", "_"),
		"slash becomes a dot":         replace("/", "."),
		"no slash":                    replace("/", ""),
		"two dashes":                  replace("/", "--"),
		"lower case":                  strings.ToLower,
		"cut":                         func(action string) string { return action[:min(len(action), 64)] },
		"only the job":                func(action string) string { job, _, _ := strings.Cut(action, "/"); return job },
		"only the name":               func(action string) string { return action[strings.LastIndexByte(action, '/')+1:] },
	} {
		require.ErrorContains(t, receipt.Contract{HTTP: receipt.HTTP{Key: key}}.Check(), "the same key", name)
	}
	for name, key := range map[string]func(string) string{
		"UUID": receipt.UUIDKey(nil), "quoted": strconv.Quote, "escaped": url.PathEscape,
		"with a prefix": func(action string) string { return "prod:" + action },
	} {
		require.NoError(t, receipt.Contract{HTTP: receipt.HTTP{Key: key}}.Check(), name)
	}
}

func TestUUIDKey(t *testing.T) {
	secret := []byte("0123456789abcdef")
	key := receipt.UUIDKey(secret)
	first := key("order-1/charge")
	// Keys must never change. This one was computed with Python's hmac and uuid modules.
	require.Equal(t, "46c42db9-0549-4271-a91c-130c89929648", first)
	for n := range 100 {
		require.Regexp(t, `^.{14}4.{4}[89ab].{16}$`, key(fmt.Sprint("order-", n, "/charge")), "the version and the variant")
	}
	require.NotEqual(t, first, key("order-1/refund"))
	require.NotEqual(t, first, receipt.UUIDKey(nil)("order-1/charge"), "the key depends on the secret")
	secret[0] = 'X'
	require.Equal(t, first, key("order-1/charge"), "UUIDKey copies the secret")
}
