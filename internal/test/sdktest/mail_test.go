package sdktest

import (
	"context"
	"net/http"
	"strings"

	"github.com/mailgun/mailgun-go/v5"
	"github.com/resend/resend-go/v3"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

func setupResend(w *worker.Worker) *resend.Client {
	return resend.NewCustomClient(w.Client(), "re_test")
}

func resendClient() client {
	return client{
		name: "resend-go", pattern: "POST /emails", keys: true,
		target: intentlog.Target{Contract: provider.Resend(), Auth: intentlog.Bearer("re_test")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"id":"49a3-%d","note":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 422, `{"statusCode":422,"name":"validation_error","message":"Invalid to field."}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"statusCode":429,"name":"rate_limit_exceeded","message":"Too many requests."}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			sent, err := setupResend(w).Emails.SendWithContext(ctx, &resend.SendEmailRequest{From: "a@example.com", To: []string{"b@example.com"}, Subject: "Shipped", Text: "On its way."})
			if err != nil {
				return "", err
			}
			return sent.Id, nil
		},
		// The SDK turns the service's message into an untyped error.
		own: func(err error) bool {
			return strings.Contains(err.Error(), "Invalid to field") || strings.Contains(err.Error(), "oo many requests") || isA[*resend.RateLimitError](err)
		},
	}
}

func setupMailgun(w *worker.Worker) *mailgun.Client {
	mg := mailgun.NewMailgun("key-test")
	mg.SetHTTPClient(w.Client())
	return mg
}

// mailgunClient uses a new multipart boundary for each request.
func mailgunClient() client {
	return client{
		name: "mailgun-go", pattern: "POST /v3/{domain}/messages",
		target: intentlog.Target{
			Base: mailgun.APIBase, Auth: intentlog.BasicAuth("api", "key-test"),
			Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400}}},
		},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"id":"<%d@example.com>","message":%q}`, e.n, "Queued. "+pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"message":"to parameter is not a valid address"}`)
			},
			busy:  func(w http.ResponseWriter, _ *http.Request) { respond(w, 429, `{"message":"slow down"}`) },
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			mg := setupMailgun(w)
			m := mailgun.NewMessage("example.com", "a@example.com", "Shipped", "On its way.", "b@example.com")
			m.AddBufferAttachment("invoice.txt", []byte("17.99"))
			sent, err := mg.Send(ctx, m)
			return sent.ID, err
		},
		own: isA[*mailgun.UnexpectedResponseError],
	}
}
