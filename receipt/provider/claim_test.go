package provider_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const credential = "hunter2hunter2hunter2"

// Each row's first response, and some failures that any service can have, run through both APIs.
func TestClaimSendAgreesWithWorker(t *testing.T) {
	t.Parallel()
	for contract, newContract := range contracts {
		rows := readTable(t, contract)
		steps := []string{"lost", "gateway 200 <html>Please log in</html>", "302 Location:/login"}
		for _, status := range []int{400, 401, 402, 403, 404, 409, 422, 429, 500, 503} {
			steps = append(steps, fmt.Sprintf(`%d {"message":"bad key %s"}`, status, credential))
		}
		for _, step := range steps {
			rows = append(rows, row{header: rows[0].header, request: rows[0].request, steps: []string{step}})
		}

		for _, r := range rows {
			t.Run(fmt.Sprintf("%s.txt:%d", contract, r.line), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					require.Equal(t, r.observe(t, newContract(), byWorker), r.observe(t, newContract(), byClaim), r.steps[0])
				})
			})
		}
	}
}

type sender func(context.Context, store.WorkerStore, intentlog.Target, intent.Intent) (*receipt.Receipt, error)

func byWorker(ctx context.Context, log store.WorkerStore, target intentlog.Target, in intent.Intent) (*receipt.Receipt, error) {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"service": target}})
	if err != nil {
		return nil, err
	}
	defer w.Close()
	return w.Do(ctx, job, name, in)
}

func byClaim(ctx context.Context, log store.WorkerStore, target intentlog.Target, in intent.Intent) (*receipt.Receipt, error) {
	claim, err := recovery.Record(ctx, log, in.WithAction(job, name), target, nil)
	if err != nil {
		return nil, err
	}
	return claim.Send(ctx)
}

// observation is what the service and the caller have seen of one call.
type observation struct {
	request, verdict string
	receipt          *receipt.Receipt
	response         receipt.Response // of a hold
}

// observe sends the row's request, and checks that its credentials are sent but not recorded.
func (r row) observe(t *testing.T, c receipt.Contract, send sender) (seen observation) {
	c.Lookup = nil // A Worker would continue with a lookup or a retry, which a claim leaves to Recover.
	target := intentlog.Target{Contract: c, MaxSends: 1, Auth: intentlog.Bearer(credential)}
	if c.HTTP.Base == "" {
		target.Base = "https://service.test"
	}
	if fields := c.HTTP.SecretFields; len(fields) > 0 && c.HTTP.BearerField == "" {
		target.Auth = intentlog.BodyField(fields[0], credential)
	}
	target.Transport = transport(func(req *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(req.Body)
		seen.request = fmt.Sprintln(req.Method, req.URL, req.Header, string(body))
		return r.response(r.steps[0])
	})

	log := memstore.New(nil)
	got, err := send(t.Context(), log, target, r.intent())
	seen.receipt = got
	seen.verdict = verdictOf(got, err)
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		seen.response = held.Response
		if held.Reason == receipt.ReasonForbidden { // After a claim, it is Recover that finds that no retry is safe.
			seen.verdict = "held auth"
		}
	}

	if !errors.Is(err, intent.ErrInvalid) {
		require.Contains(t, seen.request, credential)
	}
	require.NotContains(t, fmt.Sprint(err), credential)
	h, err := log.Load(t.Context(), job)
	require.NoError(t, err)
	for _, record := range h.Records {
		require.NotContains(t, record.Detail, credential)
	}
	return seen
}
