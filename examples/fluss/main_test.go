package main

import (
	"bytes"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
)

func TestRunTwice(t *testing.T) {
	args := []string{"-bootstrap", flusstest.SharedCluster(t).Bootstrap(), "-table", "t" + uuid.NewString()[:8]}
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), args, &out))
	require.Equal(t, `the payment service received a request with key order-1729/charge
no outcome yet: action order-1729/charge is held (transport): status 504
decided: order-1729/charge: Reconcile
the order is charged: ch_1
`, out.String())
	out.Reset()
	require.NoError(t, run(t.Context(), args, &out))
	require.Equal(t, "the order is charged: ch_1\n", out.String())
}
