package main

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

const byAda = " --by ada --why prices"

func TestPause(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	sent := 0
	w := workerSending(t, f, func(receipt.Request) error { sent++; return nil })
	for i := range 3 {
		require.NoError(t, w.Enqueue(ctx, fmt.Sprint("invoice-", i), "send", intent.POST("bank", "/invoices", nil)))
	}

	const shown = `^Bank is paused by ada since \d\d:\d\d UTC: prices\. 3 jobs wait for it\. To end it: intentctl resume Bank\n`
	require.Regexp(t, shown+"$", f.run(ctx, exitOK, "pause Bank"+byAda))
	_, err := w.RunOnce(ctx)
	require.NoError(t, err)
	require.Zero(t, sent)

	require.Regexp(t, shown+`0 jobs need a decision, 0 may resolve automatically. 3 jobs are in progress.\n$`, f.run(ctx, exitOK, "list"))
	require.Contains(t, f.run(ctx, exitOK, "trace invoice-0"), "Nothing is sent for this job while Bank is paused by ada: prices.")
	require.Contains(t, f.run(ctx, exitOK, "restored"), "Bank is paused by ada")
	for _, command := range []string{"list --state pending", "list --state waiting", "find intentlog", "find --decided 1h", "verify"} {
		require.NotRegexp(t, `intentlog:pauses|1 (pending|waiting)|4 in progress`, f.run(ctx, exitOK, command), command)
	}
	for _, command := range []string{"give-up intentlog:pauses" + byAda, "delete intentlog:pauses --yes"} {
		require.Contains(t, f.run(ctx, exitFailure, command), "resume", command)
	}

	require.Contains(t, f.run(ctx, exitFailure, "resume bank/acme"), "Nothing is sent to bank/acme yet. Bank is still paused by ada: prices.")
	require.Equal(t, "Bank is resumed. The pause was set by ada: prices. This releases 3 requests. By action: send (3).\n", f.run(ctx, exitOK, "resume bank --by bob"))
	require.Contains(t, f.run(ctx, exitOK, "resume bank"), "There is no pause of bank")
	require.Regexp(t, `(?s)Done\n.*Paused Bank by ada: prices\.\n.*Resumed bank by bob\.\n$`, f.run(ctx, exitOK, "trace intentlog:pauses"))
}

func TestPauseOfSeveralOperators(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	sent := 0
	w := workerSending(t, f, func(receipt.Request) error { sent++; return nil })
	for i, target := range []string{"bank", "bank", "bank/acme", "mail"} {
		job := fmt.Sprint("order-", i)
		require.NoError(t, w.Enqueue(ctx, job, "invoice", intent.POST(target, "/", nil)))
		require.NoError(t, w.Enqueue(ctx, job, "paid", intent.POST("mail", "/", nil)))
	}
	f.run(ctx, exitOK, "cancel order-1/paid"+byAda)

	f.run(ctx, exitOK, "pause bank/acme"+byAda)
	f.run(ctx, exitOK, "pause bank"+byAda)
	require.Regexp(t, `It lasts until it is resumed\.\n(?s:.*)bank is paused by ada since \d\d:\d\d UTC: prices; also by bob: maintenance\. `,
		f.run(ctx, exitOK, "pause bank --by bob --why maintenance --until 1s"))
	_, err := w.RunOnce(ctx, "order-0")
	require.NoError(t, err)
	require.Zero(t, sent)

	require.Contains(t, f.run(ctx, exitOK, "resume bank --by bob"),
		"bank is resumed. The pause was set by ada: prices; also by bob: maintenance. This releases 3 requests. By action: invoice (2), paid (1).\n")
}

func TestForgottenPause(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	require.NoError(t, bankWorker(t, f).Enqueue(ctx, "invoice", "send", intent.POST("bank", "/invoices", nil)))
	f.run(ctx, exitOK, "pause *"+byAda)
	for range 31 {
		require.NoError(t, backdate(f.path))
	}
	require.Contains(t, f.run(ctx, exitAttention, "list"), "All targets have been paused for 1 h")

	require.Contains(t, f.run(ctx, exitOK, "pause * --until 4h"+byAda), "This replaces an earlier pause")
	require.Regexp(t, `, until .*: prices\. 1 job waits for it\. To end it: intentctl resume '\*'`, f.run(ctx, exitOK, "list"))
}

func TestPauseMistakes(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	ctx := t.Context()
	for command, want := range map[string]string{
		"pause bank":                            "needs a name and a reason",
		"pause go.mod go.sum" + byAda:           "put * in quotes",
		"pause bank,mail" + byAda:               "no target can be named",
		"pause bank --until soon" + byAda:       "such as 30m or 4h",
		"pause bank --until 2020-01-01" + byAda: "has passed",
	} {
		require.Contains(t, f.run(ctx, exitUsage, command), want)
	}
	require.Contains(t, f.run(ctx, exitOK, "pause bnak"+byAda), `THIS PAUSE STOPS NOTHING SO FAR: unknown target "bnak": the services are [bank]`)
}

func TestDamagedPauses(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	f.run(ctx, exitOK, "pause *"+byAda)
	db, err := sql.Open("sqlite", f.path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(`UPDATE intentlog_job_events SET detail = '{"pause":'`)
	require.NoError(t, err)

	const advice = "delete intentlog:pauses --damaged"
	w := bankWorker(t, f)
	_, err = w.Do(ctx, "invoice", "send", intent.POST("bank", "/invoices", nil))
	require.ErrorContains(t, err, advice)
	require.Contains(t, f.run(ctx, exitAttention, "list"), advice)
	require.Contains(t, f.run(ctx, exitFailure, "resume *"), advice)

	f.run(ctx, exitOK, advice+" --yes")
	_, err = w.Do(ctx, "invoice", "send", intent.POST("bank", "/invoices", nil))
	require.NoError(t, err)
}
