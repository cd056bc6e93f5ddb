package adopting

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store"
)

// This file contains the code in docs/adopting.md.

const paymentsKey = "sk_test"

type Order struct {
	ID     string `json:"id"`
	Amount int    `json:"amount"`
}

func chargeBefore(ctx context.Context, client *http.Client, paymentsURL string, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, "POST", paymentsURL+"/charges", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+paymentsKey)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", "charge-"+order.ID)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("charge: %s", resp.Status)
	}
	return nil
}

func chargeAfter(ctx context.Context, w *intentlog.Worker, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	charge := intent.POST("payments", "/charges", body).
		WithHeader("Content-Type", "application/json").
		WithHeader("Idempotency-Key", "charge-"+order.ID)
	_, err = w.Do(ctx, order.ID, "charge", charge)
	return err
}

func openWorker(ctx context.Context, log store.Store, client *http.Client, paymentsURL string) (*intentlog.Worker, error) {
	w, err := intentlog.Open(ctx, log, &intentlog.Options{Targets: intentlog.Targets{"payments": {
		Base:      paymentsURL,
		Auth:      intentlog.Bearer(paymentsKey),
		Transport: client.Transport,
		Timeout:   client.Timeout,
		Contract:  receipt.Contract{KeyTTL: 24 * time.Hour},
	}}})
	if err != nil {
		return nil, err
	}
	go w.Run(ctx)
	return w, nil
}

func Example_keepKeys() {
	contract := provider.Stripe()
	contract.HTTP.Key = func(action string) string {
		if order, ok := strings.CutSuffix(action, "/charge"); ok {
			return "charge-" + order // the key that the previous release passed to the SDK
		}
		return action
	}

	fmt.Println(contract.Key("order-1729/charge"), contract.Check())
	// Output: charge-order-1729 <nil>
}
