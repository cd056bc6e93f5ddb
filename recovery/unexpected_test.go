package recovery_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

// submit sends the first request of an action with the API that the shop uses.
func (s *shop) submit(in intent.Intent) (err error) {
	if s.usesWorker {
		job, name, _ := strings.Cut(in.Action, "/")
		_, err = s.openWorker().Do(s.t.Context(), job, name, in)
	} else {
		_, err = recovery.Send(s.t.Context(), s.log, in, s.target, nil)
	}
	return err
}

func (s *shop) posts() int { return strings.Count(fmt.Sprint(s.received()), http.MethodPost) }

const webPage = "<!DOCTYPE html><title>Issues</title>"

func respondAs(contentType, body string) *http.Response {
	resp := respond(http.StatusOK, body)
	resp.Header = http.Header{"Content-Type": {contentType}}
	return resp
}

// A Base without its API prefix leads to the service's web interface.
func TestWebPageIsNoReceipt(t *testing.T) {
	plain := receipt.Contract{Reference: "id"}
	accepting := plain
	accepting.HTTP.ParseResponse = func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return &receipt.Receipt{}, nil }
	parsing := plain
	parsing.ParseObject = func(receipt.Request, []byte) (string, error) { return "7", nil }

	for name, c := range map[string]struct {
		contract          receipt.Contract
		contentType, body string
		isReceipt         bool
	}{
		"page":            {plain, "text/html", webPage, false},
		"byte order mark": {plain, "Text/HTML; charset=utf-8", "\ufeff\r\n " + webPage, false},
		"UTF-16":          {plain, "text/html", "\xfe\xff\x00<\x00p\x00>", false},
		"JSON as HTML":    {plain, "text/html", `{"id":7,"text":"<p>"}`, true},
		"empty":           {plain, "text/html", "", true},
		"XML":             {plain, "application/xml", "<id>7</id>", true},
		"no Reference":    {receipt.Contract{}, "text/html", webPage, false},
		"ParseResponse":   {accepting, "text/html", webPage, true},
		"ParseObject":     {parsing, "text/html", webPage, true},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract = c.contract
			s.gateway = func(*http.Request) *http.Response { return respondAs(c.contentType, c.body) }

			err := s.submit(order)
			if c.isReceipt {
				require.NoError(t, err)
				return
			}
			require.Equal(t, "held: unexpected_response", outcomeOf(err))
			require.ErrorContains(t, err, "check the URL")
		})
	}
}

// postComments makes the shop's requests of a kind that its contract wasn't written for:
// ParseObject doesn't understand their responses, and the lookup doesn't find them. The result sets
// the status of the lookup's answer.
func (s *shop) postComments(settlesWithin time.Duration) (lookupStatus *atomic.Int32) {
	s.target.Contract.KeyTTL = 0
	s.target.Contract.SettlesWithin = settlesWithin
	s.target.Contract.ParseObject = receipt.ByField("status", map[string]error{"open": nil})

	lookupStatus = new(atomic.Int32)
	lookupStatus.Store(http.StatusNotFound)
	s.gateway = func(r *http.Request) *http.Response {
		if r.Method == http.MethodPost {
			return respond(http.StatusCreated, `{"id":81}`)
		}
		return respond(int(lookupStatus.Load()), `{"id":81,"status":"open"}`)
	}
	return lookupStatus
}

func TestUnexpectedResponseOutweighsAbsence(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for settlesWithin, posts := range map[time.Duration]int{0: 1, time.Minute: 2} {
		for name, inDoubt := range map[string]intentlog.InDoubt{"default": 0, "AtLeastOnce": intentlog.AtLeastOnce} {
			withBothAPIs(t, fmt.Sprint(settlesWithin, "/", name), func(t *testing.T, s *shop) {
				lookupStatus := s.postComments(settlesWithin)
				s.target.InDoubt = inDoubt
				require.Error(t, s.submit(order))
				s.start()
				time.Sleep(3 * time.Hour)

				hold := s.hold("order")
				require.Equal(t, posts, s.posts())
				require.Equal(t, receipt.ReasonUnexpectedResponse, hold.Reason)
				require.Contains(t, hold.Message, "ParseObject")

				// A lookup that fails in between doesn't make recovery forget the response.
				for _, status := range []int32{503, 404, 429, 404, 401, 404, 400, 404} {
					lookupStatus.Store(status)
					time.Sleep(90 * time.Minute)
					require.Equal(t, hold.ID, s.hold("order").ID, status)
				}

				s.allowResend("order")
				time.Sleep(time.Hour)
				require.Equal(t, posts+1, s.posts())

				lookupStatus.Store(http.StatusOK)
				time.Sleep(2 * time.Hour)
				require.NoError(t, s.outcome("order"))
			})
		}
	}

	withBothAPIs(t, "an expiry doesn't report no effect", func(t *testing.T, s *shop) {
		s.postComments(time.Minute)
		in := order
		in.Expires = time.Now().Add(time.Hour)
		require.Error(t, s.submit(in))
		s.start()
		time.Sleep(3 * time.Hour)
		require.Equal(t, "held: unexpected_response", outcomeOf(s.outcome("order")))
	})
}

func TestAtMostOnceWaitsAfterUnexpectedResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.usesWorker = true
		s.target.InDoubt = intentlog.AtMostOnce
		s.postComments(time.Hour)
		require.Error(t, s.submit(order))

		for range 4 { // The second pass resends, and the fourth comes after that request has settled.
			require.NotErrorIs(t, s.outcome("order"), intentlog.ErrAbandoned)
			time.Sleep(31 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
		}
		require.ErrorIs(t, s.outcome("order"), intentlog.ErrAbandoned)
		require.Equal(t, 2, s.posts())
	})
}

// failFirst gives the shop a contract with SettlesWithin, and answers its first n requests in place
// of the service.
func (s *shop) failFirst(n int, failure func() *http.Response) {
	s.target.Contract.KeyTTL = 0
	s.target.Contract.SettlesWithin = time.Minute
	s.gateway = func(r *http.Request) *http.Response {
		if r.Method == http.MethodPost && s.posts() <= n {
			return failure()
		}
		return nil
	}
}

func TestSettlesWithinStillResends(t *testing.T) {
	page := func() *http.Response { return respondAs("text/html", webPage) }
	badGateway := func() *http.Response { return respond(http.StatusBadGateway, webPage) }

	for name, setUp := range map[string]func(*shop){
		"one maintenance page": func(s *shop) { s.failFirst(1, page) },
		"error pages":          func(s *shop) { s.failFirst(4, badGateway) },
		"pages, with a key": func(s *shop) {
			s.failFirst(4, page)
			s.target.Contract.KeyTTL = 24 * time.Hour
		},
		"only the lookup's response was unexpected": func(s *shop) {
			s.failFirst(2, badGateway)
			var hasFailed atomic.Bool
			s.target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if s.posts() < 2 || hasFailed.Load() {
					return nil, receipt.ErrAbsent
				}
				hasFailed.Store(true)
				return nil, receipt.ReasonUnexpectedResponse
			}
		},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			setUp(s)
			require.Error(t, s.submit(order))
			s.start()
			s.requirePaidWithin(3*time.Hour, []string{"order"})
		})
	}
}

func TestResendFollowsRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.usesWorker = true
		s.failFirst(3, func() *http.Response {
			if s.posts() < 3 {
				return respond(http.StatusBadGateway, "")
			}
			moved := respond(http.StatusTemporaryRedirect, "")
			moved.Header = http.Header{"Location": {"/v2/charges"}}
			return moved
		})
		require.Error(t, s.submit(order))
		s.start()
		s.requirePaidWithin(time.Hour, []string{"order"})
	})
}

// A response is lost, and lookups get a 403 for ten minutes.
func TestLookupThrottledWith403(t *testing.T) {
	t.Parallel()
	quota := func(remaining string, reset time.Duration) http.Header {
		return http.Header{"X-Ratelimit-Remaining": {remaining}, "X-Ratelimit-Reset": {fmt.Sprint(time.Now().Add(reset).Unix())}}
	}
	for name, c := range map[string]struct {
		header func() http.Header
		want   receipt.Reason
	}{
		"Retry-After":   {func() http.Header { return http.Header{"Retry-After": {"60"}} }, receipt.ReasonThrottled},
		"no wait":       {func() http.Header { return http.Header{"Retry-After": {"0"}} }, receipt.ReasonAuth},
		"quota used up": {func() http.Header { return quota("0", time.Minute) }, receipt.ReasonThrottled},
		"no wait, no quota": {func() http.Header {
			h := quota("0", time.Minute)
			h.Set("Retry-After", "0")
			return h
		}, receipt.ReasonThrottled},
		"our clock ahead": {func() http.Header { return quota("0", -time.Second) }, receipt.ReasonThrottled},
		"quota left":      {func() http.Header { return quota("4999", time.Minute) }, receipt.ReasonAuth},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			time.Sleep(2 * 365 * 24 * time.Hour) // Simulated time begins in 2000, which is too early to pass for a Unix time.
			s.target.Contract.KeyTTL = 0
			s.target.InDoubt = intentlog.AtLeastOnce
			until := time.Now().Add(10 * time.Minute)
			s.gateway = func(r *http.Request) *http.Response {
				if r.Method == http.MethodPost || time.Now().After(until) {
					return nil
				}
				resp := respond(http.StatusForbidden, "{}")
				resp.Header = c.header()
				return resp
			}

			s.charges["order/charge"] = 1
			claim := record(t, s.log, order, s.target.Contract)
			time.Sleep(time.Minute)
			require.Equal(t, c.want, decisionOf(t, s.log, nil, s.options()).Reason)

			if c.want == receipt.ReasonThrottled {
				_ = claim.Finish(t.Context(), nil, io.ErrUnexpectedEOF)
				s.start()
				s.requirePaidWithin(time.Hour, []string{"order"})
			}
		})
	}
}

// Some services put Retry-After: 0 on every response. If that made a 403 look like a rate limit,
// the hold would forget that the request was forbidden.
func TestZeroRetryAfterIsNoRateLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.usesWorker = true
		s.target.Contract.KeyTTL = 0
		s.target.InDoubt = intentlog.AtMostOnce
		until := time.Now().Add(10 * time.Minute)
		s.gateway = func(*http.Request) *http.Response {
			if time.Now().After(until) {
				return nil
			}
			resp := respond(http.StatusForbidden, "{}")
			resp.Header.Set("Retry-After", "0")
			return resp
		}

		require.Error(t, s.submit(order))
		s.start()
		time.Sleep(5 * time.Hour)
		require.Equal(t, "held: forbidden", outcomeOf(s.outcome("order")))
	})
}

// With SettlesWithin, an absence allows a retry, so only the service itself may report one.
func TestGatewaysNotFoundIsNoAbsence(t *testing.T) {
	for name, c := range map[string]struct {
		body string
		want recovery.Kind
	}{
		"service": {"{}", recovery.Retry},
		"gateway": {webPage, recovery.HoldUnknown},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Contract = receipt.Contract{
				SettlesWithin: time.Minute,
				Lookup:        lookuptest.Trusting("/charges?key="),
				HTTP:          receipt.HTTP{FromService: func(r receipt.Response) bool { return string(r.Body) != webPage }},
			}
			s.gateway = func(*http.Request) *http.Response { return respond(http.StatusNotFound, c.body) }
			s.place("order", 1, receipt.ReasonTransport)

			time.Sleep(time.Hour)
			require.Equal(t, c.want, s.decision(nil).Kind)
		})
	}
}
