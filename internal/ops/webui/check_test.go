package webui_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// A review is a ticket whose request was lost an hour ago, and of which the desk had no record.
type review struct {
	t      *testing.T
	log    *memstore.Store
	target intentlog.Target

	status    atomic.Int32 // of the desk's answers to lookups; zero if they hang
	isLogDown atomic.Bool
}

func newReview(t *testing.T, expires time.Time) *review {
	r := &review{t: t}
	r.log = memstore.New(&memstore.Options{Fault: func(method, _ string, _ []store.Event) (before, after error) {
		if method == "Load" && r.isLogDown.Load() {
			return errors.New("disk on fire"), nil
		}
		return nil, nil
	}})
	r.target = intentlog.Target{Base: "https://desk.example", Transport: r, Contract: receipt.Contract{
		Reference: "id", Lookup: lookuptest.Trusting("/tickets?ref="),
	}}
	r.status.Store(http.StatusServiceUnavailable)

	w := r.open(intentlog.Targets{"desk": r.target})
	ticket := intent.POST("desk", "/tickets", map[string]string{"customer": "grace@example.com"})
	ticket.Expires = expires
	_, err := w.Do(t.Context(), "order", "ticket", ticket)
	require.ErrorAs(t, err, new(*intentlog.HeldError))

	time.Sleep(time.Hour)
	r.status.Store(http.StatusNotFound)
	_, err = w.RunOnce(t.Context())
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return r
}

func (r *review) RoundTrip(req *http.Request) (*http.Response, error) {
	status := int(r.status.Load())
	switch {
	case req.Method == http.MethodPost:
		return nil, io.ErrUnexpectedEOF
	case status == 0:
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	body := io.NopCloser(strings.NewReader(`{"id":7,"message":"sorry, grace@example.com"}`))
	return &http.Response{StatusCode: status, Body: body}, nil
}

func (r *review) open(targets intentlog.Targets) *worker.Worker {
	w, err := worker.Open(r.t.Context(), r.log.Reopen(), &worker.Options{Targets: targets})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = w.Close() })
	return w
}

// check presses "Check now" in the console of a worker, and returns the notice and the page.
func (r *review) check(w *worker.Worker, hidePayloads bool) (notice, page string) {
	_, page = askWith(r.t, w, webui.Options{HidePayloads: hidePayloads}, "/check", url.Values{"id": {"order"}})
	page = html.UnescapeString(page)
	found := regexp.MustCompile(`<p class="notice[^"]*" role="(status|alert)">(.*)</p>`).FindStringSubmatch(page)
	require.NotNil(r.t, found, page)
	require.Equal(r.t, strings.HasPrefix(found[2], "Checked just now."), found[1] == "status", "only a result may look like one")
	return found[2], page
}

// The page keeps its old "no record", which an operator must not take for the result of this check.
func TestCheckReportsFailedLookup(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		status       int32
		expires      bool
		hidePayloads bool
		want         string
	}{
		"outage":          {status: 503, want: "This check failed: status 503: sorry, grace@example.com."},
		"rate limit":      {status: 429, want: "This check failed: status 429: sorry, grace@example.com."},
		"expired":         {status: 503, expires: true, want: "This check failed: status 503: sorry, grace@example.com."},
		"revoked token":   {status: 401, want: "This check failed: status 401"},
		"hidden payloads": {status: 503, hidePayloads: true, want: "This check failed: status 503."},
		"no answer":       {status: 0, want: "This check didn't finish in time."},
		"no record":       {status: 404, want: "Checked just now."},
		"found":           {status: 200, want: "Checked just now."},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var expires time.Time
				if row.expires {
					expires = time.Now().Add(time.Minute)
				}
				r := newReview(t, expires)
				r.target.Timeout = 15 * time.Second
				r.status.Store(row.status)

				notice, page := r.check(r.open(intentlog.Targets{"desk": r.target}), row.hidePayloads)
				require.Contains(t, notice, row.want)
				require.Equal(t, row.hidePayloads, !strings.Contains(page, "grace@example.com"))
			})
		})
	}
}

func TestCheckReportsThatNobodyAsked(t *testing.T) {
	t.Parallel()
	for want, open := range map[string]func(*review) *worker.Worker{
		"This check failed: unknown target": func(r *review) *worker.Worker { return r.open(nil) },
		"The service was not asked": func(r *review) *worker.Worker {
			r.target.Contract.Lookup = nil // as if the program passed its lookup only to Recover
			return r.open(intentlog.Targets{"desk": r.target})
		},
		`This check failed: read job "order": disk on fire`: func(r *review) *worker.Worker {
			r.isLogDown.Store(true)
			return r.open(intentlog.Targets{"desk": r.target})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newReview(t, time.Time{})
			notice, _ := r.check(open(r), false)
			require.Contains(t, notice, want)
			require.Contains(t, notice, "may be out of date")
		})
	}
}

// A refusal keeps its own message, whatever the lookup says.
func TestCheckReportsLookupThatSettlesNothing(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"This check could not tell what happened: too many pages": fmt.Errorf("too many pages: %w", receipt.ReasonNoLookup),
		"The service is still processing the request.":            receipt.ErrInFlight,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &review{t: t, log: memstore.New(nil)}
			w := r.open(intentlog.Targets{"desk": {
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					return nil, receipt.ReasonUnclearRefusal
				},
				Contract: receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, err }},
			}})
			_, held := w.Do(t.Context(), "order", "ticket", intent.POST("desk", "/", nil))
			require.Error(t, held)

			notice, _ := r.check(w, false)
			require.Contains(t, notice, want)
		})
	}
}

// The service has asked for a long wait, so "Try now" sends nothing.
func TestCheckDuringRetryAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &review{t: t, log: memstore.New(nil)}
		w := r.open(intentlog.Targets{"desk": {Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, &receipt.ResponseError{Response: receipt.Response{StatusCode: http.StatusTooManyRequests}, RetryAfter: time.Hour, Err: receipt.ErrUnprocessed}
		}}})
		_, err := w.Do(t.Context(), "order", "ticket", intent.POST("desk", "/", nil))
		require.Error(t, err)

		notice, page := r.check(w, false)
		require.Contains(t, notice, "The service was not asked.")
		require.NotContains(t, page, "expired")
	})
}

// Without a lookup, a check of a service with idempotency keys is a retry.
func TestCheckThatRetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &review{t: t, log: memstore.New(nil)}
		w := r.open(intentlog.Targets{"cards": {
			Send:     func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
			MaxSends: 1, Contract: receipt.Contract{KeyTTL: time.Hour},
		}})
		_, err := w.Do(t.Context(), "order", "charge", intent.POST("cards", "/", nil))
		require.Error(t, err)

		notice, _ := r.check(w, false)
		require.Contains(t, notice, "Checked just now.")
	})
}
