package table_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestFailure(t *testing.T) {
	keyed := receipt.Contract{KeyTTL: time.Hour}
	for name, c := range map[string]struct {
		bank             intentlog.Target
		checks           int
		failure, message string
	}{
		"status":    {intentlog.Target{Send: opstest.Failing(opstest.Status(503))}, 0, "503", ""},
		"broken":    {intentlog.Target{Send: opstest.Lose}, 0, "disconnected", "unexpected EOF"},
		"slow":      {intentlog.Target{Send: opstest.Failing(context.DeadlineExceeded)}, 0, "timeout", "context deadline exceeded"},
		"own error": {intentlog.Target{Send: opstest.Failing(errors.New("451 try later"))}, 0, "error", "451 try later"},
		"throttled": {intentlog.Target{Send: opstest.Failing(opstest.Status(429))}, 0, "429", ""},
		"not sent":  {intentlog.Target{Send: opstest.Failing(fmt.Errorf("EOF: %w", receipt.ErrUnprocessed))}, 0, "unsent", "EOF: request was not processed"},

		"same twice":          {intentlog.Target{Send: opstest.Failing(opstest.Status(503)), Contract: keyed}, 1, "503", ""},
		"broken, then 503":    {intentlog.Target{Send: opstest.Failing(io.EOF, opstest.Status(503)), Contract: keyed}, 1, "503+disconnected", "status 503"},
		"broken, then 429":    {intentlog.Target{Send: opstest.Failing(io.EOF, opstest.Status(429)), Contract: keyed}, 1, "disconnected", "status 429"},
		"retried in one call": {intentlog.Target{Send: opstest.Failing(io.EOF, opstest.Status(503)), Contract: keyed, MaxSends: 2}, 0, "503+unrecorded", "status 503"},

		"lookup fails later": {
			intentlog.Target{Send: opstest.Failing(opstest.Status(503)), Contract: receipt.Contract{Lookup: opstest.Failing(receipt.ErrAbsent, opstest.Status(502))}}, 1, "503", "lookup: status 502",
		},
		"only the lookup has a status": {
			intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{Lookup: opstest.Failing(opstest.Status(503))}}, 0, "unrecorded", "lookup: status 503",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := opstest.Open(t, memstore.New(nil), c.bank)
				opstest.Hold(t, w, "pay", nil)
				for range c.checks {
					time.Sleep(time.Minute)
					opstest.Recovered(t, w)
				}

				row := table.ActionRow(opstest.Read(t, w).Foremost()).Summary(false)
				require.Equal(t, c.failure, row.Failure)
				require.Equal(t, c.message, row.Message)
				hidden := table.ActionRow(opstest.Read(t, w).Foremost()).Summary(true)
				require.Equal(t, c.failure, hidden.Failure)
				require.Empty(t, hidden.Message)
			})
		})
	}
}
