package ticket_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog/examples/ticket"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A queue delivers one of the tickets twice. Each ticket gets one follow-up.
func ExampleWork() {
	server := httptest.NewServer(helpDesk())
	defer server.Close()
	dir, err := os.MkdirTemp("", "ticket-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	intents, err := sqlitestore.Open(ctx, filepath.Join(dir, "intents.db"), nil)
	if err != nil {
		log.Fatal(err)
	}
	defer intents.Close()
	desk := ticket.Desk(server.URL, "secret")
	w, err := ticket.Open(ctx, intents, desk)
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()
	go w.Run(ctx)
	for _, id := range []string{"ticket-1042", "ticket-1043", "ticket-1042"} {
		if err := ticket.Work(ctx, w, desk, id); err != nil {
			log.Fatal(err)
		}
		fmt.Println(id, "is done")
	}
	// Output:
	// follow-up: {"ticket":"ticket-1042","outcome":"needs-followup"}
	// ticket-1042 is done
	// follow-up: {"ticket":"ticket-1043","outcome":"needs-followup"}
	// ticket-1043 is done
	// ticket-1042 is done
}

// helpDesk classifies tickets and prints the follow-ups that it creates.
func helpDesk() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /computations", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"outcome":"needs-followup"}`)
	})
	mux.HandleFunc("POST /followups", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			fmt.Printf("follow-up: %s\n", body)
		}
		key := r.Header.Get("Idempotency-Key")
		receipt.Respond(w, key, &receipt.Receipt{Digest: intent.Digest(body), Reference: "followup-" + key}, err)
	})
	return mux
}
