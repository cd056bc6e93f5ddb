package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/bwmarrin/discordgo"
	"github.com/sendgrid/rest"
	"github.com/sendgrid/sendgrid-go"
	"github.com/sendgrid/sendgrid-go/helpers/mail"
	"github.com/slack-go/slack"
	twilioclient "github.com/twilio/twilio-go/client"
	openapi "github.com/twilio/twilio-go/rest/api/v2010"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

func setupSlack(w *intentlog.Worker) *slack.Client {
	return slack.New("xoxb-test", slack.OptionHTTPClient(w.Client()))
}

func slackClient() client {
	return client{
		name: "slack-go", found: true, setup: "setupSlack",
		target: intentlog.Target{Contract: provider.Slack(), Auth: intentlog.Bearer("xoxb-test")},
		vendor: vendor{
			effect: func(r *http.Request, _ []byte) bool { return r.URL.Path == "/api/chat.postMessage" },
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				if r.Header.Get("Authorization") != "Bearer xoxb-test" || strings.Contains(string(e.body), "xoxb") {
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
					messages = append(messages, fmt.Sprintf(`{"ts":"17.%06d","text":%q,"metadata":%s}`, e.n, form.Get("text"), form.Get("metadata")))
				}
				respond(w, 200, `{"ok":true,"messages":[%s]}`, strings.Join(messages, ","))
			},
		},
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
			_, ts, err := setupSlack(w).PostMessageContext(ctx, "C1", slack.MsgOptionText("shipped", false),
				slack.MsgOptionMetadata(slack.SlackMetadata{EventType: "order", EventPayload: map[string]any{"id": job + "/" + name}}))
			return ts, err
		},
		own: func(err error) bool { return isA[slack.SlackErrorResponse](err) || isA[*slack.RateLimitedError](err) },
	}
}

// twilio-go takes no context, so each call has a client of its own.
func setupTwilio(ctx context.Context, w *intentlog.Worker) *openapi.ApiService {
	c := &twilioclient.Client{Credentials: twilioclient.NewCredentials("AC1", "secret"), HTTPClient: w.ClientFor(ctx)}
	c.SetAccountSid("AC1")
	return openapi.NewApiServiceWithClient(c)
}

func twilioClient() client {
	return client{
		name: "twilio-go", setup: "setupTwilio",
		target: intentlog.Target{Contract: provider.Twilio(), Auth: basic("AC1", "secret")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 201, `{"sid":"SM%d","status":"queued","body":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"code":21211,"message":"Invalid 'To' Phone Number","status":400}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"code":20429,"message":"Too Many Requests","status":429}`)
			},
			other: func(w http.ResponseWriter, _ *http.Request, _ []effect) { respond(w, 200, `{"messages":[]}`) },
		},
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
			m, err := setupTwilio(ctx, w).CreateMessage((&openapi.CreateMessageParams{}).SetTo("+491").SetFrom("+492").SetBody("shipped"))
			if err != nil {
				return "", err
			}
			return *m.Sid, nil
		},
		own: isA[*twilioclient.TwilioRestError],
	}
}

func basic(user, password string) func(*http.Request) error {
	return func(r *http.Request) error { r.SetBasicAuth(user, password); return nil }
}

// sendgrid-go uses the global sendgrid.DefaultClient. Send with this client instead.
func setupSendGrid(w *intentlog.Worker) *rest.Client { return &rest.Client{HTTPClient: w.Client()} }

func sendgridClient() client {
	return client{
		name: "sendgrid-go", setup: "setupSendGrid",
		target: intentlog.Target{Contract: provider.SendGrid(), Auth: intentlog.Bearer("SG.test")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, _ string) {
				w.Header().Set("X-Message-Id", fmt.Sprintf("m%d", e.n))
				w.WriteHeader(http.StatusAccepted)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"errors":[{"message":"Does not contain a valid address."}]}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 429, `{"errors":[{"message":"too many requests"}]}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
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

// An upload takes three requests, to two hosts. Each gets a name of its own, and the last is
// the effect.
func slackUploadClient() client {
	c := slackClient()
	c.name, c.setup, c.found, c.also = "slack-go upload", "", false, "https://files.slack.com"
	c.vendor.effect = func(r *http.Request, _ []byte) bool { return r.URL.Path == "/api/files.completeUploadExternal" }
	c.vendor.done = func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
		respond(w, 200, `{"ok":true,"files":[{"id":"F%d","title":%q}]}`, e.n, pad)
	}
	urls := 0 // each is another
	c.vendor.other = func(w http.ResponseWriter, r *http.Request, _ []effect) {
		switch r.URL.Path {
		case "/api/files.getUploadURLExternal":
			urls++
			respond(w, 200, `{"ok":true,"upload_url":"https://files.slack.com/upload/v1/%d","file_id":"F%d"}`, urls, urls)
		default:
			respond(w, 200, `"OK - 4"`)
		}
	}
	c.do = func(ctx context.Context, w *intentlog.Worker) (string, error) {
		f, err := setupSlack(w).UploadFileContext(ctx, slack.UploadFileParameters{Filename: "invoice.txt", FileSize: 5, Content: "17.99", Channel: "C1"})
		if err != nil {
			return "", err
		}
		return f.ID, nil
	}
	return c
}

// discordgo takes no context, so each call has a client of its own.
func setupDiscord(ctx context.Context, w *intentlog.Worker) (*discordgo.Session, error) {
	s, err := discordgo.New("Bot test")
	if err == nil {
		s.Client = w.ClientFor(ctx)
	}
	return s, err
}

func discordClient() client {
	return client{
		name: "discordgo", setup: "setupDiscord",
		target: intentlog.Target{
			Base: "https://discord.com/api", Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404}}},
			Auth: func(r *http.Request) error { r.Header.Set("Authorization", "Bot test"); return nil },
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
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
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
