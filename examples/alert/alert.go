// Package alert posts a message to a Slack channel when actions are put on hold. The file to copy
// is alert.go. Call [Post] from OnHold:
//
//	var w *worker.Worker
//	w, err := worker.Open(ctx, log, &worker.Options{
//		Targets: intentlog.Targets{"bank": bank, "slack": alert.Slack(webhook)},
//		OnHold: func(ctx context.Context, holds []intentlog.Hold) { alert.Post(ctx, w, consoleURL, holds) },
//	})
//	go w.Run(ctx)
//
// The worker sends the message like any other request, so the message survives a restart, or a
// Slack outage of up to about a day.
package alert

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// Slack returns the target for an incoming webhook. The URL is a secret, so the whole URL is used
// as Base, which is never recorded. Slack's webhooks have neither idempotency keys nor a lookup.
// The target uses AtLeastOnce, because a duplicate alert is better than a lost one.
func Slack(webhook string) intentlog.Target {
	return intentlog.Target{
		Base: webhook, InDoubt: intentlog.AtLeastOnce,
		Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404, 410}}},
	}
}

// Post sends one message about holds to the target "slack". The message links to the console at
// consoleURL, which must end in a slash.
//
// The job ID is derived from the holds. If a restarted worker or another replica
// reports the same holds, no second message is sent.
//
// Post also logs each hold as an error, because Slack may refuse the message.
func Post(ctx context.Context, w *worker.Worker, consoleURL string, holds []intentlog.Hold) {
	for _, h := range holds { // One at a time: in a slice, slog would print the service's message too.
		slog.ErrorContext(ctx, "action is held", "hold", h)
	}

	// The message lists only a few holds, so those that need a decision go first.
	var decisions, waits []intentlog.Hold
	for _, h := range holds {
		switch {
		case h.Intent.Target == "slack": // An alert about a held alert would be held too, and so on.
		case h.AutoResolves:
			waits = append(waits, h)
		default:
			decisions = append(decisions, h)
		}
	}
	holds = slices.Concat(decisions, waits)
	if len(holds) == 0 {
		return
	}

	var fingerprint strings.Builder
	for _, h := range holds {
		fmt.Fprintln(&fingerprint, h.Job, h.ID, h.AutoResolves)
	}

	job := "alert-" + intent.Digest([]byte(fingerprint.String()))[:32]
	in := intent.POST("slack", "", map[string]string{"text": formatMessage(consoleURL, holds)})

	// Retry until the message is recorded. Recording can fail while the log is unavailable.
	for wait := time.Second; ; wait = min(2*wait, time.Minute) {
		_, err := w.Do(ctx, job, "message", in)
		if err == nil || errors.As(err, new(*intentlog.HeldError)) {
			return // It was sent, or Worker.Run will send it.
		}

		slog.ErrorContext(ctx, "alert not posted", "error", err)
		if intentlog.IsPermanent(err) || errors.Is(err, intentlog.ErrUnknownTarget) {
			return // Waiting wouldn't help, and would keep later holds from being reported.
		}

		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return // The next process reports these holds again.
		}
	}
}

// formatMessage formats the message in Slack's markup. It omits request bodies, because they may
// contain customer data that not everyone in the channel should see.
func formatMessage(consoleURL string, holds []intentlog.Hold) string {
	const maxListed = 10
	var b strings.Builder
	fmt.Fprintf(&b, "%s on <%s|hold>.", countActions(len(holds)), consoleURL)
	for _, h := range holds[:min(len(holds), maxListed)] {
		name := h.Intent.Action
		next := "needs a decision"
		if name == "" {
			name = h.Job // A damaged job has no readable action.
		}
		if h.AutoResolves {
			next = "may resolve automatically"
		}
		fmt.Fprintf(&b, "\n• <%sjob?id=%s|%s> (%s): %s", consoleURL, url.QueryEscape(h.Job), escaper.Replace(name), string(h.Reason), next)
	}
	if more := len(holds) - maxListed; more > 0 {
		fmt.Fprintf(&b, "\n• and %d more", more)
	}
	return b.String()
}

func countActions(n int) string {
	if n == 1 {
		return "An action is"
	}
	return fmt.Sprint(n, " actions are")
}

// escaper escapes Slack's control characters.
var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
