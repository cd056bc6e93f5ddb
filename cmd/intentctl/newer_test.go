package main

import (
	"bytes"
	"io"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// During a rolling upgrade, this version meets jobs that it can't read. Nothing may call them
// damaged, because the runbook for damage ends with deleting the job.
func TestJobOfNewerVersion(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]store.Event{
		"request_format": {Type: store.ActionRequested, Detail: "intentlog/2 POST bank /\n\n"},
		"body_encoding":  {Type: store.ActionRequested, Detail: "intentlog/1 POST bank /\nintentlog-body: zstd\n\n"},
		"event_type":     {Type: "ACTION_SCHEDULED", Detail: "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			path := filepath.Join(t.TempDir(), "log.db")
			log, err := sqlitestore.Open(ctx, path, nil)
			require.NoError(t, err)
			defer log.Close()

			event.ActionID = "order/pay"
			event.PayloadDigest = intent.Digest(nil)
			events := []store.Event{{Type: store.Started, Detail: "{}"}, event}
			for i := range events {
				e := &events[i]
				e.JobID = "order"
				e.Attempt = 1
				e.Step = int32(i + 1)
				e.EventID = ids.Event(e.JobID, e.Attempt, "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01", e.Step)
			}
			_, err = log.Append(ctx, "order", store.Head{}, events, store.Index{Target: "bank"})
			require.NoError(t, err)

			var logged bytes.Buffer
			w, err := worker.Open(ctx, log, &worker.Options{
				Targets: intentlog.Targets{"bank": {Base: "https://bank.example"}},
				Logger:  slog.New(slog.NewTextHandler(&logged, nil)),
			})
			require.NoError(t, err)
			defer w.Close()

			outputs := map[string]string{}
			_, err = w.Do(ctx, "order", "pay", intent.POST("bank", "/", 5))
			require.Error(t, err)
			outputs["Do"] = err.Error()

			_, err = w.RunOnce(ctx)
			require.NoError(t, err)
			holds, err := w.Holds(ctx)
			require.NoError(t, err)
			require.Empty(t, holds)

			decisions, err := recovery.Recover(ctx, log, nil, nil)
			require.NoError(t, err)
			require.Len(t, decisions, 1)
			require.Equal(t, receipt.ReasonNewerVersion, decisions[0].Reason)

			page := httptest.NewRecorder()
			console.Handler(w, nil).ServeHTTP(page, httptest.NewRequestWithContext(ctx, "GET", "/job?id=order", nil))
			outputs["console"] = page.Body.String()

			for _, command := range []string{"trace order", "verify"} {
				var out bytes.Buffer
				run(ctx, append([]string{"--log", path}, strings.Fields(command)...), &out, &out)
				outputs[command] = out.String()
			}
			require.Equal(t, exitFailure, run(ctx, []string{"--log", path, "delete", "order", "--damaged", "--yes"}, io.Discard, io.Discard))

			require.NoError(t, w.Close())
			outputs["logger"] = logged.String()

			for source, text := range outputs {
				require.Contains(t, text, "written by a newer version", source)
				text = strings.NewReplacer("not damaged", "", "0 damaged", "").Replace(text)
				require.NotRegexp(t, "(?i)corrupt|malformed|damaged", text, source)
			}
		})
	}
}
