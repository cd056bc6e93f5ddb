// Package lookuptest checks the lookups that users are meant to copy, and has a simple lookup for
// tests whose subject is something else.
package lookuptest

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Trusting returns a lookup that gets prefix followed by the escaped key. It believes any 404 and
// any object, so it is safe only with a fake service.
func Trusting(prefix string) receipt.Lookup {
	return func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		resp, err := r.Get(ctx, prefix+url.QueryEscape(r.Key))
		if resp.StatusCode == http.StatusNotFound {
			return nil, receipt.ErrAbsent
		}
		if err != nil {
			return nil, err
		}
		return &receipt.Receipt{Response: resp}, nil
	}
}

// An Answer is the response to a lookup.
type Answer struct {
	Status int
	Body   string
}

// An Example is a lookup, a request, and what its service could say about that request.
type Example struct {
	Contract receipt.Contract
	Lookup   receipt.Lookup
	Intent   intent.Intent
	Header   http.Header // of every response

	Absent       Answer // the service's own "not found"
	Own          string // the request's object
	OtherAction  string // an object with the same content and another key
	OtherContent string // an object with the same key and other content

	// List is for a service that answers lookups with a list, and returns the one that has the
	// given objects. An empty list then takes the place of Absent.
	List func(objects ...string) string
}

// A row is the answer to a lookup, and what must come of it.
type row struct {
	answer Answer
	hold   receipt.Reason
	posts  int
}

func (e Example) rows() map[string]row {
	const unexpected = receipt.ReasonUnexpectedResponse
	found := func(object string) Answer {
		if e.List != nil {
			return Answer{200, e.List(object)}
		}
		return Answer{200, object}
	}

	rows := map[string]row{
		"own object":     {answer: found(e.Own)},
		"own absence":    {answer: e.Absent, posts: 1},
		"503":            {answer: Answer{503, ""}, hold: receipt.ReasonTransport},
		"401":            {answer: Answer{401, ""}, hold: receipt.ReasonAuth},
		"404 in HTML":    {answer: Answer{404, "<h1>404 Not Found</h1>"}, hold: unexpected},
		"404 in text":    {answer: Answer{404, "404 page not found"}, hold: unexpected},
		"404 in JSON":    {answer: Answer{404, `{"detail":"Not Found"}`}, hold: unexpected},
		"a web page":     {answer: Answer{200, "<h1>Welcome</h1>"}, hold: unexpected},
		"empty object":   {answer: Answer{200, "{}"}, hold: unexpected},
		"null":           {answer: Answer{200, "null"}, hold: unexpected},
		"misnamed list":  {answer: Answer{200, `{"results":[` + e.Own + `]}`}, hold: unexpected},
		"another action": {answer: found(e.OtherAction), hold: unexpected},
		"other content":  {answer: found(e.OtherContent), hold: unexpected},
	}
	if e.List != nil {
		rows["own absence"] = row{answer: Answer{200, e.List()}, posts: 1}
		rows["404 with a list"] = row{answer: Answer{404, e.List()}, hold: unexpected}
		rows["a duplicate"] = row{answer: Answer{200, e.List(e.Own, e.Own)}, hold: unexpected}
		rows["ignored filter"] = row{answer: Answer{200, e.List(e.OtherAction, e.Own)}, hold: unexpected}
	}
	return rows
}

// Check loses the response to the example's request, and recovers it with both APIs, under each
// guarantee that lets an absence cause a retry. Only the request's own object may confirm it, and
// only the service's own "not found" may have it sent again.
func Check(t *testing.T, e Example) {
	guarantees := map[string]receipt.Endpoint{
		"KeyTTL":        {KeyTTL: 24 * time.Hour},
		"SettlesWithin": {SettlesWithin: time.Minute},
	}
	passes := map[string]pass{"Recover": recoverOnce, "Worker": runOnce}

	for name, row := range e.rows() {
		for guarantee, terms := range guarantees {
			for api, pass := range passes {
				t.Run(name+"/"+guarantee+"/"+api, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := &service{Example: e, answer: row.answer}
						outcome := s.recover(t, terms, pass)
						require.Equal(t, row.posts, s.posts)
						if row.hold == "" {
							require.NoError(t, outcome)
							return
						}

						var held *intentlog.HeldError
						require.ErrorAs(t, outcome, &held)
						require.Equal(t, row.hold, held.Reason)
					})
				})
			}
		}
	}
}

// A service gives every lookup the same answer, and accepts every other request.
type service struct {
	Example
	answer Answer
	posts  int
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := s.answer
	if r.Method != http.MethodGet {
		s.posts++
		answer = Answer{http.StatusOK, s.Own}
	}

	body := io.NopCloser(strings.NewReader(answer.Body))
	return &http.Response{StatusCode: answer.Status, Header: s.Header.Clone(), Body: body}, nil
}

// recover records the request as a process that then crashes, and returns its outcome after some
// hours of recovery.
func (s *service) recover(t *testing.T, terms receipt.Endpoint, pass pass) error {
	target := intentlog.Target{Base: "https://service.example", Transport: s, Contract: s.Contract}
	target.Contract.Lookup = s.Lookup
	target.Contract.KeyTTL = terms.KeyTTL
	target.Contract.SettlesWithin = terms.SettlesWithin
	target.Contract.HTTP.KeyHeader = "Idempotency-Key" // KeyTTL needs one.

	log := memstore.New(nil)
	claim, err := recovery.Record(t.Context(), log, s.Intent, target, nil)
	require.NoError(t, err)

	for range 3 {
		time.Sleep(time.Hour)
		pass(t, log, intentlog.Targets{s.Intent.Target: target})
	}
	_, err = recovery.Receipt(t.Context(), log, claim.Job, claim.Name)
	return err
}

// A pass recovers a log once.
type pass func(*testing.T, *memstore.Store, intentlog.Targets)

func recoverOnce(t *testing.T, log *memstore.Store, targets intentlog.Targets) {
	decisions, err := recovery.Recover(t.Context(), log, nil, &recovery.Options{Targets: targets})
	require.NoError(t, err)
	for _, d := range decisions {
		if claim, _ := d.Apply(t.Context()); claim != nil {
			_, err := claim.Send(t.Context())
			require.NoError(t, err)
		}
	}
}

func runOnce(t *testing.T, log *memstore.Store, targets intentlog.Targets) {
	opts := &worker.Options{Targets: targets, Logger: slog.New(slog.DiscardHandler)}
	w, err := worker.Open(t.Context(), log, opts)
	require.NoError(t, err)
	defer w.Close()

	_, err = w.RunOnce(t.Context())
	require.NoError(t, err)
}
