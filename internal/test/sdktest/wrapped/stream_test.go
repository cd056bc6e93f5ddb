package wrapped

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/anthropics/anthropic-sdk-go/v2"
	"github.com/anthropics/anthropic-sdk-go/v2/option"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

// The stream has over 600 KiB, and the log records at most 256 KiB. Its deltas are much longer than
// a model's, because the SDK's time goes by the number of events.
const deltas, deltaSize = 300, 2 << 10

func serveAnthropic(s *service, w http.ResponseWriter, _ *http.Request, body []byte) {
	event := func(name, fields string) {
		fmt.Fprintf(w, "event: %s\ndata: {\"type\":%[1]q%s}\n\n", name, fields)
		http.NewResponseController(w).Flush()
	}

	s.write()
	w.Header().Set("Request-Id", "req_1")
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	event("message_start", fmt.Sprintf(`,"message":{"id":"msg_%d","type":"message","role":"assistant","content":[]}`, s.commit(body)))
	event("content_block_start", `,"index":0,"content_block":{"type":"text","text":""}`)
	for i := range deltas {
		event("content_block_delta", fmt.Sprintf(`,"index":0,"delta":{"type":"text_delta","text":"%0*d"}`, deltaSize, i))
	}
	event("content_block_stop", `,"index":0`)
	event("message_delta", `,"delta":{"stop_reason":"end_turn"}`)
	event("message_stop", "")
}

// ask returns the events of a streamed message.
func ask(ctx context.Context, c *http.Client) (events []string, err error) {
	// Without the first option, the developer's ANTHROPIC_BASE_URL would be under no target.
	api := anthropic.NewClient(option.WithoutEnvironmentDefaults(), option.WithAPIKey("sk-ant-test"), option.WithHTTPClient(c))
	stream := api.Messages.NewStreaming(ctx, anthropic.MessageNewParams{
		Model: "a-model", MaxTokens: 4096,
		Messages: []anthropic.MessageParam{anthropic.NewUserMessage(anthropic.NewTextBlock("Write a report."))},
	})
	defer stream.Close()

	for stream.Next() {
		events = append(events, stream.Current().RawJSON())
	}
	return events, stream.Err()
}

// A stream that is too long to record still ends well for the program that asked for it.
func TestAnthropicLongStream(t *testing.T) {
	t.Parallel()
	want, err := ask(t.Context(), newService(t, serveAnthropic).plain())
	require.NoError(t, err)
	require.Equal(t, deltas+5, len(want))

	for name, target := range map[string]intentlog.Target{
		"built-in contract": {Contract: provider.Anthropic()},
		"zero contract":     {Base: "https://api.anthropic.com"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newService(t, serveAnthropic)
			client, _ := s.wrapped(t, target)
			got, err := ask(worker.WithID(t.Context(), id), client)
			require.NoError(t, err)
			require.Equal(t, len(want), len(got))
			require.True(t, slices.Equal(want, got), "the events differ") // A diff would be too long.

			// There is nothing to replay, and a second message would be paid for again.
			got, err = ask(worker.WithID(t.Context(), id), client)
			require.ErrorIs(t, err, receipt.ErrNoBody)
			require.Zero(t, len(got))
			require.Equal(t, counts{writes: 1, effects: 1}, s.counts())
		})
	}
}
