package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog"
)

// webhook records the result that the bank sends for a payout. A webhook may arrive twice, out of
// order, or before the response to the request, and Report handles all of those. If it never
// arrives, the worker gets the result from the contract's lookup.
//
// With the built-in contracts for Stripe and PayPal, also acknowledge an error that matches
// receipt.ReasonUnexpectedResponse. The event can't be attributed to this request, so unless a
// retry or a lookup finds the outcome, the action needs manual review.
func (s *service) webhook(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	tenant := r.PathValue("tenant")
	object, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<10))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	// Report trusts its input, so verify the signature first.
	var secret string
	err = s.db.QueryRowContext(ctx, "SELECT webhook_secret FROM tenants WHERE name = ?", tenant).Scan(&secret)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		fail(w, r, err)
		return
	}
	if err != nil || !hmac.Equal([]byte(r.Header.Get("Bank-Signature")), []byte(sign(secret, object))) {
		http.Error(w, "wrong signature", http.StatusUnauthorized)
		return
	}

	var p payout
	if err := json.Unmarshal(object, &p); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	// The job ID begins with the tenant, so a webhook that is signed with one tenant's secret can't
	// affect another tenant's payouts.
	job := jobID(tenant, p.ID)
	err = s.worker.Report(ctx, job, action, object)
	switch {
	case errors.Is(err, intentlog.ErrNotRecorded):
		slog.InfoContext(ctx, "ignored a webhook for an unknown payout", "job", job)
	case intentlog.IsPermanent(err): // For example, a payout was paid and then returned.
		slog.ErrorContext(ctx, "webhook needs manual review", "job", job, "error", err)
	case err != nil:
		fail(w, r, err) // The bank will send it again.
	}
}

func sign(secret string, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}
