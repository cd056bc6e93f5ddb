package intenttest_test

// This is the test of a wrapped client in docs/testing.md.

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// fileTicket stands for your queue's handler.
func fileTicket(ctx context.Context, client *http.Client, deskURL, order string) error {
	req, err := http.NewRequestWithContext(worker.WithID(ctx, order+"/ticket"), http.MethodPost, deskURL+"/tickets", strings.NewReader(`{"subject":"Help"}`))
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

func TestWrappedClient(t *testing.T) {
	desk := intenttest.NewService(t, receipt.Contract{}) // or your own contract
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"desk": desk.Target()}})
	client := &http.Client{Transport: w.Wrap(nil)}

	desk.Next(intenttest.LoseResponse)
	for range 3 { // The queue redelivers the order.
		err := fileTicket(t.Context(), client, desk.URL(), "order-1")
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}
	require.Len(t, desk.Effects(), 1)
}

// The target's Transport sends the actions, and the wrapped one everything else.
func TestWrappedClientUnderRealURL(t *testing.T) {
	desk := intenttest.NewService(t, receipt.Contract{})
	desk.Base = "https://desk.invalid"
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"desk": desk.Target()}})

	offline := &http.Client{Transport: w.Wrap(offlineTransport{})}
	require.NoError(t, fileTicket(t.Context(), offline, desk.Base, "order-1"))
	_, err := offline.Get(desk.Base + "/tickets")
	require.ErrorIs(t, err, errors.ErrUnsupported)

	client := &http.Client{Transport: w.Wrap(desk.Target().Transport)}
	resp, err := client.Get(desk.Base + "/tickets")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, 2, desk.Requests())
}

type offlineTransport struct{}

func (offlineTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.ErrUnsupported
}
