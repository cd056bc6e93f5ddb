package main

import (
	"context"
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
	"github.com/intentlog/intentlog/receipt"
)

// webhook records the result that the bank sends for a payout. A webhook may arrive twice, out of
// order, or before the response to the request, and Report handles all of those. If it never
// arrives, the worker gets the result from the contract's lookup.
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
	s.report(w, r, jobID(tenant, p.ID), object)
}

// report records a webhook's object, and answers with a 5xx only if the bank should send it again.
//
// If the contract can't judge the object, and the payout has no outcome yet, the object may be its
// result, so the bank has to keep it until you have fixed the contract. With the built-in contracts
// for Stripe and PayPal, leave out hasOutcome: many of their events aren't a request's result.
func (s *service) report(w http.ResponseWriter, r *http.Request, job string, object []byte) {
	ctx := r.Context()
	err := s.worker.Report(ctx, job, action, object)
	switch {
	case errors.Is(err, intentlog.ErrNotRecorded):
		slog.InfoContext(ctx, "ignored a webhook for an unknown payout", "job", job)
	case intentlog.IsPermanent(err): // For example, a payout was paid and then returned.
		slog.ErrorContext(ctx, "webhook needs manual review", "job", job, "error", err)
	case errors.Is(err, receipt.ReasonUnexpectedResponse) && s.hasOutcome(ctx, job): // For example, a chargeback.
		slog.ErrorContext(ctx, "webhook isn't the request's result", "job", job, "error", err)
	case err != nil:
		fail(w, r, err) // The bank will send it again.
	}
}

// hasOutcome reports whether a job's payout has ended.
func (s *service) hasOutcome(ctx context.Context, job string) bool {
	_, err := s.worker.Receipt(ctx, job, action)
	return err == nil || intentlog.IsPermanent(err)
}

func sign(secret string, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}
