package sdktest

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// A correct program passes its tests with package intenttest, whichever SDK with a built-in
// contract it uses. The SDKs are configured as in production, and the service has its default
// responses.
func TestIntenttest(t *testing.T) {
	// Each SDK comes with a response that its service uses to reject a request.
	for _, sdk := range []struct {
		client
		rejection intenttest.Fault
	}{
		{anthropicClient(), intenttest.Respond(400, `{"type":"error","error":{"type":"invalid_request_error"}}`)},
		{githubClient(), intenttest.Respond(404, `{"message":"Not Found"}`)},
		{openaiClient(), intenttest.Respond(400, `{"error":{"type":"invalid_request_error"}}`)},
		{pagerdutyClient(), intenttest.Respond(400, `{"status":"invalid event","errors":["No summary"]}`)},
		{paypalClient(), intenttest.Respond(400, `{"name":"INVALID_REQUEST"}`)},
		{resendClient(), intenttest.Respond(422, `{"statusCode":422,"name":"validation_error"}`)},
		{s3Client(), intenttest.Respond(404, `<Error><Code>NoSuchBucket</Code></Error>`)},
		{sendgridClient(), intenttest.Respond(400, `{"errors":[{"field":"from"}]}`)},
		{sesClient(), intenttest.Respond(400, `{"__type":"MessageRejected"}`)},
		{slackClient(), intenttest.Respond(200, `{"ok":false,"error":"channel_not_found"}`)},
		{sqsClient(false), intenttest.Respond(400, `{"__type":"QueueDoesNotExist"}`)},
		{sqsClient(true), intenttest.Respond(400, `{"__type":"QueueDoesNotExist"}`)},
		{stripeClient(), intenttest.Respond(402, `{"error":{"type":"card_error"}}`)},
		{twilioClient(), intenttest.Respond(400, `{"code":21211,"status":400}`)},
	} {
		// After a lost response, a key or a lookup resolves the action. After a lost request, only
		// a key does.
		afterLostResponse := "held"
		afterLostRequest := "held"
		if sdk.keys || sdk.found {
			afterLostResponse = "confirmed"
		}
		effectsAfterLostRequest := 0
		if sdk.keys {
			afterLostRequest = "confirmed"
			effectsAfterLostRequest = 1
		}

		for _, c := range []struct {
			name    string
			faults  []intenttest.Fault
			outcome string
			effects int
		}{
			{"success", nil, "confirmed", 1},
			{"rejected", []intenttest.Fault{sdk.rejection}, "rejected", 0},
			{"response lost", []intenttest.Fault{intenttest.LoseResponse}, afterLostResponse, 1},
			{"request lost", []intenttest.Fault{intenttest.LoseRequest}, afterLostRequest, effectsAfterLostRequest},
			{"crash", []intenttest.Fault{intenttest.Crash}, afterLostResponse, 1},
		} {
			t.Run(sdk.name+"/"+c.name, func(t *testing.T) {
				t.Parallel()

				service := intenttest.NewService(t, sdk.target.Contract)
				service.Base = cmp.Or(sdk.target.Base, sdk.target.Contract.HTTP.Base)
				service.Next(c.faults...)
				targets := intentlog.Targets{"service": service.Target()}
				w := intenttest.Open(t, &worker.Options{Targets: targets})

				call := func() string {
					ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
					defer cancel()

					var id string
					err := w.Call(ctx, job, name, intent.Match("service", sdk.pattern), func(ctx context.Context) (err error) {
						id, err = sdk.do(ctx, w)
						return err
					})
					switch {
					case err == nil && (id == "" || id == "0"):
						return "confirmed without an ID"
					case err == nil:
						return "confirmed"
					case errors.Is(err, intentlog.ErrNoEffect):
						return "rejected"
					case errors.As(err, new(*intentlog.HeldError)):
						return "held"
					}
					return err.Error()
				}

				first := call()
				if c.name == "crash" {
					require.NotEqual(t, "confirmed", first)
					w = intenttest.Reopen(t, w, targets)
				} else {
					require.Equal(t, c.outcome, first)
				}

				// A queue redelivers the message.
				require.Equal(t, c.outcome, call())
				require.Len(t, service.Effects(), c.effects)
			})
		}
	}
}
