package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

func TestCancelWithFilter(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	w, err := worker.Open(ctx, f, &worker.Options{Targets: intentlog.Targets{"mail": {
		MaxSends: 1,
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			return nil, map[string]error{"news-throttled": receipt.ErrUnprocessed, "news-lost": receipt.ReasonTransport}[r.Job]
		},
	}}})
	require.NoError(t, err)
	defer w.Close()

	enqueue := func(job string, targets ...string) {
		for i, target := range targets {
			require.NoError(t, w.Enqueue(ctx, job, fmt.Sprint(target, i), intent.POST(target, "/", nil)))
		}
	}
	enqueue("news-throttled", "mail")
	enqueue("news-lost", "mail")
	_, err = w.RunOnce(ctx, "news-throttled", "news-lost")
	require.NoError(t, err)
	enqueue("news-1", "mail", "mail")
	enqueue("news-2", "crm", "mail")
	enqueue("news-3", "crm")
	enqueue("welcome-1", "mail")

	const by = " --by ada --why mistake"
	dryRun := f.run(ctx, exitOK, "cancel --target mail --job news-"+by)
	// Requests that were recorded in the same millisecond have no order, so any can be the example.
	require.Regexp(t, `^5 requests, such as (news-(throttled|lost)/mail0|news-1/mail[01]|news-2/mail1).\n`+
		`By action: mail0 \(3\), mail1 \(2\).\n1 of them may have reached the service, and would be stopped rather than canceled.\n`+
		`Nothing was done. To go ahead, add: --count 5 --until 20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z\n$`, dryRun)
	require.Contains(t, f.run(ctx, exitOK, "cancel --reason throttled"), "1 request, such as news-throttled/mail0.")
	require.Contains(t, f.run(ctx, exitFailure, "cancel --older 1h"), "no matching request")
	require.Contains(t, f.run(ctx, exitFailure, "cancel --target mail --count 5"+anyTime+by), "6 requests match now, not 5")
	for _, misuse := range []string{
		"cancel" + by,
		"cancel news-1 --target mail" + by,
		"cancel news-1 --count 2" + by,
		"cancel news-1" + anyTime + by,
		"cancel --target mail --count 5" + anyTime,
		"cancel --target mail --count 5" + by,
		"cancel --target mail --until yesterday",
		"cancel --target mial",
	} {
		f.run(ctx, exitUsage, misuse)
	}

	require.Contains(t, f.run(ctx, exitOK, "cancel --target mail --job news-"+goAhead(dryRun)), "4 requests canceled, 1 stopped.\n")
	require.Regexp(t, `^3 requests, such as (news-[23]/crm0|welcome-1/mail0).\n`, f.run(ctx, exitOK, "cancel --job -"))
}

func TestCancelBatchThatIsBeingSent(t *testing.T) {
	t.Parallel()
	const batch = 300
	f := filled(t, 0)
	ctx := t.Context()

	var sent atomic.Int32
	isSending := make(chan struct{}, batch)
	w, err := worker.Open(ctx, f, &worker.Options{Targets: intentlog.Targets{"mail": {
		PerSecond: 10,
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			sent.Add(1)
			isSending <- struct{}{}
			time.Sleep(20 * time.Millisecond)
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	for i := range batch {
		require.NoError(t, w.Enqueue(ctx, fmt.Sprint("news-", i), "send", intent.POST("mail", "/", nil)))
	}
	dryRun := f.run(ctx, exitOK, "cancel --target mail")
	require.Contains(t, dryRun, fmt.Sprint("--count ", batch))

	go w.Run(ctx)
	<-isSending
	out := f.run(ctx, exitFailure, "cancel --target mail"+goAhead(dryRun))
	require.NoError(t, w.Close())

	numbers := regexp.MustCompile(`(?m)^(\d+) requests canceled, (\d+) skipped`).FindStringSubmatch(out)
	require.NotNil(t, numbers, out)
	require.Equal(t, []string{strconv.Itoa(batch - int(sent.Load())), strconv.Itoa(int(sent.Load()))}, numbers[1:])
}
