package worker_test

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Comparing the log with a bank's statement. Each payout is a job with the action "pay", and the
// statement shows the job's ID as the payout's end-to-end ID.
func ExampleWorker_Actions_statement() {
	ctx := context.Background()
	responses := map[string]error{
		"payout-1": nil, "payout-2": nil, "payout-3": nil, "payout-4": receipt.ErrRejected,
		"payout-5": receipt.ErrPending, "payout-6": errors.New("timeout"), "payout-7": errors.New("timeout"),
		"payout-9": receipt.ErrPending,
	}
	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
		Contract: receipt.Contract{Reference: "id", ParseObject: receipt.ByField("state", map[string]error{"booked": nil})},
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if errors.Is(responses[r.Job], receipt.ErrPending) {
				return &receipt.Receipt{Reference: strings.Replace(r.Job, "payout-", "po_", 1)}, receipt.ErrPending
			}
			return nil, responses[r.Job]
		},
	}}})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()
	var payouts []string // of the statement's period, from your own table
	for job := range responses {
		payouts = append(payouts, job)
		_, _ = w.Do(ctx, job, "pay", intent.POST("bank", "/payouts", map[string]int{"cents": 500}))
	}

	statement := `end_to_end_id,bank_id,cents
payout-1,po_1,500
payout-1,po_10,500
payout-9,po_11,500
payout-3,po_3,5000
payout-4,po_4,500
payout-5,po_5,500
payout-6,po_6,500
payout-8,po_8,500
`
	if err := compareStatement(ctx, w, strings.NewReader(statement), payouts); err != nil {
		log.Fatal(err)
	}
	for _, job := range []string{"payout-5", "payout-6", "payout-7"} {
		r, err := w.Receipt(ctx, job, "pay")
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Println(job, "has the receipt", r.Reference)
	}
	// Output:
	// payout-1: on the statement twice
	// payout-9: on the statement as po_11, but pending as another payout
	// payout-3: 5000 cents on the statement, but 500 in the log
	// payout-4: on the statement, but not paid by the log: action "payout-4/pay" rejected: request was rejected
	// payout-8: on the statement, but not in the log
	// payout-2: confirmed, but not on the statement
	// payout-5 has the receipt po_5
	// payout-6 has the receipt po_6
	// action payout-7/pay is held (transport): timeout
}

// compareStatement confirms the open payouts that a statement proves, and prints what needs manual
// review.
func compareStatement(ctx context.Context, w *worker.Worker, statement io.Reader, payouts []string) error {
	reader := csv.NewReader(statement)
	reader.FieldsPerRecord = 3
	if _, err := reader.Read(); err != nil { // the names of the columns
		return err
	}
	rows, err := reader.ReadAll()
	if err != nil {
		return err
	}
	booked := map[string]bool{}
	for _, row := range rows {
		job := row[0]
		finding := "on the statement twice"
		if !booked[job] {
			finding, err = compareBooking(ctx, w, job, row[1], row[2])
			if err != nil {
				return err
			}
		}
		booked[job] = true
		if finding != "" {
			fmt.Printf("%s: %s\n", job, finding)
		}
	}
	// That a payout is missing proves nothing: the bank may book it tomorrow. So an open one stays
	// open.
	for _, job := range payouts {
		actions, err := w.Actions(ctx, job)
		if err != nil {
			return err
		}
		if len(actions) > 0 && actions[0].Err == nil && !booked[job] {
			fmt.Printf("%s: confirmed, but not on the statement\n", job)
		}
	}
	return nil
}

// compareBooking compares one row with the log. It returns an empty finding if they agree in the
// end.
func compareBooking(ctx context.Context, w *worker.Worker, job, bankID, cents string) (finding string, err error) {
	actions, err := w.Actions(ctx, job)
	if err != nil && !errors.Is(err, intent.ErrInvalid) { // others' bookings need not have a valid ID
		return "", err
	}
	if len(actions) == 0 {
		return "on the statement, but not in the log", nil
	}
	pay := actions[0]
	var request struct{ Cents json.Number }
	if err := json.Unmarshal(pay.Intent.Payload, &request); err != nil {
		return "", err
	}
	held, isHeld := errors.AsType[*intentlog.HeldError](pay.Err)
	switch {
	case string(request.Cents) != cents:
		return fmt.Sprintf("%s cents on the statement, but %s in the log", cents, request.Cents), nil
	case pay.Err == nil:
		return "", nil
	case errors.Is(pay.Err, receipt.ErrPending): // the row says what the webhook would have said
		object, _ := json.Marshal(map[string]string{"id": bankID, "state": "booked"})
		err := w.Report(ctx, job, pay.Name, object)
		if errors.Is(err, intentlog.ErrContradicted) { // As an error, it would stop every run at this row.
			return "on the statement as " + bankID + ", but pending as another payout", nil
		}
		return "", err
	case isHeld && held.Reason == receipt.ReasonContradicted: // The payee may have been paid again after the rejection.
		return "on the statement, but reported as both failed and paid", nil
	case isHeld && pay.Pending != nil && pay.Pending.Reference != "" && pay.Pending.Reference != bankID:
		// The payout was pending before it was held. Unlike Report, Resolve doesn't compare the
		// IDs.
		return "on the statement as " + bankID + ", but pending as another payout", nil
	case isHeld && held.ID != "":
		return "", w.Resolve(ctx, held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "statement", Why: "the bank has booked it", Reference: bankID})
	}
	return "on the statement, but not paid by the log: " + pay.Err.Error(), nil
}
