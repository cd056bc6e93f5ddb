package sdktest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/Khan/genqlient/graphql"
	"github.com/anthropics/anthropic-sdk-go/v2"
	anthropicoption "github.com/anthropics/anthropic-sdk-go/v2/option"
	"github.com/google/go-github/v94/github"
	"github.com/openai/openai-go/v4"
	"github.com/openai/openai-go/v4/option"
	"github.com/vektah/gqlparser/v2/gqlerror"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

func setupGitHub(w *worker.Worker) (*github.Client, error) {
	return github.NewClient(github.WithTransport(w.Client().Transport), github.WithAuthToken("ghp_test"))
}

func githubClient() client {
	return client{
		name: "go-github", pattern: "POST /repos/{owner}/{repo}/issues", found: true,
		target: intentlog.Target{Contract: provider.GitHub(), Auth: intentlog.Bearer("ghp_test")},
		vendor: vendor{
			header: [2]string{"X-Github-Request-Id", "r1"},
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 201, `{"id":%d,"number":%d,"title":%q}`, e.n, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 422, `{"message":"Validation Failed","errors":[{"resource":"Issue","field":"title","code":"missing_field"}]}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 403, `{"message":"You have exceeded a secondary rate limit.","documentation_url":"https://docs.github.com/#secondary-rate-limits"}`)
			},
			other: func(w http.ResponseWriter, r *http.Request, effects []effect) {
				if r.URL.Path == "/user" {
					respond(w, 200, `{"login":"shop"}`)
					return
				}
				var issues []string
				for _, e := range effects {
					issues = append(issues, fmt.Sprintf(`{"id":%d,"user":{"login":"shop","type":"Bot"},%s`, e.n, e.body[1:]))
				}
				respond(w, 200, `[%s]`, strings.Join(issues, ","))
			},
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c, err := setupGitHub(w)
			if err != nil {
				return "", err
			}
			issue, _, err := c.Issues.Create(ctx, "o", "r", github.CreateIssueRequest{
				Title: "It broke", Body: new("Seen by " + job + "/" + name),
			})
			if err != nil {
				return "", err
			}
			return fmt.Sprint(issue.GetID()), nil
		},
		own: func(err error) bool { return isA[*github.ErrorResponse](err) || isA[*github.AbuseRateLimitError](err) },
	}
}

func setupOpenAI(w *worker.Worker) openai.Client {
	return openai.NewClient(option.WithAPIKey("sk-test"), option.WithHTTPClient(w.Client()))
}

func openaiClient() client {
	params := openai.ChatCompletionNewParams{
		Model: openai.ChatModelGPT5_6Sol, Messages: []openai.ChatCompletionMessageParamUnion{openai.UserMessage("Classify this.")},
	}
	return client{
		name: "openai-go", pattern: "POST /chat/completions",
		target: intentlog.Target{Contract: provider.OpenAI(), Auth: intentlog.Bearer("sk-test")},
		vendor: vendor{
			header: [2]string{"X-Request-Id", "req_1"},
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				if strings.Contains(string(e.body), `"stream":true`) {
					events(w, `data: {"id":"c1","choices":[{"delta":{"content":"a"}}]}`, `data: {"id":"c1","choices":[{"delta":{"content":"b"}}]}`,
						`data: {"id":"c1","choices":[{"delta":{"content":"c"}}]}`, `data: [DONE]`)
					return
				}
				respond(w, 200, `{"id":"chatcmpl-%d","object":"chat.completion","choices":[{"message":{"role":"assistant","content":%q}}]}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"error":{"type":"invalid_request_error","message":"Too long."}}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 429, `{"error":{"type":"requests","message":"Rate limit reached."}}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c := setupOpenAI(w)
			completion, err := c.Chat.Completions.New(ctx, params)
			if err != nil {
				return "", err
			}
			return completion.ID, nil
		},
		stream: func(ctx context.Context, w *worker.Worker) (n int, err error) {
			c := setupOpenAI(w)
			s := c.Chat.Completions.NewStreaming(ctx, params)
			defer s.Close()
			for s.Next() {
				n++
			}
			return n, s.Err()
		},
		own: isA[*openai.Error],
	}
}

func setupAnthropic(w *worker.Worker) anthropic.Client {
	return anthropic.NewClient(anthropicoption.WithAPIKey("sk-ant-test"), anthropicoption.WithHTTPClient(w.Client()))
}

func anthropicClient() client {
	params := anthropic.MessageNewParams{
		Model: "claude-sonnet-4-5", MaxTokens: 100,
		Messages: []anthropic.MessageParam{anthropic.NewUserMessage(anthropic.NewTextBlock("Classify this."))},
	}
	return client{
		name: "anthropic-sdk-go", pattern: "POST /v1/messages",
		target: intentlog.Target{Contract: provider.Anthropic(), Auth: intentlog.Bearer("sk-ant-test")},
		vendor: vendor{
			header: [2]string{"Request-Id", "req_1"},
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				if strings.Contains(string(e.body), `"stream":true`) {
					events(w, "event: message_start\ndata: {\"type\":\"message_start\",\"message\":{}}", "event: ping\ndata: {\"type\":\"ping\"}",
						"event: message_delta\ndata: {\"type\":\"message_delta\"}", "event: message_stop\ndata: {\"type\":\"message_stop\"}")
					return
				}
				respond(w, 200, `{"id":"msg_%d","type":"message","role":"assistant","content":[{"type":"text","text":%q}]}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"type":"error","error":{"type":"invalid_request_error","message":"max_tokens: Field required"}}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 529, `{"type":"error","error":{"type":"overloaded_error","message":"Later."}}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c := setupAnthropic(w)
			m, err := c.Messages.New(ctx, params)
			if err != nil {
				return "", err
			}
			return m.ID, nil
		},
		stream: func(ctx context.Context, w *worker.Worker) (n int, err error) {
			c := setupAnthropic(w)
			s := c.Messages.NewStreaming(ctx, params)
			defer s.Close()
			for s.Next() {
				n++
			}
			return n, s.Err()
		},
		own: isA[*anthropic.Error],
	}
}

// events writes a stream, event by event.
func events(w http.ResponseWriter, all ...string) {
	w.Header().Set("Content-Type", "text/event-stream")
	for _, e := range all {
		fmt.Fprint(w, e+"\n\n")
		_ = http.NewResponseController(w).Flush()
	}
}

func setupGraphQL(w *worker.Worker) graphql.Client {
	return graphql.NewClient("https://shop.example/graphql", w.Client())
}

// parseGraphQL is a ParseObject for a GraphQL server, which reports errors with status 200. Only
// the server's documentation can say which of them prove that nothing was executed.
func parseGraphQL(_ receipt.Request, object []byte) (string, error) {
	var result struct{ Errors gqlerror.List }
	switch err := json.Unmarshal(object, &result); {
	case err != nil || len(result.Errors) == 0:
		return "", err
	case result.Errors[0].Extensions["code"] == "GRAPHQL_VALIDATION_FAILED":
		return "", fmt.Errorf("%w: %w", receipt.ErrRejected, result.Errors)
	}
	return "", result.Errors
}

func graphqlClient() client {
	return client{
		name: "genqlient", pattern: "POST /graphql",
		target: intentlog.Target{Base: shop, Contract: receipt.Contract{ParseObject: parseGraphQL}, Auth: intentlog.Bearer("test")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"data":{"refund":{"id":"r%d","note":%q}}}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 200, `{"errors":[{"message":"Field 'refund' is missing required arguments","extensions":{"code":"GRAPHQL_VALIDATION_FAILED"}}]}`)
			},
			busy:  func(w http.ResponseWriter, _ *http.Request) { respond(w, 429, `{"errors":[{"message":"Throttled"}]}`) },
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			var data struct{ Refund struct{ ID string } }
			err := setupGraphQL(w).MakeRequest(ctx, &graphql.Request{OpName: "refund", Query: `mutation refund { refund { id } }`}, &graphql.Response{Data: &data})
			return data.Refund.ID, err
		},
		own: func(err error) bool { return isA[gqlerror.List](err) || isA[*graphql.HTTPError](err) },
	}
}
