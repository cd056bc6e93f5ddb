package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/flussstore"
)

// What only looks adds no event, and a worker learns of a decision from the log.
func TestFluss(t *testing.T) {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true})
	require.NoError(t, err)
	defer fake.Close()
	st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: time.Hour, ReadRemote: flussstore.RemoteDir(t.TempDir())})
	require.NoError(t, err)
	defer st.Close()
	sent := make(chan int32, 10)
	w, err := intentlog.Open(t.Context(), st, &intentlog.Options{WorkerID: "shop-0", TakeoverAfter: time.Second, Targets: intentlog.Targets{"bank": {
		MaxSends: 1,
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if sent <- r.Attempt; r.Attempt == 1 {
				return nil, errors.New("response lost")
			}
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "one", "pay", intent.POST("bank", "/", map[string]int{"amount": 5}))
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	<-sent

	ctl := func(want exitStatus, args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		status := run(t.Context(), append([]string{"--log", "fluss://" + fake.Bootstrap()}, args...), &out, &errs)
		require.Equal(t, want, status, "%v: %s%s", args, out.String(), errs.String())
		return out.String() + errs.String()
	}
	events := func() int32 {
		h, err := st.View(t.Context(), "one")
		require.NoError(t, err)
		return h.Events
	}
	before := events()
	appends := fake.Count(wire.API_PRODUCE_LOG)
	require.Contains(t, ctl(exitAttention, "list"), "1 request needs a decision")
	require.Contains(t, ctl(exitOK, "trace", "one"), "Bank gave no clear response")
	require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG), "these need no right to write")
	ctl(exitOK, "verify")
	require.Contains(t, ctl(exitOK, "reindex"), "jobs: 1.")
	require.Equal(t, before, events())

	testInterventions(t, st, ctl)

	go w.Run(t.Context())
	ctl(exitOK, "retry", "one", "--by", "ada", "--why", "the bank has nothing")
	require.Greater(t, <-sent, int32(1))
	require.Eventually(t, func() bool { return strings.Contains(ctl(exitOK, "trace", "one"), "one: Done") }, time.Minute, 50*time.Millisecond)
}
