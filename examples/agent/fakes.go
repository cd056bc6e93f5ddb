package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
)

// fakeModel refunds an order, emails the customer, and then answers. Like some real models, it
// numbers its tool calls from zero in each turn.
func fakeModel(_ context.Context, conversation []message) (message, error) {
	call := func(tool, arguments string) (message, error) {
		fmt.Println("  model: call", tool)
		return message{Role: "model", Calls: []toolCall{{ID: "call_0", Tool: tool, Arguments: arguments}}}, nil
	}

	switch turn := len(conversation) / 2; turn {
	case 0:
		return call("refund", `{"order":"order-1729","amount":1799}`)
	case 1:
		return call("email", `{"to":"ada@example.org","text":"We have refunded your order."}`)
	}

	fmt.Println("  model: answer")
	return message{Role: "model", Text: "Refunded: " + conversation[2].Text}, nil
}

// shop is a fake of the service behind the tools. It deduplicates requests by their idempotency
// key.
type shop struct {
	out io.Writer

	mu                 sync.Mutex
	responses          map[string]string // by idempotency key
	beforeNextResponse func()            // called between the next effect and its response; may be nil
}

func (s *shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()

	key := r.Header.Get("Idempotency-Key")
	if response, known := s.responses[key]; known {
		fmt.Fprintln(s.out, "  shop: deduplicated", r.URL.Path)
		fmt.Fprint(w, response)
		return
	}

	s.responses[key] = fmt.Sprintf(`{"id":%d}`, len(s.responses)+1)
	fmt.Fprintln(s.out, "  shop: processed", r.URL.Path)
	if s.beforeNextResponse != nil {
		s.beforeNextResponse()
		s.beforeNextResponse = nil
	}

	fmt.Fprint(w, s.responses[key])
}
