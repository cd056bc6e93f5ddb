package flinktest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// Session is a session of the SQL gateway, with its own catalogs, settings and temporary objects.
// It is not safe for concurrent use.
type Session struct {
	cluster *Cluster
	url     string
}

// OpenSession opens a session, which the caller must close. It sets table.dml-sync, so that an
// INSERT waits for its job and fails if the job does.
func (c *Cluster) OpenSession(ctx context.Context) (*Session, error) {
	request := map[string]any{"properties": map[string]string{"table.dml-sync": "true"}}
	var reply struct {
		Handle string `json:"sessionHandle"`
	}
	base := "http://" + c.gateway + "/v2/sessions"
	if err := callJSON(ctx, c.http, http.MethodPost, base, request, &reply); err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	return &Session{cluster: c, url: base + "/" + reply.Handle}, nil
}

// Close closes the session, which cancels any statements that are still running.
func (s *Session) Close(ctx context.Context) error {
	ctx, cancel := closing(ctx)
	defer cancel()
	if err := callJSON(ctx, s.cluster.http, http.MethodDelete, s.url, nil, nil); err != nil {
		return fmt.Errorf("close session: %w", err)
	}
	return nil
}

// property returns the value of a setting of the session.
func (s *Session) property(ctx context.Context, name string) (string, error) {
	var reply struct {
		Properties map[string]string `json:"properties"`
	}
	if err := s.cluster.getJSON(ctx, s.url, &reply); err != nil {
		return "", err
	}
	return reply.Properties[name], nil
}

// Exec runs a single statement, given without a semicolon, and returns all rows of its result. It
// returns an error if the statement fails, if there are more than a million rows, or if ctx ends
// first. For a query that never ends, use Stream.
func (s *Session) Exec(ctx context.Context, statement string) (*Result, error) {
	const maxRows = 1_000_000
	var rows []Row
	r, err := s.Stream(ctx, statement, func(row Row) bool {
		rows = append(rows, row)
		return len(rows) <= maxRows
	})
	if err == nil && r.Stopped {
		err = fmt.Errorf("more than %d rows", maxRows)
	}
	if err != nil {
		return nil, err
	}
	r.Rows = rows
	return r, nil
}

// Stream runs a single statement and passes each row to more as it arrives, instead of collecting
// it in Result.Rows. If more returns false, Stream cancels the statement and sets Result.Stopped.
// The cancellation may still be in progress when Stream returns; see [Cluster.AwaitJob].
func (s *Session) Stream(ctx context.Context, statement string, more func(Row) bool) (r *Result, err error) {
	var reply struct {
		Handle string `json:"operationHandle"`
	}
	request := map[string]any{"statement": statement}
	if err := callJSON(ctx, s.cluster.http, http.MethodPost, s.url+"/statements", request, &reply); err != nil {
		return nil, err
	}
	operation := s.url + "/operations/" + reply.Handle
	defer func() {
		ctx, cancel := closing(ctx)
		defer cancel()
		// The gateway closes a failed statement itself, so an error from closing it again is
		// expected.
		cerr := callJSON(ctx, s.cluster.http, http.MethodDelete, operation+"/close", nil, nil)
		if err == nil && cerr != nil {
			r = nil
			err = fmt.Errorf("close statement: %w", cerr)
		}
	}()
	r = &Result{SQL: statement}
	next := operation + "/result/0?rowFormat=JSON"
	for {
		var page resultPage
		if err := s.cluster.getJSON(ctx, next, &page); err != nil {
			return nil, err
		}
		got, err := page.rows(r)
		if err != nil {
			return nil, err
		}
		for _, row := range got {
			if !more(row) {
				r.Stopped = true
				return r, nil
			}
		}
		if page.Type == "EOS" {
			return r, nil
		}
		if page.Next != "" {
			next = "http://" + s.cluster.gateway + page.Next
		}
		if len(got) == 0 {
			if err := awaitNextPoll(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// closing returns a context for cleaning up after ctx has ended.
func closing(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}

// ServerError is an error response from Flink.
type ServerError struct {
	Cause string // the innermost cause, in one line
	Text  string // everything, with Java stack traces
}

// Error returns the innermost cause.
func (e *ServerError) Error() string { return e.Cause }

// newServerError finds the last cause in a response's stack traces.
func newServerError(status string, body []byte) *ServerError {
	var reply struct {
		Errors []string `json:"errors"`
	}
	if json.Unmarshal(body, &reply) != nil || len(reply.Errors) == 0 {
		reply.Errors = []string{status + ": " + string(body)}
	}
	text := strings.Join(reply.Errors, "\n")
	cause, _, _ := strings.Cut(text, "\n")
	for line := range strings.Lines(text) {
		if after, ok := strings.CutPrefix(line, "Caused by: "); ok {
			cause = strings.TrimSpace(after)
		}
	}
	return &ServerError{Cause: cause, Text: text}
}

// callJSON sends a request with an optional JSON body, and decodes the response unless
// into is nil. It returns a [ServerError] for an error status.
func callJSON(ctx context.Context, client *http.Client, method, url string, body, into any) error {
	var content io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return err
		}
		content = bytes.NewReader(b)
	}
	request, err := http.NewRequestWithContext(ctx, method, url, content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	reply, err := readAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode >= 300 {
		return newServerError(response.Status, reply)
	}
	return decode(reply, into)
}
