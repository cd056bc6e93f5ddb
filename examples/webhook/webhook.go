// Package webhook sends events to your subscribers' URLs, with Standard Webhooks signatures. It
// needs neither a queue nor an operator. The file to copy is webhook.go.
//
//	log, err := sqlitestore.New(ctx, db, nil)
//	w, err := worker.Open(ctx, log, webhook.Options(findSubscriber, webhook.PublicTransport()))
//	go w.Run(ctx)
//	err = webhook.Publish(ctx, tx, "evt_1729", body, subscriberIDs)
//
// A 2xx is a success, and a 3xx or a 410 ends the delivery. After any other response, or none, the
// event is resent up to nine times within 12 hours; a 429 doesn't count toward those. Events can
// arrive out of order or more than once, so subscribers should ignore a webhook-id that they have
// already processed. To disable subscribers that keep failing, count their outcomes in the store's
// OnOutcome.
//
// The 12 hours also run during a pause that covers the targets, such as one of *. After a long
// pause, the deliveries have expired unsent, so publish those events again under new IDs.
//
// The log may have other requests too, such as payments. So the worker takes only the targets that
// begin with "webhook/", and sets no Retention, which would apply to every job in the log.
//
// If a subscriber keeps giving no response, a 429 or a status above 500, its circuit breaker opens,
// and its new events wait until a request gets through. That can take an hour after a long outage,
// and many hours if most of its requests time out. A 500, or a 4xx other than 429, may be about
// just one event, and doesn't open the breaker.
//
// A worker makes up to 128 deliveries at a time. If that many hang, the others wait for some to
// time out.
package webhook

import (
	"bytes"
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
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// Subscriber is a row of your own table. It is read again for each attempt, so a change also
// applies to the deliveries that are waiting for a retry.
type Subscriber struct {
	URL    string // must be https; check that when it is saved
	Secret string // "whsec_", followed by 32 random bytes in base64
}

// Publish enqueues an event for each subscriber. Call it in the transaction that makes the change
// which the event reports, so that a crash can't leave some subscribers out. IDs should consist of
// letters, digits, "_" and "-". On PostgreSQL, use pgstore.Enqueue, which also takes a schema.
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

// targetPrefix begins the name of each subscriber's target.
const targetPrefix = "webhook/"

// delivery gives each event and subscriber its own job, because the actions of a job wait for each
// other.
func delivery(eventID string, body json.RawMessage, subscriberID string) (job, name string, in intent.Intent) {
	// The header is recorded with the body, so every resend has the same ID.
	in = intent.POST(targetPrefix+subscriberID, "", body).WithHeader(standardwebhooks.HeaderWebhookID, eventID)
	// The delivery must expire before AtLeastOnce runs out of resends, which takes a day. Otherwise
	// each event for a dead subscriber would ask for a review.
	in.Expires = time.Now().Add(12 * time.Hour)
	return eventID + "/" + subscriberID, "deliver", in
}

// Options configures the worker. find must return [sql.ErrNoRows] for a subscriber that was
// deleted. Any other error postpones the delivery. Pass [PublicTransport] as the transport, except
// in tests.
func Options(find func(ctx context.Context, id string) (Subscriber, error), transport http.RoundTripper) *worker.Options {
	client := &http.Client{
		Transport:     transport,
		Timeout:       15 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	send := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		s, err := find(ctx, strings.TrimPrefix(r.Intent.Target, targetPrefix))
		switch {
		case errors.Is(err, sql.ErrNoRows):
			return nil, fmt.Errorf("%w: the subscriber was deleted", receipt.ErrRejected)
		case err != nil:
			return nil, fmt.Errorf("%w: find the subscriber: %w", receipt.ErrUnprocessed, err)
		}
		return s.post(ctx, client, r)
	}

	return &worker.Options{
		Logger: slog.Default(),
		// Each subscriber is a target, so that it has its own circuit breaker and its own
		// Retry-After.
		FindTarget: func(_ context.Context, name string) (intentlog.Target, error) {
			if !strings.HasPrefix(name, targetPrefix) {
				return intentlog.Target{}, fmt.Errorf("%w: %q", intentlog.ErrUnknownTarget, name)
			}
			return intentlog.Target{Send: send, InDoubt: intentlog.AtLeastOnce}, nil
		},
	}
}

// post makes one attempt. It signs each anew, because subscribers refuse a timestamp that is over
// five minutes old.
func (s Subscriber) post(ctx context.Context, client *http.Client, r receipt.Request) (*receipt.Receipt, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, bytes.NewReader(r.Intent.Payload))
	if err != nil || req.URL.Scheme != "https" {
		return nil, errors.New("the subscriber has no valid https URL")
	}
	req.Header = r.Intent.Header

	signer, err := standardwebhooks.NewWebhook(s.Secret)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	signature, err := signer.Sign(req.Header.Get(standardwebhooks.HeaderWebhookID), now, r.Intent.Payload)
	if err != nil {
		return nil, err
	}
	req.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	req.Header.Set(standardwebhooks.HeaderWebhookSignature, signature)

	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols { // The timeout doesn't cover the body of a 101.
		_, _ = io.CopyN(io.Discard, resp.Body, 4<<10) // Draining a short body lets the connection be reused.
	}

	// What Judge gets is recorded, so give it as little of a stranger's response as possible.
	retryAfter := fmt.Sprintf("%.40s", resp.Header.Get("Retry-After"))
	return contract.Judge(r, receipt.Response{StatusCode: resp.StatusCode, Header: http.Header{"Retry-After": {retryAfter}}})
}

// contract says what a status means. Even a 401 or a 404 is worth a resend, because gateways answer
// so during a deploy.
var contract = receipt.Contract{HTTP: receipt.HTTP{
	RetryStatuses: []int{http.StatusTooManyRequests},
	FinalStatuses: []int{http.StatusGone},
	ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		switch status := resp.StatusCode; {
		case status/100 == 2: // Subscribers answer with anything, even a web page, so only the status counts.
			return &receipt.Receipt{}, nil
		case status/100 == 3: // The event may have been processed, and a resend would get the same answer.
			return nil, fmt.Errorf("%w: status %d", receipt.ReasonUnclearRefusal, status)
		case status >= 400 && status <= 500 && status != http.StatusGone:
			return nil, eventError(status)
		}
		return nil, nil // Judge decides.
	},
}}

// eventError is a status that may be about just one event, for example of a type that the
// subscriber doesn't handle. It matches ErrInFlight, after which the worker resends without
// counting a failure of the service. Otherwise such events would keep the circuit breaker open, and
// the wanted ones would expire behind them.
type eventError int

func (e eventError) Error() string { return fmt.Sprint("status ", int(e)) }
func (e eventError) Unwrap() error { return receipt.ErrInFlight }

// PublicTransport connects only to public addresses, so that a subscriber's URL can't reach into
// your network (server-side request forgery). It ignores HTTPS_PROXY, because a proxy would bypass
// the check.
func PublicTransport() *http.Transport {
	dialer := &net.Dialer{Timeout: 5 * time.Second, Control: refusePrivate}
	return &http.Transport{
		DialContext: dialer.DialContext, TLSHandshakeTimeout: 5 * time.Second, IdleConnTimeout: 30 * time.Second,
		DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
	}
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

// reserved lists the internal ranges that package netip doesn't know. Add those of your own
// network.
var reserved = []string{
	"100.64.0.0/10",    // carrier-grade NAT, which clouds and VPNs use too
	"168.63.129.16/32", // Azure's platform services
	"0.0.0.0/8", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", "fec0::/10",
	"::/8", "2001::/32", "2002::/16", // NAT64 and tunnels, which can lead to any IPv4 address
}
