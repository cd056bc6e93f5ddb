package sdktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// padding makes a response too long to record.
var padding = strings.Repeat("x", 300<<10)

// scenario is one thing that happens to a client's call.
type scenario struct {
	name string
	run  func(ctx context.Context, s *world) error
}

const job, name = "order-1", "effect"

// call makes the client's call, which a program would repeat after a crash.
func (s *world) call(ctx context.Context) (id string, err error) {
	err = s.worker.Call(ctx, job, name, requestOf(s.pattern), func(ctx context.Context) error {
		id, s.lastErr = s.do(ctx, s.worker)
		return s.lastErr
	})
	return id, err
}

// requestOf returns the argument of Worker.Call for a pattern.
func requestOf(text string) intent.Pattern { return intent.Match("service", text) }

// safe reports whether the worker can resolve a lost response without an operator.
func (s *world) safe() bool { return s.keeps || s.found }

var scenarios = []scenario{
	{"success", func(ctx context.Context, s *world) error {
		id, err := s.call(ctx)
		return s.expect(id, err, 1, 1)
	}},
	{"repeat", func(ctx context.Context, s *world) error {
		first, err := s.call(ctx)
		if err != nil {
			return err
		}
		again, err := s.call(ctx)
		if again != first {
			return fmt.Errorf("%q, and then %q", first, again)
		}
		return s.expect(again, err, 1, 1)
	}},
	{"response lost", func(ctx context.Context, s *world) error {
		s.next(lose)
		id, err := s.call(ctx)
		return s.checkLost(ctx, id, err)
	}},
	{"refused", func(ctx context.Context, s *world) error {
		s.next(refuse, refuse, refuse, refuse, refuse, refuse)
		_, err := s.call(ctx)
		if err == nil || !s.own(s.lastErr) {
			return fmt.Errorf("not the client's own error: %v", err)
		}
		return s.count(1, 0)
	}},
	{"busy", func(ctx context.Context, s *world) error {
		s.next(busy)
		id, err := s.call(ctx)
		if sends, effects := s.counted(); err != nil && s.own(s.lastErr) && sends == 1 && effects == 0 {
			return nil // the SDK returns its usual error for a rate limit
		}
		return s.expect(id, err, 2, 1)
	}},
	{"later", func(ctx context.Context, s *world) error {
		s.next(busy, busy)
		if _, err := s.call(ctx); err != nil && !s.own(s.lastErr) {
			return fmt.Errorf("not the client's own error: %w", err)
		}
		if _, err := s.call(ctx); err != nil && !s.own(s.lastErr) { // as a queue does
			return fmt.Errorf("the second time: %w", err)
		}

		// Until the service's Retry-After has passed, a redelivery gets the recorded refusal.
		id, err := s.call(ctx)
		for heldFor(err) == receipt.ReasonThrottled && s.own(s.lastErr) && !s.busyInDoubt {
			time.Sleep(200 * time.Millisecond)
			id, err = s.call(ctx)
		}
		if s.busyInDoubt && !s.keeps {
			return errors.Join(s.count(1, 0), s.expectHeld(ctx))
		}
		return s.expect(id, err, 3, 1)
	}},
	{"dead service", func(ctx context.Context, s *world) error {
		s.down.Store(true)
		if _, err := s.call(ctx); err == nil {
			return errors.New("no error")
		}
		if err := s.count(0, 0); err != nil {
			return err
		}
		s.down.Store(false)
		_, err := s.worker.Receipt(ctx, job, name)
		for !s.needsSDK && errors.As(err, new(*intentlog.HeldError)) && ctx.Err() == nil { // until the Retry-After ends
			_, err = s.worker.RunOnce(ctx, job)
			if err == nil {
				_, err = s.worker.Receipt(ctx, job, name)
			}
			if reason := heldFor(err); reason == receipt.ReasonMissingCredentials || reason == receipt.ReasonAuth {
				return err
			}
		}
		id, err := s.call(ctx)
		for heldFor(err) == receipt.ReasonUnreachable && ctx.Err() == nil {
			id, err = s.call(ctx)
		}
		return s.expect(id, err, 1, 1)
	}},
	{"long response", func(ctx context.Context, s *world) error {
		s.next(long)
		id, err := s.call(ctx)
		return s.expect(id, err, 1, 1)
	}},
	{"stream", func(ctx context.Context, s *world) error {
		events := 0
		err := s.worker.Call(ctx, job, name, requestOf(s.pattern), func(ctx context.Context) (err error) {
			events, err = s.stream(ctx, s.worker)
			return err
		})
		if events != 3 || err != nil {
			return fmt.Errorf("%d events, %w", events, err)
		}
		if _, err := s.worker.Receipt(ctx, job, name); err != nil {
			return fmt.Errorf("after the stream: %w", err)
		}
		return s.count(1, 1)
	}},
	{"crash and recovery", func(ctx context.Context, s *world) error {
		dying, cancel := context.WithCancel(ctx)
		s.kill = cancel
		s.next(crash)
		_, err := s.call(dying)
		cancel()
		if err == nil {
			return errors.New("a dead worker reported success")
		}
		s.log = s.log.Reopen()
		if err := s.startWorker(ctx); err != nil {
			return err
		}
		if _, err := s.worker.RunOnce(ctx); err != nil {
			return err
		}
		id, err := s.call(ctx)
		return s.checkLost(ctx, id, err)
	}},
}

// expect checks a call that should have worked.
func (s *world) expect(id string, err error, sends, effects int) error {
	if err != nil {
		return err
	}
	if id == "" {
		return errors.New("no error, and no response")
	}
	return s.count(sends, effects)
}

func (s *world) count(sends, effects int) error {
	if gotSends, gotEffects := s.counted(); gotSends != sends || gotEffects != effects {
		return fmt.Errorf("%d sends and %d effects, want %d and %d", gotSends, gotEffects, sends, effects)
	}
	return nil
}

// checkLost checks a call whose first response was lost. There must be one effect. If
// the service has keys or a lookup, the client gets its response. Otherwise the action
// is held without a retry.
func (s *world) checkLost(ctx context.Context, id string, err error) error {
	sends, effects := s.counted()
	switch {
	case effects != 1:
		return fmt.Errorf("%d effects of %d sends", effects, sends)
	case s.safe():
		if err != nil || id == "" {
			return fmt.Errorf("%q, %w", id, err)
		}
		return nil
	case err == nil:
		return errors.New("outcome is unknown, but the error is nil")
	case sends != 1:
		return fmt.Errorf("%d sends, and the service keeps no keys", sends)
	}
	return s.expectHeld(ctx)
}

func (s *world) expectHeld(ctx context.Context) error {
	if _, held := s.worker.Receipt(ctx, job, name); !errors.As(held, new(*intentlog.HeldError)) {
		return fmt.Errorf("the log says: %w", held)
	}
	return nil
}

// clients lists the SDKs under test.
func clients() []client {
	return []client{
		stripeClient(), paypalClient(), resendClient(), mailgunClient(), sendgridClient(), twilioClient(), slackClient(), discordClient(),
		githubClient(), githubAppClient(true), githubAppClient(false), openaiClient(), anthropicClient(),
		s3Client(), sqsClient(false), sqsClient(true), sesClient(), roleClient(), calendarClient(), firebaseClient(),
		kubeClient(), pagerdutyClient(), influxClient(), elasticClient(), graphqlClient(),
		connectClient(false), connectClient(true),
		plainClient(), restyClient(), retryableClient(), oauth2Client(), otelAboveClient(), otelBelowClient(),
	}
}

// Every scenario runs with every client. Many run at once, because they mostly wait for the
// backoffs between the clients' retries.
func TestClients(t *testing.T) {
	var wg sync.WaitGroup
	places := make(chan struct{}, 64)
	for _, c := range clients() {
		for _, sc := range scenarios {
			for keeps, applies := range map[bool]bool{true: c.keys, false: !c.alwaysKeys} {
				if !applies || (sc.name == "stream" && c.stream == nil) {
					continue
				}
				places <- struct{}{}
				wg.Go(func() {
					defer func() { <-places }()
					t.Run(fmt.Sprintf("%s/%s/keys=%t", c.name, sc.name, keeps), func(t *testing.T) {
						ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
						defer cancel()
						require.NoError(t, sc.run(ctx, newWorld(t, c, keeps)))
					})
				})
			}
		}
	}
	wg.Wait()
}

// docs/clients.md lists each client with its pattern and the result of a lost response.
func TestDocument(t *testing.T) {
	page, err := os.ReadFile("../../../docs/clients.md")
	require.NoError(t, err)
	for _, c := range clients() {
		lost := "held"
		if c.found {
			lost = "found"
		} else if c.keys {
			lost = "sent again"
		}
		if row := fmt.Sprintf("\n| %s | `%s` | %s |", c.name, c.pattern, lost); !strings.Contains(string(page), row) {
			t.Errorf("no row begins with%s", row)
		}
	}
}

// heldFor returns the reason of a HeldError, or "" for any other error.
func heldFor(err error) receipt.Reason {
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		return held.Reason
	}
	return ""
}
