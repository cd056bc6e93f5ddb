package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// contract declares what this bank's documentation guarantees. Don't copy these values without
// checking them against your own bank's documentation.
var contract = receipt.Contract{
	KeyTTL:        24 * time.Hour,  // The bank deduplicates by Idempotency-Key for a day.
	SettlesWithin: 5 * time.Second, // A request that isn't processed by then never will be.
	Lookup:        lookup,
	Reference:     "id",
	// ParseObject interprets a payout, whether it arrives in a response, a lookup or a webhook.
	ParseObject: receipt.ByField("status", map[string]error{
		"paid":       nil,
		"processing": receipt.ErrPending,
		"failed":     receipt.ErrRejected,
	}),
	PendingLimit: 3 * 24 * time.Hour, // A payout that is still pending after this needs manual review.
	HTTP: receipt.HTTP{
		FinalStatuses: []int{http.StatusUnprocessableEntity},
		// Without this, a gateway's response could be mistaken for the bank's.
		FromService: func(resp receipt.Response) bool { return resp.Header.Get("Bank-Request-Id") != "" },
	},
}

// lookup finds a payout by the idempotency key of its request. Only the bank's own error code
// counts as "not found", and the payout must have the request's reference, which is part of that
// key, and its amount.
func lookup(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/payouts?key="+url.QueryEscape(r.Key))
	if resp.StatusCode == http.StatusNotFound && bytes.Contains(resp.Body, []byte(`"no_such_payout"`)) {
		return nil, receipt.ErrAbsent // Any other 404 may mean a wrong path.
	}
	if err != nil {
		return nil, err
	}

	var sent, found payout
	if err := errors.Join(json.Unmarshal(r.Intent.Payload, &sent), json.Unmarshal(resp.Body, &found)); err != nil {
		return nil, fmt.Errorf("%w: %w", receipt.ReasonUnexpectedResponse, err)
	}
	if found.ID != sent.ID || found.Cents != sent.Cents {
		return nil, fmt.Errorf("%w: not this request's payout", receipt.ReasonUnexpectedResponse)
	}
	return &receipt.Receipt{Response: resp}, nil
}

// bank provides a separate target for each tenant, with that tenant's credentials.
type bank struct {
	db     *sql.DB
	url    string
	tokens sync.Map // a *token for each login
}

// login includes the secret, because rotating it may revoke a cached token long before that
// expires.
type login struct{ tenant, secret string }

func newBank(db *sql.DB, url string) *bank { return &bank{db: db, url: url} }

// findTarget returns the target for a name of the form bank/TENANT. The log records only that name,
// never the credentials.
func (b *bank) findTarget(ctx context.Context, name string) (intentlog.Target, error) {
	tenant, isBank := strings.CutPrefix(name, "bank/")
	var secret string
	err := b.db.QueryRowContext(ctx, "SELECT client_secret FROM tenants WHERE name = ?", tenant).Scan(&secret)
	if !isBank || errors.Is(err, sql.ErrNoRows) {
		return intentlog.Target{}, fmt.Errorf("%w: %q", intentlog.ErrUnknownTarget, name)
	}

	cached, _ := b.tokens.LoadOrStore(login{tenant, secret}, new(token))
	auth := func(r *http.Request) error {
		value, err := cached.(*token).get(r.Context(), b.url+"/token", tenant, secret)
		r.Header.Set("Authorization", "Bearer "+value)
		return err // If there is no token, the request isn't sent, and is retried later.
	}
	return intentlog.Target{Base: b.url, Contract: contract, Auth: auth}, err
}

// token caches an OAuth 2.0 access token. With golang.org/x/oauth2, use [intentlog.TokenSource]
// instead.
type token struct {
	mu      sync.Mutex
	value   string
	renewAt time.Time
}

func (t *token) get(ctx context.Context, tokenURL, client, secret string) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.renewAt) {
		return t.value, nil
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, tokenURL, strings.NewReader("grant_type=client_credentials"))
	if err != nil {
		return "", err
	}

	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(client, secret)
	requestedAt := time.Now()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("get a token for %s: %s", client, resp.Status)
	}

	var granted struct {
		Token   string `json:"access_token"`
		Seconds int    `json:"expires_in"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&granted); err != nil {
		return "", fmt.Errorf("get a token for %s: %w", client, err)
	}

	t.value = granted.Token
	t.renewAt = requestedAt.Add(time.Duration(granted.Seconds) * time.Second * 9 / 10)
	return t.value, nil
}
