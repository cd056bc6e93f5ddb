package provider_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/receipt/receipttest"
)

// The next three functions are values for receipttest.Options.Request. docs/lookups.md quotes
// the first.

func gitHubRequest(int) intent.Intent {
	job := "probe-" + rand.Text()
	issue := map[string]string{"title": "Probe", "body": "<!-- " + job + "/issue -->"}
	return intent.POST("github", "/repos/acme/sandbox/issues", issue).WithAction(job, "issue")
}

func slackRequest(int) intent.Intent {
	job := "probe-" + rand.Text()
	metadata := map[string]any{"event_type": "probe", "event_payload": map[string]string{"action": job + "/post"}}
	message := map[string]any{"channel": "C0123456789", "text": "Probe", "metadata": metadata}
	return intent.POST("slack", "/chat.postMessage", message).WithAction(job, "post")
}

func s3Request(int) intent.Intent {
	job := "probe-" + rand.Text()
	return intent.PUT("s3", "/"+job, []byte(job)).WithHeader("X-Amz-Meta-Action", job+"/put").WithAction(job, "put")
}

// These lookups look for the action's ID in the request, so the probe can confirm them only if the
// caller chooses that ID.
func TestProbeLookups(t *testing.T) {
	for name, row := range map[string]struct {
		contract receipt.Contract
		request  func(int) intent.Intent
		service  http.HandlerFunc
	}{
		"GitHub": {provider.GitHub(), gitHubRequest, fakeGitHub()},
		"Slack":  {provider.Slack(), slackRequest, fakeSlack()},
		"S3":     {provider.S3(), s3Request, fakeS3()},
	} {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				row.service(w, r)
			}))
			defer server.Close()
			target := intentlog.Target{Base: server.URL, Contract: row.contract}

			report, err := receipttest.Probe(t.Context(), target, &receipttest.Options{Request: row.request})
			require.NoError(t, err)
			require.Empty(t, report.Failed)
			require.True(t, report.Lookup, report.String())

			withoutID := func(n int) intent.Intent {
				in := row.request(n)
				in.Action = ""
				return in
			}
			report, err = receipttest.Probe(t.Context(), target, &receipttest.Options{Request: withoutID})
			require.NoError(t, err)
			require.False(t, report.Lookup)
			require.Contains(t, report.String(), "set that ID in Options.Request")
		})
	}
}

func fakeGitHub() http.HandlerFunc {
	issues := []map[string]any{}
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Github-Request-Id", "r1")
		bot := map[string]string{"login": "bot"}
		switch {
		case r.URL.Path == "/user":
			json.NewEncoder(w).Encode(bot)
		case r.Method == http.MethodGet:
			json.NewEncoder(w).Encode(issues)
		default:
			issue := map[string]any{"id": len(issues) + 1, "user": bot}
			json.NewDecoder(r.Body).Decode(&issue)
			issues = append(issues, issue)
			json.NewEncoder(w).Encode(issue)
		}
	}
}

func fakeSlack() http.HandlerFunc {
	var messages []map[string]any
	return func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/auth.test":
			io.WriteString(w, `{"ok":true,"user_id":"U1"}`)
		case "/conversations.history":
			json.NewEncoder(w).Encode(map[string]any{"ok": true, "messages": messages})
		default:
			message := map[string]any{"ts": fmt.Sprint("1.", len(messages)), "user": "U1"}
			json.NewDecoder(r.Body).Decode(&message)
			messages = append(messages, message)
			json.NewEncoder(w).Encode(map[string]any{"ok": true, "ts": message["ts"]})
		}
	}
}

func fakeS3() http.HandlerFunc {
	actions := map[string]string{} // by path
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amz-Request-Id", "r1")
		if r.Method == http.MethodPut {
			actions[r.URL.Path] = r.Header.Get("X-Amz-Meta-Action")
		}

		action, exists := actions[r.URL.Path]
		if !exists {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("X-Amz-Meta-Action", action)
		w.Header().Set("Etag", `"`+r.URL.Path+`"`)
	}
}
