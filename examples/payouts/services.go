package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// world fakes the other services, and prints their effects.
func world(stdout io.Writer) http.Handler {
	var mu sync.Mutex // serializes the output
	say := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(stdout, format+"\n", args...)
	}
	read := func(r *http.Request, key string) string {
		text, err := io.ReadAll(r.Body)
		var body map[string]string
		if err = errors.Join(err, json.Unmarshal(text, &body)); err != nil {
			return err.Error()
		}
		return body[key]
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /bank/payouts", func(_ http.ResponseWriter, r *http.Request) {
		say("bank: paid %s", read(r, "invoice"))
		select { // delay the response
		case <-time.After(20 * time.Second):
		case <-r.Context().Done():
		}
	})
	mux.HandleFunc("POST /mail/messages", func(_ http.ResponseWriter, r *http.Request) {
		say("mail: %s", read(r, "subject"))
	})
	mux.HandleFunc("POST /chat", func(_ http.ResponseWriter, r *http.Request) {
		say("chat: %s", read(r, "text"))
	})
	return mux
}
