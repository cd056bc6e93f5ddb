// Package holds fills logs with held and pending actions, for tests of the console and intentctl.
// It appends large numbers of them directly as events, which takes seconds where real calls would
// take an hour.
package holds

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// kind is what went wrong with one service.
type kind struct {
	job, name, target, path string
	body                    func(i int) any
	terms                   history.Terms
	hold                    history.Hold // zero if the request is pending
}

var names = []string{"Nordwind Logistik", "Atelier Ferrand", "Okafor & Sons", "Søndergaard ApS", "Kaya Tekstil", "Marlow Books"}

var kinds = []kind{
	{
		"invoice", "payout", "bank", "/v2/payouts", func(i int) any {
			return map[string]string{"amount": fmt.Sprintf("%d.%02d", 40+i*37%4000, i*13%100), "beneficiary": names[i%len(names)], "reference": fmt.Sprint("INV-", i)}
		},
		history.Terms{KeyHeader: "-"},
		history.Hold{Reason: receipt.ReasonUnsafeRetry, Message: "no record", From: "lookup", Unsent: true},
	}, {
		"notice", "mail", "mail", "/messages", func(i int) any {
			return map[string]string{"template": "invoice-ready", "to": fmt.Sprintf("m%d@example.com", i)}
		},
		history.Terms{},
		history.Hold{Reason: receipt.ReasonTransport, Message: "the connection was reset", Manual: true, KeyHeader: "Idempotency-Key"},
	}, {
		"order", "charge", "payments", "/charges", func(i int) any { return map[string]any{"amount": 1799 + i, "customer": names[i%len(names)]} },
		history.Terms{KeyTTL: 24 * time.Hour},
		history.Hold{Reason: receipt.ReasonTransport, Message: "status 503", From: "lookup", Unsent: true, KeyHeader: "Idempotency-Key", Code: 503},
	}, {
		"parcel", "label", "shipping", "/labels", func(i int) any { return map[string]any{"parcel": i, "weight": 2.4} },
		history.Terms{KeyTTL: time.Hour},
		history.Hold{Reason: receipt.ReasonAuth, Message: "status 401", Unsent: true, KeyHeader: "Idempotency-Key"},
	}, {
		"entry", "book", "ledger", "/entries", func(i int) any { return map[string]any{"account": "payouts", "amount": 12 + i} },
		history.Terms{KeyTTL: time.Minute},
		history.Hold{Reason: receipt.ReasonKeyExpired, Message: "no record", From: "lookup", Unsent: true, KeyHeader: "Idempotency-Key"},
	},
}

// Fill appends n jobs, a fifth for each service. Job i is JOB-i, such as invoice-0,
// notice-1, order-2, parcel-3 and entry-4. Their intents are up to three days old.
func Fill(ctx context.Context, log store.WorkerStore, n int) error {
	return fill(ctx, log, n, func(i int) kind { return kinds[i%len(kinds)] })
}

// Outage appends the jobs payout-0 to payout-(n-1), which are held because the bank can't be
// reached. Their targets are those of 1,000 tenants: bank/tenant-0000, bank/tenant-0001 and so on.
func Outage(ctx context.Context, log store.WorkerStore, n int) error {
	return fill(ctx, log, n, func(i int) kind {
		return ofTenant("payout", i, history.Hold{Reason: receipt.ReasonUnreachable, Message: "connection refused", Unsent: true})
	})
}

// Pending appends the jobs transfer-0 to transfer-(n-1), whose requests the bank has accepted with
// the references po_0 and so on. Their targets are as for [Outage].
func Pending(ctx context.Context, log store.WorkerStore, n int) error {
	return fill(ctx, log, n, func(i int) kind { return ofTenant("transfer", i, history.Hold{}) })
}

func ofTenant(job string, i int, hold history.Hold) kind {
	k := kinds[0]
	k.job = job
	k.target = fmt.Sprintf("bank/tenant-%04d", i%1000)
	k.hold = hold
	return k
}

func fill(ctx context.Context, log store.WorkerStore, n int, kindOf func(i int) kind) error {
	const writers = 256 // Stores batch concurrent appends into one commit.
	var next atomic.Int64
	errs := make(chan error, writers)
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := add(ctx, log, kindOf(i), i, n); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	return <-errs
}

func add(ctx context.Context, log store.WorkerStore, k kind, i, n int) error {
	job := fmt.Sprintf("%s-%d", k.job, i)
	in := intent.POST(k.target, k.path, k.body(i))
	in.Action = ids.Action(job, k.name)
	request, err := history.Request{Intent: in, Terms: k.terms}.Encode()
	if err != nil {
		return err
	}
	claim, _ := history.Encode(history.Claim{Worker: "billing-0", Incarnation: "6f2c"})
	hold, _ := history.Encode(k.hold)
	digest := intent.Digest(in.Payload)
	events := []store.Event{
		{Type: store.Started, Detail: claim},
		{Type: store.ActionRequested, ActionID: in.Action, PayloadDigest: digest, Detail: request},
		{Type: store.Started, Detail: claim}, // after a restart
		{Type: store.HoldUnknown, ActionID: in.Action, PayloadDigest: digest, Detail: hold},
	}
	switch k.hold.Reason {
	case "":
		terms := history.PendingTerms{LimitMS: (7 * 24 * time.Hour).Milliseconds()}
		events[3].Type = store.ActionPending
		events[3].Detail = history.EncodePending(in.Action, digest, &receipt.Receipt{Reference: fmt.Sprint("po_", i)}, terms)
		fallthrough
	case receipt.ReasonAuth, receipt.ReasonUnreachable: // These are recorded without a restart.
		events = slices.Delete(events, 2, 3)
	}
	since := time.Now().Add(-time.Duration(n-i) * (72 * time.Hour / time.Duration(n))).Truncate(time.Millisecond)
	j := history.Job{}
	for s := range events {
		e := &events[s]
		attempt := j.Attempt
		if e.Type == store.Started {
			attempt++
		}
		e.JobID = job
		e.Attempt = attempt
		e.Step = int32(s) + 1
		e.EmittedAtMS = since.UnixMilli()
		e.EventID = ids.Event(job, attempt, fmt.Sprintf("00000000-0000-4000-8000-%012x", 2*i+int(attempt)), e.Step)
		if err := j.Apply(&store.Record{CommitMS: since.UnixMilli(), Event: *e}); err != nil {
			return err
		}
	}
	index := j.Index()
	if index.Wait != store.Never {
		index.Wait = time.Hour
	}
	_, err = log.Append(ctx, job, store.Head{}, events, index)
	return err
}
