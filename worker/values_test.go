package worker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/sdkcall"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const cardNumber = "4111-1111-1111-1111"

// publicValues returns a value of each public type that can hold a payload, as the library returns
// it. The requests and the responses contain cardNumber.
func publicValues(t *testing.T) map[string]any {
	body := `{"id":"ch_1","card":"` + cardNumber + `","state":"%s"}`
	service := answering(reply(400, fmt.Sprintf(body, "")), reply(402, fmt.Sprintf(body, "")), reply(200, fmt.Sprintf(body, "open")), reply(200, fmt.Sprintf(body, "paid")))
	contract := receipt.Contract{
		Reference: "id", HTTP: receipt.HTTP{FinalStatuses: []int{402}},
		ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "open": receipt.ErrPending}),
	}
	w := open(t, memstore.New(nil), "w", service.target(contract))
	in := intent.POST("bank", "/charges", []byte(cardNumber)).WithHeader("X-Note", cardNumber)

	values := map[string]any{}
	for _, job := range []string{"held", "rejected", "pending", "confirmed"} {
		r, err := w.Do(t.Context(), job, "charge", in)
		values[job] = err
		if err == nil {
			values[job] = r
		}

		actions, err := w.Actions(t.Context(), job)
		require.NoError(t, err)
		values[job+" Action"] = actions[0]
		_, values[job+" RecordedError"] = recovery.Record(t.Context(), w.Log(), in.WithAction(job, "charge"), intentlog.Target{Contract: contract}, nil)
	}

	values["Hold"] = mustHolds(t, w)[0]
	decisions, err := recovery.Recover(t.Context(), w.Log(), nil, &recovery.Options{Targets: intentlog.Targets{"bank": {Contract: contract}}})
	require.NoError(t, err)
	values["Decision"] = decisions[1]
	values["Claim"], err = recovery.Record(t.Context(), w.Log(), in.WithAction("new", "charge"), intentlog.Target{Contract: contract}, nil)
	require.NoError(t, err)
	values["History"], err = w.Log().Load(t.Context(), "confirmed")
	require.NoError(t, err)
	return values
}

func TestValuesOmitOnlyThePayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, v := range publicValues(t) {
			text, err := json.Marshal(v)
			require.NoError(t, err, name)
			require.True(t, bytes.HasPrefix(text, []byte("{")), "%s is %s", name, text)

			out := bytes.NewBuffer(text)
			for _, v := range []any{v, []any{v}} {
				fmt.Fprintf(out, "%v %+v %#v", v, v, v)
				slog.New(slog.NewTextHandler(out, nil)).Info("", "v", v)
				slog.New(slog.NewJSONHandler(out, nil)).Info("", "v", v)
			}
			for _, payload := range []string{cardNumber, "NDExMS0xMTEx", "52 49 49 49", "0x34, 0x31, 0x31"} { // as text, base64 and bytes
				require.NotContains(t, out.String(), payload, name)
			}
		}
	})
}

// decoded returns what is left of v after a round trip through JSON.
func decoded[T any](t *testing.T, v T) (result T) {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &result))
	return result
}

func TestValuesSurviveJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		values := publicValues(t)

		hold := values["Hold"].(intentlog.Hold)
		require.NotEmpty(t, hold.ID)
		require.Equal(t, hold.ID, decoded(t, hold).ID)
		require.Equal(t, "400", decoded(t, hold).Failure)
		require.Equal(t, hold.String(), decoded(t, hold).String())
		require.Equal(t, hold.ID, decoded(t, values["held"].(*intentlog.HeldError)).ID)

		decision := decoded(t, values["Decision"].(recovery.Decision))
		require.Equal(t, recovery.Pending, decision.Kind)
		require.Equal(t, "ch_1", decision.Receipt.Reference)
		_, err := decision.Apply(t.Context())
		require.Error(t, err)

		record := values["History"].(store.History).Records[1]
		record.Detail = ""
		require.Equal(t, record, decoded(t, record))

		action, err := json.Marshal(values["rejected Action"])
		require.NoError(t, err)
		require.Contains(t, string(action), `"error":"action \"rejected/charge\" rejected: status 402"`)
		require.Error(t, json.Unmarshal(action, new(worker.Action)), "with a nil Err it would look confirmed")
	})
}

// A queue message that embeds an Intent keeps its own fields, and its Intent can't be sent without
// the payload.
func TestDecodedIntentIsRefused(t *testing.T) {
	type message struct {
		intent.Intent
		Customer string
	}
	got := decoded(t, message{pay(1), "ada"})
	require.Equal(t, "ada", got.Customer)
	require.Equal(t, pay(1).Path, got.Path)

	svc := &fakeService{}
	_, err := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", got.Intent)
	require.ErrorIs(t, err, intent.ErrInvalid)
	require.ErrorContains(t, err, "decoded from JSON")
	require.Zero(t, svc.sent())
}

// The public constants are literals, so that the reference shows their values. The library converts
// them to and from their internal counterparts.
func TestConstantsMatchInternalOnes(t *testing.T) {
	require.EqualValues(t, history.Confirm, intentlog.Confirm)
	require.EqualValues(t, history.Reject, intentlog.Reject)
	require.EqualValues(t, history.Retry, intentlog.Resend)

	require.EqualValues(t, decide.Hold, recovery.HoldUnknown)
	require.EqualValues(t, decide.Send, recovery.Retry)
	require.EqualValues(t, decide.Confirm, recovery.Reconcile)
	require.EqualValues(t, decide.Pend, recovery.Pending)
	require.EqualValues(t, decide.Reject, recovery.Rejected)

	require.Equal(t, sdkcall.OutcomeHeader, worker.OutcomeHeader)
}

// An outcome is logged without the service's message, whichever call has returned it.
func TestLoggedErrorsOmitServiceMessage(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}
	log := memstore.New(nil)
	w := open(t, log, "w", answering(reply(402, `{"message":"DE89 is closed"}`)).target(contract))

	ofJob := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		return fmt.Errorf("checkout: %w", chargeInJob(ctx, j))
	})
	ofCall := w.Call(t.Context(), "other", "charge", anyPOST, func(ctx context.Context) error { return send(ctx, w, "POST /payments", "a=1") })
	_, ofRecord := recovery.Record(t.Context(), log, pay(1).WithAction("order", "charge"), intentlog.Target{Contract: contract}, nil)

	for _, err := range []error{ofJob, w.Job(t.Context(), "order", chargeInJob), ofCall, ofRecord} {
		require.ErrorContains(t, err, "DE89")

		var logged strings.Builder
		slog.New(slog.NewJSONHandler(&logged, nil)).Error("failed", "error", err)
		require.Contains(t, logged.String(), "rejected")
		require.NotContains(t, logged.String(), "DE89")
	}
}
