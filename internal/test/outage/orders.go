package outage

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// orderKinds says how many of a [Shop]'s orders meet each fate. An order's ID begins with its kind.
var orderKinds = map[string]int{
	"busy":     20, // turned away
	"dropped":  15, // without effect, which an operator has to find out
	"lost":     13, // an operator confirms them without a response
	"answered": 2,  // an operator confirms them with a response
	"found":    5,  // a lookup finds a reference
	"object":   5,  // a lookup finds an object, which isn't the response
}

// Ticket is the service's response to the first step of an order.
const Ticket = `{"id":7}`

// A Shop is a program with a wrapped client, and its help desk. Each of its 60 orders files a
// ticket, and then comments on it.
type Shop struct {
	t   *testing.T
	url string

	mu      sync.Mutex
	isUp    bool
	effects map[string]int // by path
}

// NewShop returns a shop whose help desk is failing.
func NewShop(t *testing.T) *Shop {
	s := &Shop{t: t, effects: map[string]int{}}
	desk := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(desk.Close)
	s.url = desk.URL
	return s
}

// Options returns the options for the shop's worker.
func (s *Shop) Options() *worker.Options {
	return &worker.Options{Targets: intentlog.Targets{"desk": {Base: s.url, BreakerThreshold: -1, Contract: receipt.Contract{Lookup: s.lookUp}}}}
}

func (s *Shop) serve(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.isUp:
		s.effects[r.URL.Path]++
		_, _ = io.WriteString(w, Ticket)
	case strings.HasPrefix(r.URL.Path, "/busy"):
		w.WriteHeader(http.StatusTooManyRequests)
	case strings.HasPrefix(r.URL.Path, "/dropped"):
		panic(http.ErrAbortHandler)
	default:
		s.effects[r.URL.Path]++
		panic(http.ErrAbortHandler)
	}
}

func (s *Shop) lookUp(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.isUp && strings.HasPrefix(r.Job, "found"):
		return &receipt.Receipt{Reference: r.Job}, nil
	case s.isUp && strings.HasPrefix(r.Job, "object"):
		return &receipt.Receipt{Reference: r.Job, Response: receipt.Response{Body: []byte(`{"hits":[7]}`)}}, nil
	}
	return nil, receipt.ErrAbsent
}

// deliver hands an order's message to the program, and reports whether both steps have succeeded.
func (s *Shop) deliver(w *worker.Worker, order string) bool {
	client := &http.Client{Transport: w.Wrap(nil)}
	for _, id := range []string{order + "/ticket", order + "/comment"} {
		req, err := http.NewRequestWithContext(worker.WithID(s.t.Context(), id), http.MethodPost, s.url+"/"+id, strings.NewReader("{}"))
		require.NoError(s.t, err)
		resp, err := client.Do(req)
		if err != nil {
			return false
		}

		body, _ := io.ReadAll(resp.Body) // A failure shows in the body.
		_ = resp.Body.Close()
		if string(body) != Ticket {
			return false
		}
	}
	return true
}

// Fail delivers every order once during the outage. Then it ends the outage, and runs the lookups.
func (s *Shop) Fail(w *worker.Worker) {
	var held []string
	for kind, n := range orderKinds {
		for i := range n {
			order := fmt.Sprintf("%s-%d", kind, i)
			require.False(s.t, s.deliver(w, order))
			held = append(held, order+"/ticket")
		}
	}
	holds, err := w.Holds(s.t.Context())
	require.NoError(s.t, err)
	require.Len(s.t, holds, 60)

	s.mu.Lock()
	s.isUp = true
	s.mu.Unlock()
	for _, job := range held {
		_, err := w.RunOnce(s.t.Context(), job)
		require.NoError(s.t, err)
	}
}

// Finish does what the last column of a CSV export says, and checks that this completes every order
// without a duplicate. supply must save [Ticket] as the response of a job.
func (s *Shop) Finish(w *worker.Worker, export string, supply func(job string)) {
	rows, err := csv.NewReader(strings.NewReader(export)).ReadAll()
	require.NoError(s.t, err)

	const jobColumn = 9
	needs := map[string]int{}
	for _, row := range rows[1:] {
		need := row[len(row)-1]
		needs[need]++
		if need == "response" {
			supply(row[jobColumn])
		}

		order, _, _ := strings.Cut(row[jobColumn], "/")
		require.Eventually(s.t, func() bool { return s.deliver(w, order) }, time.Minute, 10*time.Millisecond, order)
	}
	require.Equal(s.t, map[string]int{"queue": 37, "response": 23}, needs)

	s.mu.Lock()
	defer s.mu.Unlock()
	require.Len(s.t, s.effects, 2*60)
	for path, n := range s.effects {
		require.Equal(s.t, 1, n, path)
	}
}
