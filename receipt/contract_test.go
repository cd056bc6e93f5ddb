package receipt_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

func TestCheckContradictions(t *testing.T) {
	lookup := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	for name, c := range map[string]receipt.Contract{
		"negative KeyTTL":                  {KeyTTL: -1},
		"negative SettlesWithin":           {SettlesWithin: -1, Lookup: lookup},
		"a negative margin":                {Margin: -1},
		"SettlesWithin without Lookup":     {SettlesWithin: time.Hour},
		"replays without keys":             {Replays: true},
		"a margin that leaves nothing":     {KeyTTL: time.Hour, Margin: time.Hour},
		"a success as a refusal":           {HTTP: receipt.HTTP{FinalStatuses: []int{200}}},
		"a server's error as a refusal":    {HTTP: receipt.HTTP{FinalStatuses: []int{402, 500}}},
		"a header that is a credential":    {HTTP: receipt.HTTP{SignificantHeaders: []string{"Stripe-Account", "X-Api-Key"}}},
		"final status of a gateway":        {HTTP: receipt.HTTP{FinalStatuses: []int{429}}},
		"final status of a retry":          {KeyTTL: time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{409}}},
		"final status for bad credentials": {HTTP: receipt.HTTP{FinalStatuses: []int{401}}},
		"final status 408":                 {HTTP: receipt.HTTP{FinalStatuses: []int{408}}},
		"final status 425":                 {HTTP: receipt.HTTP{FinalStatuses: []int{425}}},
	} {
		require.Error(t, c.Check(), name)
	}
	for name, c := range map[string]receipt.Contract{
		"the zero contract promises nothing": {},
		"keys":                               {KeyTTL: 24 * time.Hour, Margin: time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{400, 402, 404, 422}}},
		"keys forever":                       {KeyTTL: receipt.Forever},
		"all reasons at once":                {KeyTTL: time.Hour, SettlesWithin: time.Minute, Lookup: lookup, HTTP: receipt.HTTP{SignificantHeaders: []string{"Stripe-Account"}}},
		"409 where there are no keys":        {HTTP: receipt.HTTP{FinalStatuses: []int{409}}},
	} {
		require.NoError(t, c.Check(), name)
	}
}

// The service would treat the second action as a repetition of the first.
func TestCheckCollidingKeys(t *testing.T) {
	replace := func(old, with string) func(string) string {
		return func(action string) string { return strings.ReplaceAll(action, old, with) }
	}
	for name, key := range map[string]func(string) string{
		"slash becomes a dash": replace("/", "-"), "slash becomes an underscore": replace("/", "_"), "slash becomes a dot": replace("/", "."),
		"no slash": replace("/", ""), "two dashes": replace("/", "--"), "tilde becomes a slash": replace("~", "/"), "tilde becomes a dash": replace("~", "-"),
		"lower case": strings.ToLower, "cut": func(action string) string { return action[:min(len(action), 64)] },
		"only the job":  func(action string) string { job, _, _ := strings.Cut(action, "/"); return job },
		"only the name": func(action string) string { return action[strings.LastIndexByte(action, '/')+1:] },
		"a panic":       func(action string) string { return action[100:] },
	} {
		require.Error(t, receipt.Contract{HTTP: receipt.HTTP{Key: key}}.Check(), name)
	}
	for name, key := range map[string]func(string) string{
		"hashed": receipt.HashKey([]byte("0123456789abcdef")), "quoted": strconv.Quote, "escaped": url.PathEscape,
		"with a prefix": func(action string) string { return "prod:" + action },
	} {
		require.NoError(t, receipt.Contract{HTTP: receipt.HTTP{Key: key}}.Check(), name)
	}
}

func TestHashKey(t *testing.T) {
	secret := []byte("0123456789abcdef")
	key := receipt.HashKey(secret)
	first := key("order-1/charge")
	// printf order-1/charge | openssl dgst -sha256 -hmac 0123456789abcdef
	require.Equal(t, "act-b1b08183c159273c00ecb5fd3e5fa9f07c51da4f1b6c0a8a6b09cce1d2604e97", first)
	require.NotEqual(t, first, key("order-1/refund"))
	require.NotEqual(t, first, receipt.HashKey([]byte("0123456789abcdeX"))("order-1/charge"), "the key depends on the secret")
	secret[0] = 'X'
	require.Equal(t, first, key("order-1/charge"), "HashKey copies the secret")
	require.Panics(t, func() { receipt.HashKey(secret[:15]) })
}

func TestRequestGet(t *testing.T) {
	r := receipt.Request{}
	_, err := r.Get(t.Context(), "/payouts")
	require.ErrorContains(t, err, "worker")
	ctx := context.WithValue(t.Context(), wire.GetKey{}, func(_ context.Context, path string) (receipt.Response, error) {
		return receipt.Response{Code: 200, Body: []byte(path)}, nil
	})
	a, err := r.Get(ctx, "/payouts")
	require.NoError(t, err)
	require.Equal(t, "/payouts", string(a.Body))
}

func TestReasonAsError(t *testing.T) {
	err := fmt.Errorf("ask the bank: %w", receipt.ReasonAuth)
	require.ErrorIs(t, err, receipt.ReasonAuth)
	reason, ok := errors.AsType[receipt.Reason](err)
	require.True(t, ok)
	require.Equal(t, receipt.ReasonAuth, reason)
	require.True(t, strings.HasSuffix(err.Error(), "unknown: auth"))
}
