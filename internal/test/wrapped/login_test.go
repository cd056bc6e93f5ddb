package wrapped_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
)

// This file tests the logins that inherit the ID of a write.

const (
	credentials = `{"secret":"hunter2"}`
	formType    = "application/x-www-form-urlencoded"
)

func TestKnownLoginIsForwardedSilently(t *testing.T) {
	for _, host := range []string{deskURL, "http://other.example"} {
		for _, login := range []struct{ method, path, body string }{
			{http.MethodPost, "/", "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&WebIdentityToken=hunter2"},
			{http.MethodPost, "/?Action=AssumeRole", ""},
			{http.MethodPut, "/latest/api/token", ""},
			{http.MethodPost, "/api/v3/app/installations/7/access_tokens", ""},
		} {
			plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
				w.next(respond(200, credentials), respond(200, credentials))
				w.do(w.Context(), login.method, host+login.path, login.body, "Content-Type", formType)

				ctx := w.id()
				w.do(ctx, login.method, host+login.path, login.body, "Content-Type", formType)
				w.post(ctx, deskURL+"/tickets", ticket)
			})
			require.Equal(t, plain.writes, wrapped.writes)
			require.Equal(t, plain.seen, wrapped.seen)
			require.NotContains(t, strings.Join(wrapped.events(), ""), "hunter2")
			require.Empty(t, wrapped.warnings)
		}
	}
}

func TestGuessedLoginIsForwardedWithAWarning(t *testing.T) {
	for _, url := range []string{
		deskURL + "/token", deskURL + "/api/token/", deskURL + "/api/v2/Login", deskURL + "/v1.1/session?next=1", deskURL + "/2024-01/signin",
		deskURL + "/v1/auth/approle/login", "http://other.example/authenticate", "http://other.example/s3cr3t/oauth2/v2.0/access_token",
	} {
		plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
			for n := range 2 {
				w.next(respond(200, credentials), succeed)
				ctx := w.order(n)
				w.post(ctx, url, credentials)
				w.post(ctx, deskURL+"/tickets", ticket)
			}
		})
		require.Equal(t, plain.writes, wrapped.writes, url)
		require.Len(t, wrapped.tickets, 2, url)
		require.NotContains(t, strings.Join(wrapped.events(), ""), "hunter2", url)
		require.Len(t, wrapped.warnings, 1, url)
		require.NotContains(t, wrapped.warnings[0], "s3cr3t")
	}
}

func TestWriteThatResemblesALogin(t *testing.T) {
	for _, write := range []struct{ method, path, body string }{
		{http.MethodPost, "/charge/token", ""},
		{http.MethodPost, "/v1/checkout/session", ""},
		{http.MethodPost, "/users/1/login", ""},
		{http.MethodPost, "/v1/tokens", ""},
		{http.MethodPost, "/charges?next=/token", ""},
		{http.MethodPut, "/session", ""},
		{http.MethodPost, "/", "Action=Publish&Message=Action%3DAssumeRole"},
		{http.MethodPost, "/?Action=Publish", "Action=AssumeRole"},
	} {
		w := run(t, intentlog.Target{}, true, func(w *world) {
			for range 2 {
				w.do(w.id(), write.method, deskURL+write.path, write.body, "Content-Type", formType)
			}
		})
		require.Equal(t, []string{first, first}, w.seen, write.path)
		require.Empty(t, w.warnings)
	}
}

func TestBaseProtectsAWriteAtALoginsURL(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.opts.Targets = intentlog.Targets{"desk": {Base: deskURL}, "sessions": {Base: deskURL + "/auth/session"}}
		w.client.Transport = w.open(w.opts).Wrap(w.transport)
		for n, path := range []string{"/auth/session", "/auth/session/?a=1"} {
			w.post(w.order(n), deskURL+path, ticket)
			w.post(w.order(n), deskURL+path, ticket)
		}
		w.post(w.id(), "http://other.example/credentials", ticket)
	})
	require.Equal(t, []string{first, first, second, second, "error"}, w.seen)
	require.Empty(t, w.warnings)
	require.ErrorIs(t, w.lastErr(), intentlog.ErrUnknownTarget)
	require.ErrorContains(t, w.lastErr(), "login")
	require.ErrorContains(t, w.lastErr(), "HTTP.NoEffect")
}
