package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/memstore"
)

// transcript returns the output that the tutorial shows.
func transcript(t *testing.T) string {
	tutorial, err := os.ReadFile("../../docs/tutorial.md")
	require.NoError(t, err)
	match := regexp.MustCompile("(?s)\\$ go run ./examples/quickstart\n(.*?)```").FindSubmatch(tutorial)
	require.NotNil(t, match)
	return string(match[1])
}

// restoreGlobals undoes a test's changes to the target and the logger.
func restoreGlobals(t *testing.T) {
	target := desk
	logger := slog.Default()
	t.Cleanup(func() {
		desk = target
		slog.SetDefault(logger)
	})
}

func TestTranscript(t *testing.T) {
	restoreGlobals(t)
	want := transcript(t)
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("TMPDIR", dir)

	var out strings.Builder
	require.NoError(t, run(t.Context(), &out))
	require.Equal(t, want, out.String())

	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestTranscriptOnFluss(t *testing.T) {
	restoreGlobals(t)
	var log *flussstore.Store
	flusstest.RetryMissedTables(t, func() (err error) {
		opts := &flussstore.Options{Table: "t" + strings.ToLower(rand.Text()[:8]), Create: true, Replicas: 1}
		log, err = flussstore.Open(t.Context(), flusstest.SharedCluster(t).Bootstrap(), opts)
		return err
	})
	defer log.Close()

	var out strings.Builder
	require.NoError(t, demo(t.Context(), log, &out))
	require.Equal(t, transcript(t), out.String())
}

// The lookup finds the tickets only if their ref follows the contract's key.
func TestWithUUIDKey(t *testing.T) {
	restoreGlobals(t)
	desk.Contract.HTTP.Key = receipt.UUIDKey(nil)

	var out strings.Builder
	require.NoError(t, demo(t.Context(), memstore.New(nil), &out))
	require.Contains(t, out.String(), "has 3 tickets")
}

// The tutorial says how many tickets two simpler programs would have made.
func TestWithoutLibrary(t *testing.T) {
	for searches, want := range map[bool]int{false: 5, true: 4} {
		fake := &helpDesk{out: io.Discard}
		getsTicket := func(method, path string, body []byte) bool {
			w := httptest.NewRecorder()
			fake.ServeHTTP(w, httptest.NewRequest(method, path, bytes.NewReader(body)))
			return strings.Contains(w.Body.String(), `"id"`)
		}

		for open := slices.Clone(orders); len(open) > 0; {
			open = slices.DeleteFunc(open, func(order string) bool {
				in := newTicket(order, "ada")
				return (searches && getsTicket("GET", "/tickets?ref="+in.Action, nil)) || getsTicket("POST", in.Path, in.Payload)
			})
		}
		fake.deliverStuckRequest()
		require.Equal(t, want, fake.count())
	}
}

// open is the ticket for Ada's order-1. The help desk has lowercased her name, and someone has
// edited the subject.
const open = `{"id":7,"status":"open","ref":"order-1/ticket","customer":"ada","subject":"Re: parcel"}`

func listOf(tickets ...string) string { return `{"tickets":[` + strings.Join(tickets, ",") + `]}` }

func TestLookup(t *testing.T) {
	lookuptest.Check(t, lookuptest.Example{
		Contract:     desk.Contract,
		Lookup:       lookup,
		Intent:       newTicket("order-1", "Ada"),
		List:         listOf,
		Own:          open,
		OtherAction:  strings.Replace(open, "order-1", "order-2", 1),
		OtherContent: strings.Replace(open, "ada", "bob", 1),
	})
}

func TestLookupReturnsTheTicket(t *testing.T) {
	r := receipt.Request{Key: "order-1/ticket", Intent: newTicket("order-1", "ada")}
	r.Get = func(context.Context, string) (receipt.Response, error) {
		return receipt.Response{StatusCode: http.StatusOK, Body: []byte(listOf(open))}, nil
	}

	found, err := lookup(t.Context(), r)
	require.NoError(t, err)
	require.JSONEq(t, open, string(found.Body))
}

// script answers requests with its statuses in order, and then repeats the last one.
type script struct {
	statuses []int
	body     string // a ticket or nothing; a lookup gets it in a list

	requests, posts int
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	status := s.statuses[min(s.requests, len(s.statuses)-1)]
	s.requests++
	body := listOf(s.body)
	if r.Method == http.MethodPost {
		s.posts++
		body = s.body
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// A queue redelivers an order once a minute, and recovery runs as often.
func TestFileToCopy(t *testing.T) {
	const review = "needs manual review"
	for name, row := range map[string]struct {
		desk      script
		posts     int
		maySkip   int // After an hour, the backoff's jitter may skip every other pass.
		id, alert string
		noEffect  bool
	}{
		"response lost":   {desk: script{statuses: []int{504, 200}, body: open}, posts: 1, id: "7"},
		"retry unclear":   {desk: script{statuses: []int{429, 400, 200}, body: open}, posts: 2, id: "7"},
		"refused":         {desk: script{statuses: []int{422}}, posts: 1, noEffect: true},
		"request lost":    {desk: script{statuses: []int{504, 200}}, posts: 1, alert: review},
		"declined in 200": {desk: script{statuses: []int{200}, body: strings.Replace(open, "open", "declined", 1)}, posts: 1, alert: review},
		"wrong path":      {desk: script{statuses: []int{504, 404}}, posts: 1, alert: review},
		"lookup down":     {desk: script{statuses: []int{504}}, posts: 1, alert: "stalled"},
		"wrong token":     {desk: script{statuses: []int{401}}, posts: 66, maySkip: 3, alert: "stalled"},
	} {
		t.Run(name, func(t *testing.T) {
			restoreGlobals(t)
			var alerts strings.Builder
			slog.SetDefault(slog.New(slog.NewJSONHandler(&alerts, &slog.HandlerOptions{Level: slog.LevelError})))
			desk.Base = "https://desk.example"
			desk.Transport = &row.desk

			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				id, err := fileTicket(t.Context(), log, "order-1", "ada")
				go keepRecovering(t.Context(), log)
				for minute := range 65 {
					synctest.Wait()
					if minute < 60 {
						require.NotContains(t, alerts.String(), "stalled")
						require.Equal(t, min(minute+2, row.posts), row.desk.posts, "the first request, and a retry in each pass")
					}

					// This comes last, so that the lock of the log orders those reads before the next pass.
					id, err = fileTicket(t.Context(), log, "order-1", "ada")
					if minute < 64 {
						time.Sleep(time.Minute)
					}
				}
				require.Equal(t, row.id, id)
				require.Equal(t, row.id != "", err == nil)
				require.Equal(t, row.noEffect, intentlog.IsPermanent(err))
			})

			require.LessOrEqual(t, row.desk.posts, row.posts)
			require.GreaterOrEqual(t, row.desk.posts, row.posts-row.maySkip)
			for _, alert := range []string{review, "stalled"} {
				require.Equal(t, alert == row.alert, strings.Contains(alerts.String(), `"msg":"`+alert), alert)
			}
		})
	}
}
