package outage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Emails sends n plain-text emails to the target mail, as the jobs welcome-000, welcome-001 and so
// on. All of them are held for the same reason. The last five were delivered, but their connections
// broke. The others got a 503, whose message quotes the recipient.
func Emails(ctx context.Context, log store.WorkerStore, n int) error {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		to, text, _ := strings.Cut(string(body), "\n")
		if text == "Hello" {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"message": %q}`, "no relay for "+to)
	}))
	defer service.Close()

	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"mail": {Base: service.URL, BreakerThreshold: -1}}})
	if err != nil {
		return err
	}
	defer w.Close()

	for i := range n {
		text := "Welcome"
		if i >= n-5 {
			text = "Hello"
		}
		email := intent.POST("mail", "/messages", fmt.Appendf(nil, "user%d@example.com\n%s", i, text))
		_, err := w.Do(ctx, fmt.Sprintf("welcome-%03d", i), "send", email)
		if _, isHeld := errors.AsType[*intentlog.HeldError](err); !isHeld {
			return fmt.Errorf("email %d is not held: %v", i, err)
		}
	}
	return nil
}
