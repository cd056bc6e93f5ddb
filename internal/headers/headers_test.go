package headers_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/headers"
)

// The headers and query parameters that real clients send.
func TestSecret(t *testing.T) {
	for client, names := range map[string][]string{
		"any":              {"Authorization", "Proxy-Authorization", "Cookie", "Set-Cookie", "X-Csrf-Token", "X-Forwarded-Authorization", "DPoP"},
		"Algolia":          {"X-Algolia-API-Key"},
		"Anthropic":        {"X-Api-Key"},
		"AWS":              {"X-Amz-Security-Token", "X-Amz-Signature", "X-Amz-Credential", "X-Amz-Server-Side-Encryption-Customer-Key"},
		"Azure":            {"Api-Key", "Ocp-Apim-Subscription-Key", "X-Functions-Key", "X-Ms-Encryption-Key", "sig", "X-Ms-Authorization-Auxiliary"},
		"Cloudflare":       {"X-Auth-Key", "X-Auth-User-Service-Key", "Cf-Access-Client-Secret"},
		"Coinbase, Kraken": {"CB-ACCESS-KEY", "CB-ACCESS-SIGN", "CB-ACCESS-PASSPHRASE", "API-Sign"},
		"Datadog":          {"DD-API-KEY", "DD-APPLICATION-KEY"},
		"Fastly":           {"Fastly-Key"},
		"GitHub, GitLab":   {"PRIVATE-TOKEN", "JOB-TOKEN", "X-GitHub-OTP", "access_token", "client_secret"},
		"Google":           {"X-Goog-Api-Key", "X-Goog-Iam-Authorization-Token", "X-Goog-Encryption-Key", "key", "developer-token"},
		"Honeycomb":        {"X-Honeycomb-Team"},
		"New Relic":        {"Api-Key", "X-Insert-Key", "X-License-Key"},
		"PayPal":           {"PayPal-Auth-Assertion"},
		"Plaid":            {"PLAID-SECRET"},
		"Postmark":         {"X-Postmark-Server-Token"},
		"Sentry":           {"X-Sentry-Auth"},
		"Shopify":          {"X-Shopify-Access-Token", "X-Shopify-Storefront-Access-Token"},
		"Slack":            {"token", "X-Slack-Signature"},
		"Stripe":           {"Stripe-Signature"},
		"Supabase":         {"apikey"},
		"Vault":            {"X-Vault-Token"},
		"old SMS gateways": {"password", "passwd", "pwd", "pass"},
		"Vonage":           {"api_secret", "api_key"},
	} {
		for _, name := range names {
			require.True(t, headers.Secret(name), "%s: %s", client, name)
		}
	}
	for client, names := range map[string][]string{
		"any": {
			"Accept", "Content-Type", "Content-Encoding", "Content-Md5", "Digest", "User-Agent", "Prefer", "If-Match", "Traceparent",
			"Idempotency-Key", "X-Idempotency-Key", "idempotency_key", "Idempotency-Token", "author", "author_id", "authority", "limit", "design",
		},
		"Anthropic": {"Anthropic-Version", "Anthropic-Beta"},
		"AWS": {
			"X-Amz-Target", "X-Amz-Date", "X-Amz-Content-Sha256", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request", "X-Amz-Acl",
			"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id",
		},
		"Azure":    {"X-Ms-Version", "X-Ms-Date", "X-Ms-Client-Request-Id", "Repeatability-Request-Id", "X-Ms-Documentdb-Partitionkey"},
		"Fastly":   {"Surrogate-Key"},
		"GitHub":   {"X-GitHub-Api-Version"},
		"Google":   {"X-Goog-Api-Client", "X-Goog-User-Project", "X-Goog-Request-Params", "requestId"},
		"OpenAI":   {"OpenAI-Organization", "OpenAI-Project", "OpenAI-Beta", "X-Stainless-Retry-Count", "X-Stainless-Package-Version"},
		"PayPal":   {"PayPal-Request-Id", "PayPal-Partner-Attribution-Id", "PayPal-Client-Metadata-Id"},
		"SendGrid": {"On-Behalf-Of"},
		"Shopify":  {"X-Shopify-Api-Features"},
		"Square":   {"Square-Version"},
		"Stripe":   {"Stripe-Account", "Stripe-Version", "Stripe-Context", "X-Stripe-Client-User-Agent", "X-Stripe-Client-Telemetry"},
		"Twilio":   {"X-Twilio-Webhook-Enabled"},
	} {
		for _, name := range names {
			require.False(t, headers.Secret(name), "%s: %s", client, name)
		}
	}
}

func TestConnection(t *testing.T) {
	for _, name := range []string{"Connection", "te", "TRANSFER-ENCODING", "Keep-Alive", "Upgrade", "Host", "Content-Length", "Expect", "HTTP2-Settings"} {
		require.True(t, headers.Connection(name), name)
	}
	for _, name := range []string{"Content-Type", "Content-Encoding", "Accept", "Idempotency-Key"} {
		require.False(t, headers.Connection(name), name)
	}
}

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		`/pay?id=7&password=sword?fish;x&n=1`:                    `/pay?id=7&password=xxxxx&n=1`,
		`/pay?user=ada;password=swordfish`:                       `/pay?user=ada;password=xxxxx`,
		`/pay?user[password]=swordfish: EOF`:                     `/pay?user[password]=xxxxx EOF`,
		`/pay?next=/done?token=swordfish&n=1`:                    `/pay?next=/done?token=xxxxx&n=1`,
		`{"url":"\/?n=1\u0026pwd=sword\/fish"}`:                  `{"url":"\/?n=1\u0026pwd=xxxxx"}`,
		`url=%2Fdone%3Fn%3D1%26token%3Dsword%2Ffish%26m%3D2&n=1`: `url=%2Fdone%3Fn%3D1%26token%3Dxxxxx%26m%3D2&n=1`,
		`https://ada:swordfish@bank.example/?code=DE`:            `https://ada:xxxxx@bank.example/?code=DE`,
	} {
		require.Equal(t, want, headers.Redact(text))
	}
}

func TestHideURLs(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://a.example/bot1:secret/send": EOF`:          `Post "https://a.example/xxxxx/send": EOF`,
		`Post "https://a.example/send?k=a \"b\" c": EOF`:          `Post "https://a.example/send?xxxxx": EOF`,
		`Get "https://secret@a.example:8443?secret": EOF`:         `Get "https://a.example:8443?xxxxx": EOF`,
		`at https://a.example/secret: EOF (http://[::1]/secret).`: `at https://a.example/xxxxx: EOF (http://[::1]/xxxxx).`,
		`https://a.example/send, https://a.example/ or /other`:    `https://a.example/send, https://a.example/ or /other`,
	} {
		require.Equal(t, want, headers.HideURLs(text, "/send"))
	}
	for _, path := range []string{"", "/"} {
		require.Equal(t, "https://a.example/xxxxx", headers.HideURLs("https://a.example/secret", path))
	}
}
