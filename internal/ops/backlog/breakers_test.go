package backlog_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// reportBreaker sends the heartbeat of a worker whose breaker has just opened.
func reportBreaker(t *testing.T, log store.WorkerStore, worker, target, endpoint string) {
	note := fmt.Sprintf(`{"breakers":[{"target":%q,"endpoint":%q,"since_ms":%d}]}`, target, endpoint, time.Now().UnixMilli())
	_, err := log.Heartbeat(t.Context(), store.Incarnation{Worker: worker, ID: worker, Note: note})
	require.NoError(t, err)
}

func warningsOf(t *testing.T, log store.WorkerStore, target string) []string {
	o, err := backlog.ReadOverview(t.Context(), log)
	require.NoError(t, err)
	all, err := o.Warnings(t.Context(), log, target, false)
	require.NoError(t, err)
	return all
}

func TestBreakers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		w := opstest.Open(t, log, intentlog.Target{Send: opstest.Lose})
		require.NoError(t, w.Enqueue(t.Context(), "j", "pay", intent.POST("bank", "/payouts", nil)))
		time.Sleep(10 * time.Minute)

		reportBreaker(t, log, "a", "bank", "POST /refunds")
		time.Sleep(time.Minute)
		reportBreaker(t, log, "b", "bank", "POST /payouts")
		reportBreaker(t, log, "c", "bank", "POST /payouts")
		reportBreaker(t, log, "d", "mail", "POST /send")
		require.Len(t, warningsOf(t, log, ""), 2)
		require.Equal(t, []string{
			"Bank keeps failing (POST /payouts, POST /refunds). Its circuit breaker has been open since 00:10 UTC, " +
				"and 1 request is waiting. Sending resumes automatically once the service responds again, except for wrapped clients, which must call again.",
		}, warningsOf(t, log, "bank"))

		// The workers have died, so their breakers no longer explain the delay.
		time.Sleep(3 * time.Minute)
		warnings := strings.Join(warningsOf(t, log, ""), "\n")
		require.NotContains(t, warnings, "circuit breaker")
		require.Contains(t, warnings, "running?")
	})
}

func TestSharedBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		w := opstest.Open(t, log, intentlog.Target{Send: opstest.Lose})
		for _, tenant := range []string{"acme", "bolt"} {
			require.NoError(t, w.Enqueue(t.Context(), tenant, "send", intent.POST("mail/"+tenant, "/send", 1)))
		}
		time.Sleep(10 * time.Minute)
		reportBreaker(t, log, "a", "mail/*", "POST /send")

		for _, target := range []string{"", "mail", "mail/acme", "mail/a*"} {
			require.Equal(t, []string{
				"The service of the targets mail/* keeps failing (POST /send). Its circuit breaker has been open since 00:10 UTC, " +
					"and 2 requests are waiting. Sending resumes automatically once the service responds again, except for wrapped clients, which must call again.",
			}, warningsOf(t, log, target), target)
		}
		require.Empty(t, warningsOf(t, log, "bank"))
	})
}

func TestBreakersOfManyTargets(t *testing.T) {
	log := memstore.New(nil)
	for i := range 25 {
		reportBreaker(t, log, fmt.Sprint(i), fmt.Sprint("bank/tenant-", i), "POST /")
	}
	all := warningsOf(t, log, "bank")
	require.Len(t, all, 11)
	require.Equal(t, "Circuit breakers are also open for 15 other targets.", all[10])
}

func TestBreakersUnreadable(t *testing.T) {
	log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
		if op == "Workers" {
			return io.ErrClosedPipe, nil
		}
		return nil, nil
	}})
	require.Contains(t, strings.Join(warningsOf(t, log, ""), "\n"), "open circuit breakers are not shown, and running jobs may count as waiting: "+io.ErrClosedPipe.Error())
}
