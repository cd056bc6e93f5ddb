package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// contract declares what Gitea guarantees, which is little. It has no SettlesWithin, because Gitea
// promises no such limit: a request that a gateway has passed on can create a ticket long after we
// gave up.
var contract = receipt.Contract{
	Reference: "number",
	HTTP: receipt.HTTP{
		KeyHeader:     "-", // Gitea has no idempotency keys.
		FinalStatuses: []int{http.StatusUnprocessableEntity},
	},
}

// A tracker files tickets in one Gitea repository.
type tracker struct {
	url   string // such as https://gitea.example.com
	repo  string // OWNER/NAME
	token string
	bot   string // the login of the token's user
	log   store.Store
}

func (t *tracker) target() intentlog.Target {
	return intentlog.Target{
		Base:     t.url + "/api/v1",
		Auth:     intentlog.Bearer(t.token),
		Contract: contract,
		// Without this, every ticket that gets a gateway's 502 during an outage would need manual
		// review.
		Ready: intentlog.HealthCheck(t.url + "/api/healthz"),
	}
}

func (t *tracker) issuesPath() string { return "/repos/" + t.repo + "/issues" }

// marker returns the text that ties a ticket to its action, such as <!-- ticket-1042/follow-up -->.
func marker(action string) string { return "<!-- " + action + " -->" }

// newTicket returns the request for a job's ticket, with the marker at the end of its text.
func (t *tracker) newTicket(job, title, text string) intent.Intent {
	// If the text quoted another job's marker, the lookup would take this ticket for that job's.
	text = strings.ReplaceAll(text, "<!--", "&lt;!--")
	ticket := map[string]string{"title": title, "body": text + "\n\n" + marker(job+"/follow-up")}
	return intent.POST("gitea", t.issuesPath(), ticket).WithAction(job, "follow-up")
}

// findTicket is the recovery.ReceiptLookup. It reads the bot's recent issues, and returns the one
// that contains the action's marker.
func (t *tracker) findTicket(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	// The list says nothing about other requests, such as comments, or about a ticket without a marker.
	mark := marker(r.Intent.Action)
	var sent struct{ Body string }
	_ = json.Unmarshal(r.Intent.Payload, &sent) // Any other payload leaves Body empty.
	if r.Intent.Path != t.issuesPath() || !strings.Contains(sent.Body, mark) {
		return nil, receipt.ReasonNoLookup
	}

	// Include closed issues, and only the bot's own, because anyone can copy a marker. Go back an extra
	// hour in case Gitea's clock is behind ours.
	since := r.Recorded.Add(-time.Hour).UTC().Format(time.RFC3339)
	list := t.issuesPath() + "?type=issues&state=all&created_by=" + t.bot + "&since=" + since

	const maxPages = 20
	for page := 1; page <= maxPages; page++ {
		resp, err := r.Get(ctx, fmt.Sprintf("%s&limit=50&page=%d", list, page))
		if err != nil {
			return nil, err
		}
		var issues []struct {
			Number json.Number
			Body   string
		}
		if err := json.Unmarshal(resp.Body, &issues); err != nil {
			return nil, fmt.Errorf("%w: %w", receipt.ReasonUnexpectedResponse, err)
		}
		if issues == nil {
			return nil, fmt.Errorf("%w: no list of issues", receipt.ReasonUnexpectedResponse)
		}

		// Only an empty page ends the list. A short one may mean that the server has a lower limit.
		if len(issues) == 0 {
			return nil, receipt.ErrAbsent
		}
		for _, issue := range issues {
			if strings.Contains(issue.Body, mark) {
				return &receipt.Receipt{Reference: issue.Number.String()}, nil
			}
		}
	}
	return nil, receipt.ReasonNoLookup // The ticket may be on a page that we haven't read.
}

// fileTicket records a job's ticket in the log, and then sends it. It returns nil only if the
// ticket was filed, by this call or an earlier one. After a HeldError, recoverTickets continues.
func (t *tracker) fileTicket(ctx context.Context, job, title, text string) error {
	_, err := recovery.Send(ctx, t.log, t.newTicket(job, title, text), t.target(), nil)
	return err
}

// recoverEvery is how many tickets may be filed between two calls of recoverTickets. findTicket
// reads only the newest 1,000, so a ticket whose response was lost needs manual review if it is any
// further down the list.
const recoverEvery = 500

// recoverTickets looks up the tickets that have no outcome yet, sends those that are safe to send,
// and returns the holds that need manual review. Call it regularly, and at least once per
// recoverEvery tickets.
func (t *tracker) recoverTickets(ctx context.Context) (reviews []intentlog.Hold, err error) {
	err = recovery.RunOnce(ctx, t.log, t.findTicket, &recovery.Options{
		Targets:       intentlog.Targets{"gitea": t.target()},
		LookupTimeout: 2 * time.Minute, // A lookup may read many pages, and a busy Gitea is slow to list them.
		Alone:         true,            // Remove this if another goroutine or process may be filing tickets meanwhile.
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx) // the same way as the first request
			return err
		},
		OnHold: func(_ context.Context, holds []intentlog.Hold) {
			for _, hold := range holds {
				if !hold.AutoResolves { // The others have stalled, which RunOnce logs.
					reviews = append(reviews, hold)
				}
			}
		},
	})
	return reviews, err
}
