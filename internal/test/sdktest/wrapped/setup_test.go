package wrapped

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	twilioclient "github.com/twilio/twilio-go/client"
	openapi "github.com/twilio/twilio-go/rest/api/v2010"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// This file tests the set-ups that the manual quotes.

func wrapOAuth2(w *worker.Worker, client *http.Client) {
	t := client.Transport.(*oauth2.Transport)
	t.Base = w.Wrap(t.Base)
}

func TestFailedTokenFetchCostsNoReview(t *testing.T) {
	s := newService(t, func(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
		if r.URL.Path != "/token" {
			respond(w, s.write(), http.StatusCreated, `{"id":%d}`, s.commit(body))
			return
		}
		s.logins++
		if s.logins == 1 {
			respond(w, "", http.StatusServiceUnavailable, "{}")
			return
		}
		respond(w, "", http.StatusOK, `{"access_token":"token-1","token_type":"bearer"}`)
	})

	config := clientcredentials.Config{ClientID: "shop", TokenURL: "https://login.example/token", AuthStyle: oauth2.AuthStyleInHeader}
	client := config.Client(context.WithValue(t.Context(), oauth2.HTTPClient, s.plain()))
	wrapOAuth2(intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"desk": {Base: "https://desk.example"}}}), client)

	for delivery := range 3 {
		req, err := http.NewRequestWithContext(worker.WithID(t.Context(), "order-1/ticket"), http.MethodPost, "https://desk.example/tickets", strings.NewReader("{}"))
		require.NoError(t, err)
		resp, err := client.Do(req)
		if delivery == 0 {
			require.ErrorAs(t, err, new(*oauth2.RetrieveError))
			continue
		}
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusCreated, resp.StatusCode)
	}
	require.Equal(t, counts{writes: 1, effects: 1, logins: 2}, s.counts())
}

type withID struct {
	wrapped http.RoundTripper
	id      string
}

func (t withID) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.wrapped.RoundTrip(req.WithContext(worker.WithID(req.Context(), t.id)))
}

func TestSDKWithoutContext(t *testing.T) {
	s := newService(t, func(s *service, w http.ResponseWriter, _ *http.Request, body []byte) {
		w.Header().Set("Twilio-Request-Id", "RQ1")
		respond(w, s.write(), http.StatusCreated, `{"sid":"SM%d","status":"queued"}`, s.commit(body))
	})
	wrapped, _ := s.wrapped(t, intentlog.Target{Contract: provider.Twilio()})

	for range 2 {
		c := &twilioclient.Client{Credentials: twilioclient.NewCredentials("AC1", "secret")}
		c.HTTPClient = &http.Client{Transport: withID{wrapped.Transport, "order-1/sms"}}
		c.SetAccountSid("AC1")

		message, err := openapi.NewApiServiceWithClient(c).CreateMessage(new(openapi.CreateMessageParams).SetTo("+15005550006").SetBody("Shipped"))
		require.NoError(t, err)
		require.Equal(t, "SM1", *message.Sid)
	}
	require.Equal(t, counts{writes: 1, effects: 1}, s.counts())
}
