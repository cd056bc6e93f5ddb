package provider_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// This file checks the claims in docs/contracts.md and docs/clients.md, and contains their
// examples.

var payments = receipt.Contract{
	KeyTTL:    24 * time.Hour,
	Replays:   true,
	Reference: "id",
	HTTP: receipt.HTTP{
		FinalStatuses: []int{http.StatusPaymentRequired},
		FromService:   func(r receipt.Response) bool { return r.Header.Get("Request-Id") != "" },
	},
}

var findPayout = lookuptest.Trusting("/payouts/lookup?key=")

var payouts = receipt.Contract{
	KeyTTL:    24 * time.Hour,
	Reference: "id",
	Lookup:    findPayout,
	ParseObject: receipt.ByField("status", map[string]error{
		"paid":       nil,
		"processing": receipt.ErrPending,
		"failed":     receipt.ErrRejected,
	}),
}

// mishap is what goes wrong with an action. Its first request never gets a response.
type mishap struct {
	arrives  bool // the first request takes effect
	declined bool // retries are declined
	outage   bool // the service is down until the key has expired
}

// cardService is a payment service that keeps the promises of a contract.
type cardService struct {
	mishap
	contract  receipt.Contract
	decline   string // the response to a declined request, as a step of a table
	declineIs string // what the lookup returns after a decline

	first   time.Time // when the first request was sent
	charges int
	stored  string // what the lookup returns now
}

func (s *cardService) RoundTrip(r *http.Request) (*http.Response, error) {
	const paid = `200 {"id":"ch_1","status":"paid"}`
	respond := row{header: "Request-Id:1"}.response

	switch age := time.Since(s.first); {
	case s.first.IsZero():
		s.first = time.Now()
		s.stored = "404"
		if s.arrives {
			s.charges++
			s.stored = paid
		}
		return nil, errLost
	case s.outage && age < 25*time.Hour:
		return nil, errLost
	case r.Method == http.MethodGet:
		return respond(s.stored)
	case s.declined:
		s.stored = s.declineIs
		return respond(s.decline)
	case s.charges == 0 || (age >= s.contract.KeyTTL && !s.contract.Repeatable):
		s.charges++
	}
	s.stored = paid
	return respond(paid)
}

// outcome makes a payment, lets the worker recover it for two days, and returns the result in the
// words of the guide's table.
func (s *cardService) outcome(t *testing.T, inDoubt intentlog.InDoubt) (outcome string, reason receipt.Reason) {
	synctest.Test(t, func(t *testing.T) {
		w := openTarget(t, intentlog.Target{Contract: s.contract, Base: "https://service.test", Transport: s, InDoubt: inDoubt})
		_, _ = w.Do(t.Context(), job, name, intent.POST("service", "/charges", 1))
		for _, wait := range []time.Duration{time.Minute, time.Hour, 25 * time.Hour, 25 * time.Hour} {
			recoverAfter(t, w, wait)
		}

		_, err := w.Receipt(t.Context(), job, name)
		held, isHeld := errors.AsType[*intentlog.HeldError](err)
		switch {
		case err == nil:
			outcome = "confirmed"
		case errors.Is(err, intentlog.ErrNoEffect):
			outcome = "rejected"
		case errors.Is(err, intentlog.ErrAbandoned):
			outcome = "abandoned"
		case isHeld && !held.AutoResolves:
			outcome = "**review**"
			reason = held.Reason
		default:
			outcome = err.Error()
		}
	})
	return outcome, reason
}

// declaring returns the guide's payment contract with only the named promises.
func declaring(promises string) receipt.Contract {
	c := payments
	c.Replays = strings.Contains(promises, "Replays")
	c.Repeatable = strings.Contains(promises, "Repeatable")
	if !strings.Contains(promises, "KeyTTL") {
		c.KeyTTL = 0
	}
	if strings.Contains(promises, "Lookup") {
		c.Lookup = payouts.Lookup
	}
	if strings.Contains(promises, "SettlesWithin") {
		c.SettlesWithin = 10 * time.Minute
	}
	return c
}

// Every cell of the table "What will need manual review" is what a worker really does.
func TestGuideTable(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/contracts.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(guide), "| The contract declares |")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.Split(table, "\n")[2:]
	require.Len(t, rows, 9)

	columns := []mishap{{arrives: true}, {}, {declined: true}, {arrives: true, outage: true}, {outage: true}}
	for _, line := range rows {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		for i, column := range columns {
			t.Run(fmt.Sprintf("%s/%+v", cells[0], column), func(t *testing.T) {
				s := cardService{mishap: column, contract: declaring(cells[0]), decline: "402", declineIs: "404"}
				unattended := s

				got, _ := s.outcome(t, 0)
				require.Equal(t, cells[i+1], got)
				if got == "confirmed" || column.arrives {
					require.Equal(t, 1, s.charges)
				} else {
					require.Zero(t, s.charges)
				}

				// InDoubt takes the place of every review.
				for _, inDoubt := range []intentlog.InDoubt{intentlog.AtLeastOnce, intentlog.AtMostOnce} {
					s := unattended
					got, _ := s.outcome(t, inDoubt)
					require.Contains(t, []string{"confirmed", "rejected", "abandoned"}, got)
				}
			})
		}
	}
}

// With only a key, a lost request followed by a decline is held. The guide names three remedies.
func TestGuideDeclineAfterLostRequest(t *testing.T) {
	const failed = `200 {"id":"ch_1","status":"failed"}`

	findsDecline := declaring("KeyTTL")
	findsDecline.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		found, err := payouts.Lookup(ctx, r)
		if err == nil {
			return nil, fmt.Errorf("%w: %s", receipt.ErrRejected, found.Body)
		}
		return nil, err
	}
	withoutLookup := payouts
	withoutLookup.Lookup = nil

	for name, c := range map[string]struct {
		service cardService
		held    receipt.Reason
	}{
		"only a key":               {cardService{contract: declaring("KeyTTL"), decline: "402"}, receipt.ReasonRetryRejected},
		"lookup omits the decline": {cardService{contract: declaring("KeyTTL Lookup"), decline: "402", declineIs: "404"}, receipt.ReasonRetryRejected},
		"Replays":                  {cardService{contract: payments, decline: "402"}, ""},
		"ParseObject":              {cardService{contract: withoutLookup, decline: failed}, ""},
		"lookup finds the decline": {cardService{contract: findsDecline, decline: "402", declineIs: failed}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.service.declined = true
			outcome, reason := c.service.outcome(t, 0)
			require.Equal(t, c.held, reason)
			require.Equal(t, c.held == "", outcome == "rejected", outcome)
		})
	}
}

func sendWithFallback(ctx context.Context, w *worker.Worker, job string, viaSendGrid, viaResend func(context.Context) error) error {
	err := w.Call(ctx, job, "email", intent.Match("sendgrid", "POST /v3/mail/send"), viaSendGrid)
	switch {
	case errors.As(err, new(*intentlog.HeldError)):
		if w.Cancel(ctx, job, "email", intentlog.Cancellation{By: "mailer", Why: "using Resend instead"}) != nil {
			return err // SendGrid may have sent the email, or still will
		}
	case !errors.Is(err, intentlog.ErrNoEffect):
		return err
	}
	return w.Call(ctx, job, "email-fallback", intent.Match("resend", "POST /emails"), viaResend)
}

// postTo returns a function for Worker.Call that behaves like a minimal SDK.
func postTo(w *worker.Worker, url string) func(context.Context) error {
	return func(ctx context.Context) error {
		resp, err := w.ClientFor(ctx).Post(url, "application/json", strings.NewReader("{}"))
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		if resp.StatusCode >= 400 {
			return errors.New(resp.Status)
		}
		return nil
	}
}

func TestGuideFallback(t *testing.T) {
	throttled := intenttest.Respond(http.StatusTooManyRequests, "")
	for name, c := range map[string]struct {
		fault            intenttest.Fault
		naive            bool // the program falls back without canceling
		sendGrid, resend int  // the number of emails
	}{
		"throttled, without Cancel": {fault: throttled, naive: true, sendGrid: 1, resend: 1},
		"throttled":                 {fault: throttled, resend: 1},
		"rejected":                  {fault: intenttest.Respond(http.StatusBadRequest, ""), resend: 1},
		"response lost":             {fault: intenttest.LoseResponse, sendGrid: 1},
	} {
		t.Run(name, func(t *testing.T) {
			sendGrid := intenttest.NewService(t, provider.SendGrid())
			resend := intenttest.NewService(t, provider.Resend())
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"sendgrid": sendGrid.Target(), "resend": resend.Target()}})
			viaSendGrid := postTo(w, sendGrid.URL()+"/v3/mail/send")
			viaResend := postTo(w, resend.URL()+"/emails")
			sendGrid.Next(c.fault)

			if c.naive {
				err := w.Call(t.Context(), job, "email", intent.Match("sendgrid", "POST /v3/mail/send"), viaSendGrid)
				require.ErrorContains(t, err, "429 Too Many Requests")
				require.NoError(t, w.Call(t.Context(), "fallback", "email", intent.Match("resend", "POST /emails"), viaResend))
			} else {
				for range 2 { // a queue redelivers the job
					err := sendWithFallback(t.Context(), w, job, viaSendGrid, viaResend)
					require.Equal(t, c.resend == 1, err == nil, "%v", err)
				}
			}

			_, err := w.RunOnce(t.Context(), job)
			require.NoError(t, err)
			require.Len(t, sendGrid.Effects(), c.sendGrid)
			require.Len(t, resend.Effects(), c.resend)
		})
	}
}

// A get-or-create that finds its object inside the Call fails permanently.
func TestGuideGetInsideCall(t *testing.T) {
	crm := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"crm": crm.Target()}})

	err := w.Call(t.Context(), job, "customer", intent.Match("crm", "POST /customers"), func(ctx context.Context) error {
		resp, err := w.ClientFor(ctx).Get(crm.URL() + "/customers/42")
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
	require.ErrorIs(t, err, intentlog.ErrNoRequest)
}
