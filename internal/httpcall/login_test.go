package httpcall_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
)

func TestIsLogin(t *testing.T) {
	const form, doc = "application/x-www-form-urlencoded", "application/json; charset=utf-8"
	for _, row := range []struct {
		method, url, media, body string
		login                    bool
	}{
		{"POST", "https://login.example/oauth2/v2.0/token", form, "client_id=1&grant_type=client_credentials", true},
		{"POST", "https://api.example/oauth/access_token", doc, `{"grant_type":"refresh_token"}`, true},
		{"POST", "https://oidc.eu-west-1.amazonaws.com/token", doc, `{"grantType":"refresh_token"}`, true},
		{"POST", "https://sts.amazonaws.com/", form, "Action=AssumeRole&Version=2011-06-15", true},
		{"POST", "https://sts.amazonaws.com", form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15", true},
		{"PUT", "http://169.254.169.254/latest/api/token", "", "", true},
		{"POST", "https://ghe.example/api/v3/app/installations/2/access_tokens", "", "", true},
		{"POST", "https://vault.example/v1/auth/approle/login", "", `{"role_id":"r","secret_id":"s"}`, true},
		{"POST", "https://hub.docker.com/v2/users/login", doc, `{"username":"u","password":"p"}`, true},
		{"POST", "https://api.example/api-token-auth/", form, "username=u&password=p", true},

		{"POST", "https://api.example/events/login", doc, `{"user":"u"}`, false},
		{"POST", "https://api.example/users/2/tokens", doc, `{"name":"ci","password":"p"}`, false},
		{"POST", "https://dynamodb.amazonaws.com/", doc, `{"Item":{"grant_type":{"S":"research"}}}`, false},
		{"POST", "https://hooks.example/", doc, `{"grant_type":"research"}`, false},
		{"POST", "https://sns.amazonaws.com/", form, "Action=Publish&Version=2010-03-31", false},
		{"POST", "https://api.stripe.com/v1/tokens", form, "card[number]=1", false},
		{"POST", "https://gitlab.example/api/v4/projects/2/access_tokens", doc, `{"name":"ci"}`, false},
		{"POST", "https://api.example/grants", form, "grant_type=money", false},
		{"GET", "https://api.example/token?grant_type=x", "", "", false}, // the method is safe
	} {
		req, err := http.NewRequestWithContext(t.Context(), row.method, row.url, strings.NewReader(row.body))
		require.NoError(t, err)
		req.Header.Set("Content-Type", row.media)
		require.Equal(t, row.login, httpcall.IsLogin(req), row.url)
		body, err := io.ReadAll(req.Body)
		require.NoError(t, err)
		require.Equal(t, row.body, string(body), "the body is still readable")
	}
}

// A response with more than a token may report a real effect.
func TestSendTokenResponse(t *testing.T) {
	const expiring = `{"token":"x","expires_at":"2026-01-01T00:00:00Z"}`
	for body, login := range map[string]bool{
		expiring + " from /auth/app":   true,
		expiring + " from /gift-cards": false, // the token is the purchase
		`{"access_token":"x","token_type":"bearer","expires_in":3600,"refresh_token":"y"}`: true,
		`{"accessToken":"x","expireTime":"2026-01-01T00:00:00Z"}`:                          true,

		`{"id":7,"name":"ci","token":"x","expires_at":"2026-01-01"}`:                      false, // GitLab created a permanent token
		`{"access_token":"x","token_type":"bearer","expires_in":3600,"user":{"id":"u1"}}`: false, // Supabase created a user
		`{"token":"x"}`:               false,
		`{"expires_at":"2026-01-01"}`: false,
		`token`:                       false,
	} {
		r := savedRequest()
		text, path, ok := strings.Cut(body, " from ")
		if ok {
			r.Intent.Path = path
		}
		s := serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) })
		a := decide.Send(t.Context(), s.Send, r)
		require.Equal(t, login, a.Result == decide.Refused, body)
		if login {
			require.Equal(t, httpcall.ReasonLogin, a.Reason)
			require.Empty(t, a.Reply.Body, "it is not saved")
		}
	}
}
