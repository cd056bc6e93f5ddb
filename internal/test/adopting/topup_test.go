package adopting

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// The functions topUp and credit are a recipe in docs/recipes.md.

const lowBalance, topUpAmount = 500, 2000

const topUpTables = `
	CREATE TABLE accounts (id TEXT, balance INT, top_ups INT);
	CREATE TABLE charges (action TEXT PRIMARY KEY, account TEXT, amount INT, declined BOOLEAN NOT NULL DEFAULT false);
	INSERT INTO accounts VALUES ('ada', 0, 0)`

func topUp(ctx context.Context, db *sql.DB, log store.Store, payments intentlog.Target, account string, amount int) error {
	// Read both in one statement. An old balance with a new count would start a second top-up.
	var balance, credited int
	err := db.QueryRowContext(ctx, "SELECT balance, top_ups FROM accounts WHERE id = $1", account).Scan(&balance, &credited)
	if err != nil || balance >= lowBalance {
		return err
	}

	job := fmt.Sprintf("top-up/%s/%d", account, credited)
	for attempt := 1; ; attempt++ {
		name := fmt.Sprint("charge-", attempt)
		_, err := recovery.Receipt(ctx, log, job, name)
		if errors.Is(err, intentlog.ErrNoEffect) {
			continue // Only this outcome makes another attempt safe.
		}
		if !errors.Is(err, intentlog.ErrNotRecorded) {
			return err // The attempt has succeeded, or still may.
		}

		// Save the amount for credit. If another call has already saved one for this attempt, charge that.
		var saved int
		var declined bool
		err = db.QueryRowContext(ctx, `INSERT INTO charges (action, account, amount) VALUES ($1, $2, $3)
			ON CONFLICT (action) DO UPDATE SET amount = charges.amount RETURNING amount, declined`, job+"/"+name, account, amount).Scan(&saved, &declined)
		if err != nil {
			return err
		}
		if declined {
			continue // The row outlives a deleted job.
		}

		charge := intent.POST("payments", "/charges", map[string]any{"account": account, "amount": saved})
		_, err = recovery.Send(ctx, log, charge.WithAction(job, name), payments, nil)
		return err
	}
}

// credit is the store's OnOutcome.
func credit(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	if o.State == store.OutcomeRejected {
		_, err := tx.ExecContext(ctx, "UPDATE charges SET declined = true WHERE action = $1", o.Job+"/"+o.Name)
		return err
	}
	if o.State != store.OutcomeConfirmed {
		return nil
	}
	_, err := tx.ExecContext(ctx, `UPDATE accounts SET balance = balance + charges.amount, top_ups = top_ups + 1
		FROM charges WHERE charges.action = $1 AND charges.account = accounts.id`, o.Job+"/"+o.Name)
	return err
}

// The balance runs low three times. Each time, several triggers fire at once, and keep doing so
// while the charge is open and before it is credited.
func TestTopUp(t *testing.T) {
	t.Parallel()
	for name, fault := range firstChargeFaults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				db, err := openDatabase(filepath.Join(t.TempDir(), "shop.db"))
				require.NoError(t, err)
				defer db.Close()
				db.SetMaxOpenConns(1) // In simulated time, a goroutine must not wait for SQLite's own lock.
				_, err = db.Exec(topUpTables)
				require.NoError(t, err)

				var deliveries atomic.Int32
				creditLate := func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
					if deliveries.Add(1)%3 != 0 {
						return errors.New("not yet")
					}
					return credit(ctx, tx, o)
				}
				log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: creditLate})
				require.NoError(t, err)
				defer log.Close()

				bank := &service{hasKeys: true, faultAt: 1, fault: fault}
				target := intentlog.Target{Base: "https://pay.example", Transport: bank, Contract: payments.Contract}
				for round := 1; round <= 3; round++ {
					for second := range 20 {
						var triggers sync.WaitGroup
						for range 4 {
							triggers.Go(func() { _ = topUp(ctx, db, log, target, "ada", topUpAmount) })
						}
						triggers.Wait()
						time.Sleep(time.Second)
						if second == 3 {
							recoverOnce(t, log, intentlog.Targets{"payments": target})
						}
					}

					var balance int
					require.NoError(t, db.QueryRow("SELECT balance FROM accounts").Scan(&balance))
					require.Equal(t, topUpAmount, balance)
					require.Equal(t, round, bank.ledger()[""])
					_, err := db.Exec("UPDATE accounts SET balance = 0")
					require.NoError(t, err)
				}
			})
		})
	}
}

// The customer chooses another amount after the first try. The account gets what the card was
// charged.
func TestTopUpAmountChanges(t *testing.T) {
	t.Parallel()
	const newAmount = 5000
	for name, want := range map[string]int{"throttled": topUpAmount, "request_lost": topUpAmount, "declined": newAmount} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				db, log := openAccounts(t)
				bank := &service{hasKeys: true, faultAt: 1, fault: firstChargeFaults[name]}
				target, charged := watchAmount(bank)

				require.Error(t, topUp(ctx, db, log, target, "ada", topUpAmount))
				_ = topUp(ctx, db, log, target, "ada", newAmount)
				time.Sleep(time.Minute)
				recoverOnce(t, log, intentlog.Targets{"payments": target})
				time.Sleep(time.Minute)

				var balance int
				require.NoError(t, db.QueryRow("SELECT balance FROM accounts").Scan(&balance))
				require.Equal(t, 1, bank.ledger()[""])
				require.Equal(t, want, *charged)
				require.Equal(t, want, balance)
			})
		})
	}
}

// The table charges outlives the log's jobs, so a saved amount can belong to an action that isn't
// recorded.
func TestTopUpSavedAmount(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		declined bool
		want     int
	}{
		"declined_and_deleted": {declined: true, want: 1000},
		"never_recorded":       {want: 50000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				db, log := openAccounts(t)
				bank := &service{hasKeys: true}
				target, charged := watchAmount(bank)

				if c.declined {
					bank.faultAt = 1
					bank.fault = firstChargeFaults["declined"]
					require.ErrorIs(t, topUp(ctx, db, log, target, "ada", 50000), intentlog.ErrNoEffect)
					time.Sleep(time.Minute)
					require.NoError(t, log.Delete(ctx, "top-up/ada/0"))
				} else {
					require.Error(t, topUp(ctx, db, unwritable{log}, target, "ada", 50000))
				}

				for range 2 {
					require.NoError(t, topUp(ctx, db, log, target, "ada", 1000))
				}
				time.Sleep(time.Minute)

				var balance int
				require.NoError(t, db.QueryRow("SELECT balance FROM accounts").Scan(&balance))
				require.Equal(t, 1, bank.ledger()[""])
				require.Equal(t, c.want, *charged)
				require.Equal(t, c.want, balance)
			})
		})
	}
}

// An invalid job ID must not look like an endless series of declines.
func TestTopUpInvalidAccount(t *testing.T) {
	db, log := openAccounts(t)
	_, err := db.Exec("UPDATE accounts SET id = '#7'")
	require.NoError(t, err)
	require.ErrorIs(t, topUp(t.Context(), db, log, payments, "#7", topUpAmount), intent.ErrInvalid)
}

// openAccounts returns the recipe's database, and a log in it that calls credit.
func openAccounts(t *testing.T) (*sql.DB, *sqlitestore.Store) {
	db, err := openDatabase(filepath.Join(t.TempDir(), "shop.db"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(1)
	_, err = db.Exec(topUpTables)
	require.NoError(t, err)

	log, err := sqlitestore.New(t.Context(), db, &sqlitestore.Options{OnOutcome: credit})
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return db, log
}

// watchAmount returns a target for bank, and a pointer to the amount of its last request.
func watchAmount(bank *service) (intentlog.Target, *int) {
	var last struct{ Amount int }
	target := intentlog.Target{Base: "https://pay.example", Transport: bank, Contract: payments.Contract}
	target.Auth = func(r *http.Request) error {
		body, _ := r.GetBody()
		return json.NewDecoder(body).Decode(&last)
	}
	return target, &last.Amount
}

// unwritable is a log whose appends fail.
type unwritable struct{ store.Store }

func (unwritable) Append(context.Context, string, store.Head, []store.Event, store.Index) (time.Time, error) {
	return time.Time{}, errors.New("the disk is full")
}

// meeting is a log whose first two reads wait for each other before they return.
type meeting struct {
	store.Store
	reads atomic.Int32
	both  chan struct{}
}

func (m *meeting) Load(ctx context.Context, job string) (store.History, error) {
	h, err := m.Store.Load(ctx, job)
	if m.reads.Add(1) == 2 {
		close(m.both)
	}
	<-m.both
	return h, err
}

// Both triggers find that nothing is recorded, and the service has no keys to hide a second
// request.
func TestTopUpTwoTriggers(t *testing.T) {
	db, shared := sharedSQLite(t)
	_, err := db.Exec(topUpTables)
	require.NoError(t, err)

	log := &meeting{Store: shared, both: make(chan struct{})}
	bank := &service{}
	var triggers sync.WaitGroup
	for range 2 {
		triggers.Go(func() {
			_ = topUp(t.Context(), db, log, intentlog.Target{Base: "https://pay.example", Transport: bank}, "ada", topUpAmount)
		})
	}
	triggers.Wait()
	require.Equal(t, 1, bank.ledger()[""])
}

var firstChargeFaults = map[string]fault{
	"none":         nil,
	"throttled":    func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusTooManyRequests) },
	"declined":     func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusPaymentRequired) },
	"request_lost": func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusBadGateway) },
	"response_lost": func(w http.ResponseWriter, commit func()) {
		commit()
		w.WriteHeader(http.StatusGatewayTimeout)
	},
}

// recoverOnce makes one pass of the tutorial's loop.
func recoverOnce(t *testing.T, log store.Store, targets intentlog.Targets) {
	require.NoError(t, recovery.RunOnce(t.Context(), log, nil, &recovery.Options{
		Targets: targets,
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx) // the same way as the first request
			return err
		},
	}))
}
