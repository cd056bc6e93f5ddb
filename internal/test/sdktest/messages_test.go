package sdktest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/bwmarrin/discordgo"
	"github.com/sendgrid/rest"
	"github.com/sendgrid/sendgrid-go"
	"github.com/sendgrid/sendgrid-go/helpers/mail"
	"github.com/slack-go/slack"
	"github.com/stretchr/testify/require"
	twilioclient "github.com/twilio/twilio-go/client"
	openapi "github.com/twilio/twilio-go/rest/api/v2010"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

func setupSlack(w *worker.Worker) *slack.Client {
	return slack.New("xoxb-test", slack.OptionHTTPClient(w.Client()))
}

func slackClient() client {
	return client{
		name: "slack-go", pattern: "POST /chat.postMessage", found: true,
		target: intentlog.Target{Contract: provider.Slack(), Auth: intentlog.Bearer("xoxb-test")},
		vendor: vendor{
			effect: func(r *http.Request, _ []byte) bool { return r.URL.Path == "/api/chat.postMessage" },
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				if form, _ := url.ParseQuery(string(e.body)); form.Get("token") != "xoxb-test" {
					respond(w, 200, `{"ok":false,"error":"invalid_auth"}`)
					return
				}
				respond(w, 200, `{"ok":true,"channel":"C1","ts":"17.%06d","message":{"text":%q}}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 200, `{"ok":false,"error":"channel_not_found"}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 429, `{"ok":false,"error":"ratelimited"}`)
			},
			other: func(w http.ResponseWriter, r *http.Request, effects []effect) {
				var messages []string
				for _, e := range effects {
					form, _ := url.ParseQuery(string(e.body))
					messages = append(messages, fmt.Sprintf(`{"ts":"17.%06d","bot_id":"B1","text":%q,"metadata":%s}`, e.n, form.Get("text"), form.Get("metadata")))
				}
				respond(w, 200, `{"ok":true,"bot_id":"B1","messages":[%s]}`, strings.Join(messages, ",")) // also for auth.test
			},
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			_, ts, err := setupSlack(w).PostMessageContext(ctx, "C1", slack.MsgOptionText("shipped", false),
				slack.MsgOptionMetadata(slack.SlackMetadata{EventType: "order", EventPayload: map[string]any{"id": job + "/" + name}}))
			return ts, err
		},
		own: func(err error) bool { return isA[slack.SlackErrorResponse](err) || isA[*slack.RateLimitedError](err) },
	}
}

// twilio-go takes no context, so each call has a client of its own.
func setupTwilio(ctx context.Context, w *worker.Worker) *openapi.ApiService {
	c := &twilioclient.Client{Credentials: twilioclient.NewCredentials("AC1", "secret"), HTTPClient: w.ClientFor(ctx)}
	c.SetAccountSid("AC1")
	return openapi.NewApiServiceWithClient(c)
}

func twilioClient() client {
	return client{
		name: "twilio-go", pattern: "POST /2010-04-01/Accounts/{sid}/Messages.json",
		target: intentlog.Target{Contract: provider.Twilio(), Auth: intentlog.BasicAuth("AC1", "secret")},
		vendor: vendor{
			header: [2]string{"Twilio-Request-Id", "RQ1"},
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 201, `{"sid":"SM%d","status":"queued","body":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"code":21211,"message":"Invalid 'To' Phone Number","status":400}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"code":20429,"message":"Too Many Requests","status":429}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			m, err := setupTwilio(ctx, w).CreateMessage((&openapi.CreateMessageParams{}).SetTo("+491").SetFrom("+492").SetBody("shipped"))
			if err != nil {
				return "", err
			}
			return *m.Sid, nil
		},
		own: isA[*twilioclient.TwilioRestError],
	}
}

// sendgrid-go uses the global sendgrid.DefaultClient. Send with this client instead.
func setupSendGrid(w *worker.Worker) *rest.Client { return &rest.Client{HTTPClient: w.Client()} }

func sendgridClient() client {
	return client{
		name: "sendgrid-go", pattern: "POST /v3/mail/send",
		target: intentlog.Target{Contract: provider.SendGrid(), Auth: intentlog.Bearer("SG.test")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, _ string) {
				w.Header().Set("X-Message-Id", fmt.Sprintf("m%d", e.n))
				w.WriteHeader(http.StatusAccepted)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"errors":[{"message":"Does not contain a valid address.","field":"from.email"}]}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"errors":[{"message":"too many requests"}]}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			req := sendgrid.GetRequest("SG.test", "/v3/mail/send", "")
			req.Method = rest.Post
			req.Body = mail.GetRequestBody(mail.NewSingleEmail(mail.NewEmail("a", "a@example.com"), "Shipped", mail.NewEmail("b", "b@example.com"), "It is on its way.", ""))
			resp, err := setupSendGrid(w).SendWithContext(ctx, req)
			switch {
			case err != nil:
				return "", err
			case resp.StatusCode >= 300: // the client leaves it to its caller
				return "", statusError(resp.StatusCode)
			}
			return resp.Headers["X-Message-Id"][0], nil
		},
		own: isA[statusError],
	}
}

// statusError is the error for a status that the SDK leaves to its caller.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("status %d", int(e)) }

// field returns a string of a JSON object.
func field(body []byte, name string) string {
	var doc map[string]any
	_ = json.Unmarshal(body, &doc)
	s, _ := doc[name].(string)
	return s
}

// uploadTarget performs Slack's upload, which takes three requests to two hosts, as one action. api
// has an ordinary HTTP client.
func uploadTarget(api *slack.Client) intentlog.Target {
	return intentlog.Target{Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		text := string(r.Intent.Payload)
		file, err := api.UploadFileContext(ctx, slack.UploadFileParameters{Channel: "C1", Filename: "invoice.txt", Content: text, FileSize: len(text)})
		if err != nil {
			return nil, err // the outcome is unknown
		}
		return &receipt.Receipt{Reference: file.ID}, nil
	}}
}

// A method with several requests is refused in a Call before any effect. It works in Target.Send.
func TestUpload(t *testing.T) {
	c := slackClient()
	c.vendor.effect = func(r *http.Request, _ []byte) bool { return r.URL.Path == "/api/files.completeUploadExternal" }
	c.vendor.done = func(w http.ResponseWriter, _ *http.Request, e effect, _ string) {
		respond(w, 200, `{"ok":true,"files":[{"id":"F%d"}]}`, e.n)
	}
	c.vendor.other = func(w http.ResponseWriter, _ *http.Request, _ []effect) {
		respond(w, 200, `{"ok":true,"upload_url":"https://files.slack.com/upload/v1/1","file_id":"F1"}`)
	}
	s := newWorld(t, c, false)
	err := s.worker.Call(t.Context(), job, name, requestOf("POST /files.completeUploadExternal"), func(ctx context.Context) error {
		_, err := setupSlack(s.worker).UploadFileContext(ctx, slack.UploadFileParameters{Channel: "C1", Filename: "a", Content: "a", FileSize: 1})
		return err
	})
	require.ErrorIs(t, err, intentlog.ErrUnexpectedRequest)
	require.NoError(t, s.count(0, 0))

	api := slack.New("xoxb-test", slack.OptionHTTPClient(&http.Client{Transport: s.transport()}))
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"uploads": uploadTarget(api)}})
	upload := intent.Intent{Target: "uploads", Payload: []byte("17.99")}
	for range 2 {
		got, err := w.Do(t.Context(), "order-1", "invoice", upload)
		require.NoError(t, err)
		require.Equal(t, "F1", got.Reference)
	}
	s.next(lose)
	for range 2 {
		_, err = w.Do(t.Context(), "order-2", "invoice", upload)
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}
	require.NoError(t, s.count(2, 2))
}

// discordgo takes no context, so each call has a client of its own.
func setupDiscord(ctx context.Context, w *worker.Worker) (*discordgo.Session, error) {
	s, err := discordgo.New("Bot test")
	if err == nil {
		s.Client = w.ClientFor(ctx)
	}
	return s, err
}

func discordClient() client {
	return client{
		name: "discordgo", pattern: "POST /v9/channels/{id}/messages",
		target: intentlog.Target{
			Base: "https://discord.com/api", Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404}}},
			Auth: intentlog.HeaderAuth("Authorization", "Bot test"),
		},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"id":"%d","channel_id":"1","content":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"code":50006,"message":"Cannot send an empty message"}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 429, `{"message":"You are being rate limited.","retry_after":0.5,"global":false}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			s, err := setupDiscord(ctx, w)
			if err != nil {
				return "", err
			}
			m, err := s.ChannelMessageSend("1", "shipped")
			if err != nil {
				return "", err
			}
			return m.ID, nil
		},
		own: isA[*discordgo.RESTError],
	}
}
