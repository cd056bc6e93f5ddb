package bothapis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

const job, name, action = "order-1", "send", "order-1/send"

var order = post("/orders", `{"amount":1799}`)

func post(path, body string) intent.Intent { return intent.POST(Target, path, json.RawMessage(body)) }

// A reply is a response. Its status defaults to 200.
type reply struct {
	status int
	header string // such as "Content-Type: text/html"
	body   string
	isLost bool
}

// service answers every lookup with read, and every other request with write.
type service struct {
	write, read reply
	writes      atomic.Int32
}

func (s *service) RoundTrip(req *http.Request) (*http.Response, error) {
	r := s.read
	if req.Method != http.MethodGet {
		s.writes.Add(1)
		r = s.write
		_, _ = io.Copy(io.Discard, cmp.Or[io.Reader](req.Body, http.NoBody))
	}
	if r.isLost {
		return nil, errors.New("connection reset")
	}

	header := http.Header{}
	if name, value, ok := strings.Cut(r.header, ": "); ok {
		header.Set(name, value)
	}
	return &http.Response{StatusCode: cmp.Or(r.status, 200), Header: header, Body: io.NopCloser(strings.NewReader(r.body))}, nil
}

func (s *service) target(c receipt.Contract) intentlog.Target {
	return intentlog.Target{Base: "https://api.example.com", Contract: c, Transport: s}
}

// findByKey is a lookup like the tutorial's.
func findByKey(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	return find(ctx, r, r.Key)
}

func find(ctx context.Context, r receipt.Request, ref string) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/tickets?ref="+url.QueryEscape(ref))
	if err != nil {
		return nil, err
	}

	var list struct{ Tickets []json.RawMessage }
	if json.Unmarshal(resp.Body, &list) != nil || list.Tickets == nil {
		return nil, fmt.Errorf("%w: no list of tickets", receipt.ReasonUnexpectedResponse)
	}
	if len(list.Tickets) == 0 {
		return nil, receipt.ErrAbsent
	}
	resp.Body = list.Tickets[0]
	return &receipt.Receipt{Response: resp}, nil
}

// outcomeOf returns "confirmed", "rejected", the reason of a hold, or the text of another error.
func outcomeOf(err error) string {
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case err == nil:
		return "confirmed"
	case errors.Is(err, intentlog.ErrNoEffect):
		return "rejected"
	case isHeld:
		return string(held.Reason)
	}
	return err.Error()
}

// recorded returns everything that the log has about the job.
func recorded(t *testing.T, log *memstore.Store) (text string) {
	h, err := log.Load(t.Context(), job)
	require.NoError(t, err)
	for _, r := range h.Records {
		text += r.Detail + "\n"
	}
	return text
}
