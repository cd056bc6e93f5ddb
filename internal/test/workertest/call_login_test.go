package workertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// tokenService is a service that issues tokens and requires the latest one.
type tokenService struct {
	*httptest.Server
	tokens, effects atomic.Int32
	keys            []string // of the effects
}

func newTokenService(t *testing.T, logins string) *tokenService {
	g := &tokenService{}
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		token := fmt.Sprintf("ghs_secret%d", g.tokens.Load())
		switch {
		case strings.HasPrefix(r.URL.Path, logins):
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, `{"token":"ghs_secret%d","expires_at":"2026-01-01T00:00:00Z"}`, g.tokens.Add(1))
		case r.Header.Get("Authorization") != "Bearer "+token:
			w.WriteHeader(http.StatusUnauthorized)
		case r.Method == http.MethodPost:
			g.effects.Add(1)
			g.keys = append(g.keys, r.Header.Get("Idempotency-Key"))
			fmt.Fprint(w, `{"id":1}`)
		default:
			fmt.Fprint(w, "read")
		}
	}))
	t.Cleanup(g.Close)
	return g
}

// loginAndPost returns an SDK call that logs in and then sends a mail.
func loginAndPost(w *intentlog.Worker, g *tokenService, login string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, _, text, err := post(ctx, w.Client(), g.URL+login, "")
		if err != nil {
			return err
		}
		_, rest, _ := strings.Cut(text, `"token":"`)
		token, _, _ := strings.Cut(rest, `"`)
		_, _, _, err = post(ctx, w.Client(), g.URL+"/mails", "hello", "Authorization", "Bearer "+token)
		return err
	}
}

func TestCallLogin(t *testing.T) {
	for name, row := range map[string]struct {
		login, key string
	}{
		"detected_by_request":  {"/app/installations/2/access_tokens", "order-1/mail"},
		"detected_by_response": {"/gate/login", "order-1/mail~2"},
	} {
		t.Run(name, func(t *testing.T) {
			g, st := newTokenService(t, row.login), memstore.New()
			w := open(t, st, "w", intentlog.Target{Base: g.URL})
			for range 2 { // the second run gets a new token
				require.NoError(t, w.Call(t.Context(), "order-1", "mail", loginAndPost(w, g, row.login)))
			}
			require.Equal(t, []string{row.key}, g.keys)
			require.EqualValues(t, 2, g.tokens.Load())
			_, err := w.Receipt(t.Context(), "order-1", "mail")
			require.NoError(t, err)
			require.NotContains(t, logText(t, st), "ghs_secret")

			err = w.Call(t.Context(), "order-1", "other", func(ctx context.Context) error {
				_, _, _, err := post(ctx, w.Client(), g.URL+row.login, "") // and then the process dies
				return err
			})
			require.NoError(t, err)
			_, err = w.Receipt(t.Context(), "order-1", "other")
			require.ErrorIs(t, err, receipt.ErrAbsent, "a login is not an action")
		})
	}
}

// Tokens may come from a host that is not a target.
func TestCallLoginAtOtherHost(t *testing.T) {
	for name, row := range map[string]struct{ path, media, body string }{
		"OAuth":       {"/oauth/token", "application/x-www-form-urlencoded", "grant_type=client_credentials&scope=pay"},
		"OAuth_JSON":  {"/oauth/token", "application/json", `{"grant_type":"client_credentials"}`},
		"OAuth_query": {"/oauth/token?grant_type=account_credentials&account_id=1", "", ""},
		"AWS_role":    {"/", "application/x-www-form-urlencoded", "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&WebIdentityToken=x"},
		"Google":      {"/v1/projects/-/serviceAccounts/a@b:generateAccessToken", "application/json", "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(w, r.Body)
			}))
			defer srv.Close()
			w := open(t, memstore.New(), "w", intentlog.Target{Base: "http://pay.test"})
			a := callSDK(t.Context(), w, "charge", srv.URL+row.path, row.body, "Content-Type", row.media)
			require.NoError(t, a.err)
			require.Equal(t, row.body, a.text)
			_, err := w.Receipt(t.Context(), "order-1", "charge")
			require.ErrorIs(t, err, receipt.ErrAbsent)
		})
	}
}

// A response with a token does not make a request repeatable.
func TestCallTokenIsEffect(t *testing.T) {
	made := 0
	seen := map[string]bool{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		if key == "" || !seen[key] {
			seen[key] = true
			made++ // the service keeps its keys
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(201)
		_, _ = w.Write([]byte(`{"token":"GIFT-1234","expires_at":"2027-01-01T00:00:00Z"}`))
	}))
	defer srv.Close()
	w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{"gifts": {
		Base: srv.URL, Contract: receipt.Contract{KeyTTL: 24 * time.Hour},
	}}})
	require.NoError(t, err)
	defer w.Close()
	for range 2 {
		err = w.Call(t.Context(), "order", "gift", func(ctx context.Context) error {
			_, _, _, err := post(ctx, w.Client(), srv.URL+"/gift-cards", `{"amount":50}`)
			return err
		})
		require.NoError(t, err)
	}
	require.Equal(t, 1, made)
}
