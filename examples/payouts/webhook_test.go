package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// The handler of docs/webhooks.md acknowledges a chargeback, which no contract can judge.
func TestWebhookChargeback(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		contract                  receipt.Contract
		pending, paid, chargeback string
	}{
		"bank": {
			contract:   contract,
			pending:    `{"id":"P1","status":"processing"}`,
			paid:       `{"id":"P1","status":"paid"}`,
			chargeback: `{"id":"P1","status":"charged_back"}`,
		},
		"Adyen": {
			contract:   provider.Adyen(),
			pending:    `{"pspReference":"P1","resultCode":"Received"}`,
			paid:       `{"eventCode":"AUTHORISATION","success":"true","pspReference":"P1","merchantReference":"p1"}`,
			chargeback: `{"eventCode":"CHARGEBACK","success":"true","pspReference":"D1","originalReference":"P1","merchantReference":"p1"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serviceFor(t, c.contract, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Bank-Request-Id", "1")
				fmt.Fprint(w, c.pending)
			})
			_, err := s.worker.Do(t.Context(), "p1", action, intent.POST("bank", "/payments", map[string]string{"reference": "p1"}))
			require.ErrorIs(t, err, receipt.ErrPending)

			require.Equal(t, http.StatusInternalServerError, answerTo(s, c.chargeback), "it may be the result")
			require.Equal(t, http.StatusOK, answerTo(s, c.paid))
			require.ErrorIs(t, s.worker.Report(t.Context(), "p1", action, []byte(c.chargeback)), receipt.ReasonUnexpectedResponse)
			require.Equal(t, http.StatusOK, answerTo(s, c.chargeback))

			got, err := s.worker.Receipt(t.Context(), "p1", action)
			require.NoError(t, err)
			require.Equal(t, "P1", got.Reference)
		})
	}
}

// Adyen's event for a capture without a reference can't be attributed until the response is
// recorded. There is no lookup, so acknowledging the event would lose the result.
func TestWebhookAheadOfAdyensResponse(t *testing.T) {
	t.Parallel()
	const captured = `{"eventCode":"CAPTURE","success":"true","pspReference":"C1","originalReference":"P1"}`

	var s *service
	early := make(chan int, 1)
	s = serviceFor(t, provider.Adyen(), func(w http.ResponseWriter, _ *http.Request) {
		early <- answerTo(s, captured)
		fmt.Fprint(w, `{"pspReference":"C1","paymentPspReference":"P1","status":"received"}`)
	})
	_, err := s.worker.Do(t.Context(), "p1", action, intent.POST("bank", "/payments/P1/captures", struct{}{}))
	require.ErrorIs(t, err, receipt.ErrPending)
	require.Equal(t, http.StatusInternalServerError, <-early)

	require.Equal(t, http.StatusOK, answerTo(s, captured))
	_, err = s.worker.Receipt(t.Context(), "p1", action)
	require.NoError(t, err)
}

// serviceFor returns a service whose only target has the given contract and handler.
func serviceFor(t *testing.T, c receipt.Contract, bank http.HandlerFunc) *service {
	server := httptest.NewServer(bank)
	t.Cleanup(server.Close)

	targets := intentlog.Targets{"bank": {Base: server.URL, Contract: c}}
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: targets})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return &service{worker: w}
}

// answerTo returns the status with which s answers a verified webhook about the job p1.
func answerTo(s *service, object string) int {
	w := httptest.NewRecorder()
	s.report(w, httptest.NewRequest(http.MethodPost, "/webhooks/acme", nil), "p1", []byte(object))
	return w.Code
}
