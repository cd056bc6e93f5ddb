package adopting

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// This file contains the code of docs/http-clients.md.

type billing struct {
	url    string
	client *http.Client
	log    store.Store
}

func (b *billing) chargeDirectly(ctx context.Context, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, "POST", b.url+"/charges", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+paymentsKey)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", "charge-"+order.ID)
	resp, err := b.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("charge: %s", resp.Status)
	}
	return nil
}

const paymentsURL = "https://api.example.com"

var payments = intentlog.Target{Base: paymentsURL, Contract: receipt.Contract{
	KeyTTL: 24 * time.Hour,                          // how long the service remembers an Idempotency-Key
	HTTP:   receipt.HTTP{FinalStatuses: []int{402}}, // refusals that never have an effect
}}

func (b *billing) charge(ctx context.Context, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	in := intent.POST("payments", "/charges", body).WithAction(order.ID, "charge").
		WithHeader("Content-Type", "application/json").
		WithHeader("Idempotency-Key", "charge-"+order.ID)
	if err := ctx.Err(); err != nil {
		return err
	}
	claim, err := recovery.Record(context.WithoutCancel(ctx), b.log, in, payments, nil)
	if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
		return before.Err // This is a redelivery. Err is nil if the charge took effect.
	}
	if err != nil {
		return err
	}
	return b.send(ctx, claim)
}

func (b *billing) send(ctx context.Context, claim *recovery.Claim) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, claim.Intent.Method, b.url+claim.Intent.Path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+paymentsKey)
	_, err = claim.Do(b.client, req) // Do adds the recorded body and headers.
	return err
}

func (b *billing) keepRecovering(ctx context.Context) error {
	return recovery.Run(ctx, b.log, nil, &recovery.Options{
		Targets: intentlog.Targets{"payments": payments},
		Retry:   b.send,
	})
}
