// Package webhook sends events to your subscribers' URLs, with Standard Webhooks signatures. It needs
// neither a queue nor an operator. The file to copy is webhook.go.
//
//	log, err := sqlitestore.New(ctx, db, nil)
//	w, err := intentlog.Open(ctx, log, webhook.Options(findSubscriber, webhook.PublicTransport()))
//	go w.Run(ctx)
//	err = webhook.Publish(ctx, tx, "evt_1729", body, subscriberIDs)
//
// After a 5xx, a 429 or no response, a delivery is retried for up to a day. After a response such
// as 302, 401, 403, 404 or 410, it isn't. Events can arrive out of order or more than once, so subscribers
// should ignore a webhook-id that they have already processed. To disable subscribers that keep failing,
// count their outcomes in the store's OnOutcome.
//
// A worker makes up to 128 deliveries at a time. If so many subscribers hang at once that they use up all
// of those, the others have to wait for some to time out. Subscribers on the same host also share a circuit
// breaker, so if five of them fail in a row, a healthy one there has to wait its turn for a probe. Those
// are five seconds apart, and it gets no turn for up to ten minutes after a failure of its own.
package webhook

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"syscall"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// Subscriber is a row of your own table. It is read again for each attempt, so a change also applies
// to the deliveries that are waiting for a retry.
type Subscriber struct {
	URL    string // must be https; check that when it is saved, because events for an invalid URL are dropped
	Secret string // "whsec_", followed by 32 random bytes in base64
}

// Publish enqueues an event for each subscriber. Call it in the transaction that makes the change which
// the event reports, so that a crash can't leave some subscribers out. IDs should consist of letters,
// digits, "_" and "-". On PostgreSQL, use pgstore.Enqueue instead of sqlitestore.Enqueue.
func Publish(ctx context.Context, tx *sql.Tx, eventID string, body json.RawMessage, subscriberIDs []string) error {
	for _, id := range subscriberIDs {
		query, args, err := sqlitestore.Enqueue(delivery(eventID, body, id))
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return err
		}
	}
	return nil
}

// delivery gives each event and subscriber its own job, because the actions of a job wait for each other.
func delivery(eventID string, body json.RawMessage, subscriberID string) (job, name string, in intent.Intent) {
	// The header is recorded with the body, so every resend has the same ID.
	in = intent.POST(subscriberID, "", body).WithHeader(standardwebhooks.HeaderWebhookID, eventID)
	// AtLeastOnce resends for 24 hours. Without an expiry, whatever is left would wait for an operator.
	in.Expires = time.Now().Add(26 * time.Hour)
	return eventID + "/" + subscriberID, "deliver", in
}

// Options configures the worker. find must return [sql.ErrNoRows] for a subscriber that was deleted. Any
// other error postpones the delivery. Pass [PublicTransport] as the transport, except in tests.
func Options(find func(ctx context.Context, id string) (Subscriber, error), transport http.RoundTripper) *intentlog.Options {
	return &intentlog.Options{
		Retention: 7 * 24 * time.Hour, // Until then, publishing an event again doesn't send it again.
		Logger:    slog.Default(),
		FindTarget: func(ctx context.Context, id string) (intentlog.Target, error) {
			s, err := find(ctx, id)
			if errors.Is(err, sql.ErrNoRows) {
				return undeliverable("the subscriber was deleted"), nil
			}
			if err != nil {
				return intentlog.Target{}, err
			}
			return s.target(transport), nil
		},
	}
}

func (s Subscriber) target(transport http.RoundTripper) intentlog.Target {
	u, err := url.Parse(s.URL)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return undeliverable("the subscriber has no valid https URL")
	}

	return intentlog.Target{
		Base:      s.URL,
		Auth:      s.sign,
		Transport: transport,
		InDoubt:   intentlog.AtLeastOnce,
		Contract: receipt.Contract{HTTP: receipt.HTTP{
			KeyHeader:     "-", // Subscribers go by webhook-id.
			FinalStatuses: []int{http.StatusGone},
			RetryStatuses: []int{http.StatusTooManyRequests}, // By default, a 401 would be retried all day too.
		}},
		MaxDuration: 15 * time.Second, // Unlike Timeout, this also ends a response that trickles in.
		MaxResponse: 1 << 10,          // Nobody reads the bodies of these receipts.
	}
}

// undeliverable returns a target that drops every delivery. If FindTarget returned an error
// instead, there would be no InDoubt to apply, and a delivery that may have arrived would be held forever.
func undeliverable(why string) intentlog.Target {
	return intentlog.Target{
		InDoubt: intentlog.AtLeastOnce,
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, fmt.Errorf("%w: %s", receipt.ErrRejected, why)
		},
	}
}

// sign runs before every attempt, because subscribers refuse a timestamp that is over five minutes old.
func (s Subscriber) sign(r *http.Request) error {
	signer, err := standardwebhooks.NewWebhook(s.Secret)
	if err != nil {
		return err
	}
	body, err := r.GetBody() // Reading r.Body would leave nothing to send.
	if err != nil {
		return err
	}
	payload, err := io.ReadAll(body)
	if err != nil {
		return err
	}

	now := time.Now()
	signature, err := signer.Sign(r.Header.Get(standardwebhooks.HeaderWebhookID), now, payload)
	r.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	r.Header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	return err
}

// PublicTransport connects only to public addresses, so that a subscriber's URL can't reach into your
// network (server-side request forgery). It ignores HTTPS_PROXY, because a proxy would bypass the check.
func PublicTransport() *http.Transport {
	dialer := &net.Dialer{Timeout: 5 * time.Second, Control: refusePrivate}
	return &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: 5 * time.Second, IdleConnTimeout: 30 * time.Second}
}

// refusePrivate checks the address that is about to be dialed. Checking the URL wouldn't be enough,
// because a subscriber can change what its name resolves to at any time.
func refusePrivate(_, address string, _ syscall.RawConn) error {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}

	ip := addr.Addr().Unmap().WithZone("") // Otherwise ::ffff:100.64.0.1 or a zone would evade the list.
	isReserved := slices.ContainsFunc(reserved, func(p string) bool { return netip.MustParsePrefix(p).Contains(ip) })
	if !ip.IsGlobalUnicast() || ip.IsPrivate() || isReserved {
		return fmt.Errorf("%s is not a public address", ip)
	}
	return nil
}

// reserved lists the internal ranges that package netip doesn't know. Add those of your own network.
var reserved = []string{
	"100.64.0.0/10",    // carrier-grade NAT, which clouds and VPNs use too
	"168.63.129.16/32", // Azure's platform services
	"0.0.0.0/8", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", "fec0::/10",
	"::/8", "2001::/32", "2002::/16", // NAT64 and tunnels, which can lead to any IPv4 address
}
