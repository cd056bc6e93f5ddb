package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"unicode"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// tables is the shop's own schema.
const tables = `CREATE TABLE IF NOT EXISTS orders (
  id text PRIMARY KEY,
  total int NOT NULL,                  -- in cents
  email text NOT NULL,
  state text NOT NULL DEFAULT 'placed' -- then paid or declined
)`

// order is a customer's order. The browser chooses the ID, so that it can retry safely.
type order struct {
	ID    string `json:"id"`
	Total int    `json:"total"`
	Email string `json:"email"`
}

// charge returns the request that charges the customer for the order.
func (o order) charge() intent.Intent {
	return intent.POST("payments", "/charges", charge{o.ID, o.Total})
}

// charge is the body of a request to the payment service.
type charge struct {
	Order  string `json:"order"`
	Amount int    `json:"amount"`
}

// message is the body of a request to the mail server.
type message struct {
	To   string `json:"to"`
	Text string `json:"text"`
}

type shop struct {
	db     *sql.DB
	worker *worker.Worker
	logger *slog.Logger
}

var (
	errIDTaken  = errors.New("a different order already has this ID")
	errDeclined = errors.New("the charge for this order was declined")
)

// check refuses an order that could never be placed, so that the browser isn't told to try again.
func (o order) check() error {
	switch {
	case len(o.ID) > 100: // Leave room for the suffix of the email's job ID.
		return fmt.Errorf("%w: the order's ID is too long", intent.ErrInvalid)
	case o.Total < 0 || o.Total > math.MaxInt32:
		return fmt.Errorf("%w: the total is out of range", intent.ErrInvalid)
	case strings.ContainsFunc(o.Email, unicode.IsControl):
		return fmt.Errorf("%w: the email address contains a control character", intent.ErrInvalid)
	}
	return nil
}

// place commits an order and its charge together: both exist, or neither does. It is safe to call
// again with the same order. Nil means that the charge is enqueued, and the order's state shows
// whether it is paid.
func (s *shop) place(ctx context.Context, o order) error {
	if err := o.check(); err != nil {
		return err
	}

	query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, o.ID, "charge", o.charge())
	if err != nil {
		return err
	}

	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // It does nothing after a commit.

	placed, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", o.ID, o.Total, o.Email)
	if err != nil {
		return err
	}
	n, err := placed.RowsAffected()
	if err != nil {
		return err
	}
	if n == 0 {
		return checkSame(ctx, tx, o)
	}

	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return err
	}
	defer s.worker.Wake() // Optional: without it, a replica finds the request within a second.
	return tx.Commit()
}

// checkSame returns errIDTaken unless o is the order that was already placed under its ID, and
// errDeclined if that order will never be paid.
func checkSame(ctx context.Context, tx *sql.Tx, o order) error {
	earlier := order{ID: o.ID}
	var state string
	if err := tx.QueryRowContext(ctx, "SELECT total, email, state FROM orders WHERE id = $1", o.ID).Scan(&earlier.Total, &earlier.Email, &state); err != nil {
		return err
	}
	if earlier != o {
		return errIDTaken
	}
	if state == "declined" {
		return errDeclined
	}
	return nil
}

// handleOutcome is the store's OnOutcome callback. It updates the order's state and, if the charge
// succeeded, enqueues the confirmation email. The store retries the callback until tx commits, so
// both changes are made together, and only once.
//
// A charge that is held or pending has no outcome yet, so its order stays in the state "placed".
//
// An order's ID is also its job's, because place refuses one that isn't a valid job ID. If you
// convert yours with intent.ID, save the result in a column, and compare out.Job with that.
func handleOutcome(ctx context.Context, tx pgx.Tx, out store.Outcome) error {
	switch {
	case out.Name != "charge", out.State == store.OutcomeAbandoned: // An abandoned charge is neither paid nor declined.
		return nil
	case out.State == store.OutcomeRejected:
		_, err := tx.Exec(ctx, "UPDATE orders SET state = 'declined' WHERE id = $1", out.Job)
		return err
	}

	o := order{ID: out.Job}
	err := tx.QueryRow(ctx, "UPDATE orders SET state = 'paid' WHERE id = $1 RETURNING total, email", o.ID).Scan(&o.Total, &o.Email)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil // An order is saved together with its charge, so this is another program's.
	}
	if err != nil {
		return err
	}

	// The email gets a job of its own, so that a hold on it can't block later actions of the
	// order's job, such as a refund.
	query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, o.ID+"-mail", "confirm", intent.POST("mail", "/messages", message{
		To: o.Email, Text: fmt.Sprintf("Thank you for %s. We charged %d.%02d.", o.ID, o.Total/100, o.Total%100),
	}))
	if err != nil {
		return err
	}

	_, err = tx.Exec(ctx, query, args...)
	return err
}

func (s *shop) routes() http.Handler {
	mux := http.NewServeMux()
	// The probes don't check the log or other services, because a restart wouldn't fix them.
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var o order
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<16)).Decode(&o); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		err := s.place(r.Context(), o)
		switch {
		case errors.Is(err, intent.ErrInvalid):
			http.Error(w, err.Error(), http.StatusBadRequest)
		case errors.Is(err, errIDTaken):
			http.Error(w, err.Error(), http.StatusConflict)
		case errors.Is(err, errDeclined):
			http.Error(w, err.Error(), http.StatusPaymentRequired)
		case err != nil: // The order may have been placed, so the browser retries with the same ID.
			s.logger.WarnContext(r.Context(), "order not placed", "order", o.ID, "error", err)
			http.Error(w, "please try again", http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusAccepted)
		}
	})
	return mux
}
