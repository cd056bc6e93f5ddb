package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	_ "modernc.org/sqlite"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

const schema = `
CREATE TABLE IF NOT EXISTS tenants (
  name TEXT PRIMARY KEY,
  client_secret TEXT NOT NULL, -- in production, the name of a secret in a vault
  webhook_secret TEXT NOT NULL
);
INSERT OR IGNORE INTO tenants VALUES ('acme', 'acme-client', 'acme-webhook'), ('globex', 'globex-client', 'globex-webhook');

CREATE TABLE IF NOT EXISTS payouts (
  job TEXT PRIMARY KEY,                -- TENANT/ID
  iban TEXT NOT NULL,
  cents INTEGER NOT NULL,
  status TEXT NOT NULL DEFAULT 'open', -- later paid, failed, expired or canceled
  note TEXT NOT NULL DEFAULT ''        -- the bank's ID for it, or why it was not paid
);`

// Each payout is a job with a single action, which has this name.
const action = "payout"

// A payout is a tenant's instruction to pay money into an account.
type payout struct {
	Tenant string    `json:"-"`
	ID     string    `json:"reference"` // chosen by the tenant
	IBAN   string    `json:"iban"`
	Cents  int64     `json:"cents"`
	CutOff time.Time `json:"-"` // the request isn't sent after this time
}

func jobID(tenant, id string) string { return tenant + "/" + id }

type service struct {
	db     *sql.DB
	log    *sqlitestore.Store
	worker *worker.Worker
}

func openService(ctx context.Context, file, bankURL string) (*service, error) {
	// Started in another directory, a relative path would create an empty log, which pays again.
	if !filepath.IsAbs(file) {
		return nil, fmt.Errorf("the database's path must be absolute, and %q isn't: if there is a database already, use the path of that one", file)
	}

	const settings = "?_txlock=immediate&_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=fullfsync(ON)"
	db, err := sql.Open("sqlite", "file:"+file+settings)
	if err != nil {
		return nil, err
	}
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return nil, errors.Join(err, db.Close())
	}

	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: setStatus, Logger: slog.Default()})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	w, err := worker.Open(ctx, log, &worker.Options{
		FindTarget: newBank(db, bankURL).findTarget,
		Logger:     slog.Default(),
		// In production, alert an operator: see examples/alert.
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds {
				slog.ErrorContext(ctx, "payout is held", "hold", h)
			}
		},
	})
	if err != nil {
		return nil, errors.Join(err, log.Close(), db.Close())
	}
	return &service{db, log, w}, nil
}

func (s *service) close() error { return errors.Join(s.worker.Close(), s.log.Close(), s.db.Close()) }

var (
	errIncomplete = errors.New("a payout needs an ID, an IBAN and an amount of at least one cent")
	errNoTenant   = errors.New("no such tenant")
	errIDTaken    = errors.New("a different payout already has this ID")
	errNotPaid    = errors.New("this payout has ended without being paid; to try again, use a new ID")
)

// create stores a payout and its request in one transaction, so neither exists without the other.
// Nil doesn't mean that it is paid: the status column shows that. It is safe to call again with the
// same payout, which keeps its first cut-off time.
func (s *service) create(ctx context.Context, p payout) error {
	if p.ID == "" || p.IBAN == "" || p.Cents <= 0 {
		return errIncomplete
	}

	job := jobID(p.Tenant, p.ID)
	in := intent.POST("bank/"+p.Tenant, "/payouts", p)
	in.Expires = p.CutOff
	enqueue, args, err := sqlitestore.Enqueue(job, action, in)
	if err != nil {
		return err
	}

	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	// If the ID exists, the no-op update returns the existing row, so that it can be compared.
	var isSame bool
	var status string
	err = tx.QueryRowContext(ctx, `INSERT INTO payouts (job, iban, cents) SELECT ?1, ?2, ?3 FROM tenants WHERE name = ?4
		ON CONFLICT DO UPDATE SET job = job RETURNING iban = ?2 AND cents = ?3, status`, job, p.IBAN, p.Cents, p.Tenant).Scan(&isSame, &status)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return errNoTenant
	case err != nil:
		return err
	case !isSame:
		return errIDTaken
	case status == "paid": // If its job has been deleted from the log, enqueueing would pay it again.
		return nil
	case status != "open":
		return errNotPaid
	}
	if _, err := tx.ExecContext(ctx, enqueue, args...); err != nil {
		return err
	}
	defer s.worker.Wake()
	return tx.Commit()
}

// setStatus is the store's OnOutcome callback, and the only writer of the status column. It is
// called for each outcome, whether it came from a response, a lookup, a webhook, an expired cut-off
// time, the cancel button or an operator.
func setStatus(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	var status, note string
	switch {
	case o.Name != action: // The log may have other requests too.
		return nil
	case o.State == store.OutcomeConfirmed:
		status = "paid"
		note = o.Receipt.Reference
	case o.State != store.OutcomeRejected:
		return errors.New("unexpected outcome: a payout can't be abandoned, because its target doesn't set InDoubt")
	case o.Reason == receipt.ReasonExpired:
		status = "expired"
	case o.Reason == receipt.ReasonCanceled:
		status = "canceled"
		note = "by " + o.By
	case o.By != "":
		status = "failed"
		note = o.By + ": " + o.Why
	default:
		status = "failed"
		note = o.Message
	}

	_, err := tx.ExecContext(ctx, "UPDATE payouts SET status = ?, note = ? WHERE job = ?", status, note, o.Job)
	return err
}
